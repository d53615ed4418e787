"""The feature levels that this machine can run, each of which the search must be exact on.

To compile a layout takes longer than to search with it. So the puzzles of the tests have their last
digits in the words 6 and 7 of a block, if it does not matter where: then they share one layout.
"""

from collections.abc import Iterator

import pytest

from nonsuch.errors import KernelUnavailable
from nonsuch.search.cpu import backends
from nonsuch.search.gpu import cards
from nonsuch.search.gpu import process as gpuprocess
from nonsuch.support.subprocesses import worker
from tests.helpers.threads import finish_loading


def _levels() -> list[str]:
    try:
        return [*backends.feature_groups(), backends.NO_FEATURES]
    except KernelUnavailable:
        return [backends.NO_FEATURES]


LEVELS = _levels()

VECTORS = [name for name in LEVELS if name not in ("avx512", "sha", backends.NO_FEATURES)]
"""Levels with the same code, for vectors of other widths. AVX-512 has instructions of its own."""

WAYS = [name for name in LEVELS if name not in VECTORS[1:]]
"""One level for each way to search."""


@pytest.fixture
def _patient_gpus(monkeypatch: pytest.MonkeyPatch) -> None:
    """On a busy machine, a software GPU that works may be silent for longer than one that hangs."""
    monkeypatch.setattr(gpuprocess, "ANSWER_SECONDS_MAX", 100.0)
    monkeypatch.setattr(gpuprocess, "END_SECONDS", 60.0)
    monkeypatch.setattr(worker, "END_SECONDS", 60.0)
    monkeypatch.setattr(cards, "LIST_SECONDS_MAX", 100.0)


@pytest.fixture(params=WAYS)
def level(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    """Each way to search in turn, and no other features than its own."""
    name = str(request.param)
    finish_loading()
    monkeypatch.setenv(backends.FEATURES_VARIABLE, name)
    yield name
    finish_loading()


@pytest.fixture(params=[name for name in LEVELS if name != backends.NO_FEATURES])
def kernel_level(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    """The levels that have a kernel: none, and the test is skipped, where there is no llvmlite."""
    name = str(request.param)
    finish_loading()
    monkeypatch.setenv(backends.FEATURES_VARIABLE, name)
    yield name
    finish_loading()


def _stream_backends() -> list[backends.Backend]:
    available = backends.available_backends() if len(LEVELS) > 1 else ()
    return [backend for backend in available if backend.streams]


@pytest.fixture(params=_stream_backends(), ids=lambda backend: backend.name)
def stream_backend(request: pytest.FixtureRequest) -> backends.Backend:
    """Each assembly loop that this processor can run: none, and the test is skipped, elsewhere."""
    return request.param
