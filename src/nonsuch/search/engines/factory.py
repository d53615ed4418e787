"""Opening an engine by the name that people give to `--engine`."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager

from nonsuch.errors import LocalError, as_local_error, install_advice
from nonsuch.search.engines.engine import Engine, PieceEngine
from nonsuch.search.engines.executors import borrow_executor, has_lost_threads, open_custom_engine
from nonsuch.search.engines.local import ProcessEngine, ThreadEngine
from nonsuch.search.gpus import Gpus, gpus_of, unasked_gpus

THREADS = "threads"
GPU = "gpu"
PROCESSES = "processes"
DASK = "dask"

_ADDRESSES = ("dask://", "tls://")

_CHANGED_INTERFACE = (ImportError, AttributeError, TypeError, KeyError)
"""What Python raises if a library has lost a name, a method, a parameter or a field."""


def open_engine(
    name: str | None = THREADS,
    threads: int | None = None,
    *,
    insecure: bool = False,
    device: str | None = None,
) -> Engine:
    """Open the engine with this name. The caller must close it.

    Without a name, threads and the GPUs of this machine search; see `chosen_gpus`. `threads` is the
    number of threads or processes on this machine, None for one per processor; engines elsewhere
    have their own number. With `insecure`, a cluster elsewhere may be reached without encryption.

    Raises `LocalError` for an unknown name, for options that do not fit the engine, and if the
    engine cannot be reached or cannot make its temporary files.
    """
    check_insecure(name, insecure=insecure)
    gpus = chosen_gpus(name, threads, device)
    if name is None or name == GPU:
        return ThreadEngine(0 if name == GPU else threads, gpus)
    with as_local_error(f"cannot open --engine {name}"):
        return _open_by_name(name, threads, insecure=insecure)


@contextmanager
def open_piece_engine(
    engine: object, threads: int | None, device: str | None, *, insecure: bool
) -> Iterator[PieceEngine]:
    """An engine whose workers search pieces: by its name, or made of the program's own object.

    That object stays open. Raises `LocalError` as `open_engine` does.
    """
    if isinstance(engine, str):
        with closing(open_engine(engine, threads, insecure=insecure, device=device)) as opened:
            assert isinstance(opened, PieceEngine), "the caller searches with threads itself"
            yield opened
        return
    if threads is not None or device is not None or insecure:
        raise LocalError("this engine has its own workers: leave out threads, device and insecure")
    if isinstance(engine, PieceEngine):
        yield engine
        return
    if has_lost_threads(engine):
        name = type(engine).__name__
        raise LocalError(f"the {name} was shut down, or used before a fork: pass a new one")
    is_dask = hasattr(engine, "get_executor") and hasattr(engine, "nthreads")
    with as_local_error("cannot use the engine"):
        own = _open_dask(engine, None, insecure=False) if is_dask else borrow_executor(engine)
    with closing(own):
        yield own


def _open_by_name(name: str, threads: int | None, *, insecure: bool) -> Engine:
    if name == THREADS:
        return ThreadEngine(threads)
    if name == PROCESSES:
        return ProcessEngine(threads)
    if name == DASK:
        return _open_dask(None, threads, insecure=insecure)
    if ":" not in name:
        raise LocalError(
            f"there is no engine {name[:80]!r}; choose from {THREADS}, {PROCESSES}, {DASK},"
            f" {GPU}, dask://HOST:PORT, tls://HOST:PORT, MODULE:CALLABLE"
        )
    _refuse_threads(name, threads)
    if name.startswith(_ADDRESSES):
        return _open_dask(name, None, insecure=insecure)
    return open_custom_engine(name)


def chosen_gpus(engine: str | None, threads: int | None, device: str | None) -> Gpus | None:
    """The GPUs that search beside these threads, or alone if the engine is `gpu`.

    `device` chooses them (`Cards.chosen`). If people chose neither an engine nor threads nor a
    device, `unasked_gpus` search, once they are open. Otherwise only those that were asked for do;
    they are opened now.

    Raises `LocalError` if there is no such GPU, and for options that do not fit.
    """
    if engine == GPU:
        _refuse_threads(GPU, threads)
    elif device is None:
        return unasked_gpus() if engine is None and threads is None else None
    elif engine is not None:
        raise LocalError(f"--engine {engine} uses no GPU: leave out --device, or choose {GPU}")
    if device is not None and not device.strip():
        raise LocalError("--device is empty: write all, or a number or name from `nonsuch info`")
    gpus = gpus_of(device or "")
    gpus.load(None)
    return gpus


def check_insecure(name: str | None, *, insecure: bool) -> None:
    """Raise `LocalError` if `insecure` has no meaning for this engine."""
    if insecure and not (name or "").startswith(_ADDRESSES):
        raise LocalError("--insecure is only for --engine dask://HOST:PORT")


def _refuse_threads(name: str, threads: int | None) -> None:
    if threads is not None:
        raise LocalError(f"--engine {name} has its own workers: leave out --threads")


def _open_dask(address: object, workers: int | None, *, insecure: bool) -> PieceEngine:
    try:
        from nonsuch.search.engines.dask import open_dask

        return open_dask(address, workers=workers, insecure=insecure)
    except ModuleNotFoundError as error:
        raise LocalError(
            f"--engine dask needs a package that is not installed ({error.name}):"
            f" {install_advice('dask')}"
        ) from None
    except _CHANGED_INTERFACE as error:
        from importlib.metadata import version

        raise LocalError(
            f"this Nonsuch cannot use Dask {version('distributed')} ({type(error).__name__}:"
            f" {error}): upgrade Nonsuch, or install another Dask, the same here and on the cluster"
        ) from error
