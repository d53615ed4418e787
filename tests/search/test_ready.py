"""Generated code is got beside the searches that lack it, once they have lacked it enough."""

import threading

import pytest

from nonsuch.errors import KernelUnavailable, LocalError
from nonsuch.search.code_loader import CODE_WORTH_NONCES, CodeLoader
from tests.helpers.threads import finish_loading


def test_many_short_searches_get_code_as_one_long_search_does() -> None:
    loader: CodeLoader[str, str] = CodeLoader(str.upper)
    loader.missed("once", 1_000, 0)
    loader.missed("long", 1_000, CODE_WORTH_NONCES)
    finish_loading()
    assert (loader.get("once"), loader.get("long")) == (None, "LONG")
    for _ in range(CODE_WORTH_NONCES // 1_000):
        loader.missed("once", 1_000, 0)
    finish_loading()
    assert loader.get("once") == "ONCE"


def test_no_search_waits_for_code() -> None:
    compiler = threading.Event()

    def compile_slowly(name: str) -> str:
        assert compiler.wait(60)
        return name

    loader: CodeLoader[str, str] = CodeLoader(compile_slowly)
    loader.missed("slow", CODE_WORTH_NONCES, 0)
    loader.missed("other", CODE_WORTH_NONCES, 0)
    assert loader.get("slow") is None
    compiler.set()
    finish_loading()
    assert loader.get("slow") == "slow"
    assert loader.get("other") is None, "one at a time"
    assert loader.load("other") == "other"


def test_what_cannot_be_is_tried_once_and_what_makes_no_sense_is_said() -> None:
    tried = []

    def fail(error: LocalError) -> str:
        tried.append(error)
        raise error

    loader: CodeLoader[LocalError, str] = CodeLoader(fail)
    none, nonsense = KernelUnavailable("no such processor"), LocalError("no such feature")
    for error in (none, nonsense, none, nonsense):
        loader.missed(error, CODE_WORTH_NONCES, 0)
        finish_loading()
    assert tried == [none, nonsense]
    assert loader.get(none) is None
    with pytest.raises(LocalError, match="no such feature"):
        loader.get(nonsense)


@pytest.mark.usefixtures("_no_more_threads")
def test_without_a_thread_for_the_compiler_the_search_gets_the_code_itself() -> None:
    loader: CodeLoader[str, str] = CodeLoader(str.upper)
    for key in ("one", "two"):
        loader.missed(key, CODE_WORTH_NONCES, 0)
    assert (loader.get("one"), loader.get("two")) == ("ONE", "TWO")
