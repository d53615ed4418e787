"""The global random generators of Python and NumPy, seeded for one run at a time.

An attack should draw from `view.rng`, but most people write `random.random()`. NumPy is never
imported here: if a run imports it, its generator is seeded at the end of that import.
"""

from __future__ import annotations

import contextlib
import importlib.util
import logging
import random
import sys
import threading
from collections.abc import Callable, Iterator
from importlib.machinery import ModuleSpec
from types import ModuleType

from nonsuch.study.block_schedule import stream
from nonsuch.support.system.forks import free_in_forks

NUMPY = "numpy.random"

LOCK_SECONDS = 60.0
"""How long a run waits for that of another thread, which may in turn be waiting for it."""

_generator_lock = free_in_forks(threading.RLock())
"""Threads share the generators, and the dashboard simulates a history while the study goes on."""

_log = logging.getLogger(__name__)


def global_generator(module: str) -> object:
    """The object behind the functions of `random` or `numpy.random`."""
    return getattr(importlib.import_module(module).shuffle, "__self__", None)


def global_generators() -> dict[int, str]:
    """The modules of those that are loaded, by their ids. A copy of one would not be seeded."""
    return {id(global_generator(name)): name for name in ("random", NUMPY) if sys.modules.get(name)}


@contextlib.contextmanager
def seeded(seed: int, use: str = "run") -> Iterator[None]:
    """Seed both generators for this block, and give them their old state back after it."""
    rng = stream(seed, f"global {use}")
    with contextlib.ExitStack() as undo:

        def seed_numpy(_name: str = NUMPY) -> None:
            module = importlib.import_module(NUMPY)  # It waits for another thread's import.
            undo.callback(module.set_state, module.get_state(legacy=False))
            module.seed([rng.getrandbits(32) for _ in range(4)])

        if _generator_lock.acquire(timeout=LOCK_SECONDS):
            undo.callback(_generator_lock.release)
        else:
            _log.warning("two threads simulate at once: random.random() may not repeat its numbers")
        undo.callback(random.setstate, random.getstate())
        random.seed(rng.getrandbits(128))
        if sys.modules.get(NUMPY):
            seed_numpy()
        else:
            sys.meta_path.insert(0, finder := AfterImport(seed_numpy, NUMPY))
            undo.callback(sys.meta_path.remove, finder)
        yield


class AfterImport:
    """A finder for `sys.meta_path` that calls `then` when the module `only` has been loaded.

    Without `only`, it does so after each outermost import, also if there is no such module.
    """

    def __init__(self, then: Callable[[str], None], only: str | None = None) -> None:
        self._then, self._only = then, only
        self._is_busy = False

    def find_spec(self, name: str, *_where: object) -> ModuleSpec | None:
        """The answer of the other finders."""
        if self._is_busy or self._only not in (None, name):
            return None
        self._is_busy = True
        try:
            spec = importlib.util.find_spec(name)  # It asks all finders, also this one.
        finally:
            self._is_busy = False
        if spec is None and self._only is None:
            self._then(name)
        if spec and (loader := spec.loader) and not isinstance(loader, type):  # Not built in.
            load = loader.exec_module

            def exec_module(module: ModuleType) -> None:
                vars(loader).pop("exec_module", None)
                self._is_busy = True
                try:
                    load(module)
                finally:
                    self._is_busy = False
                self._then(name)

            vars(loader)["exec_module"] = exec_module
        return spec
