"""Do the quick tests notice a bug in the rules of the five networks, the journal or the ledgers?

    python3 dev.py bench mutation --sample 3              one sample, in all areas
    python3 dev.py bench mutation race --modules ledger   all mutants of one file

A mutant is a function with one change by mutmut's operators, or without one statement. The mutants
are divided into disjoint samples by their hashes. Each runs in a fork of pytest, against the tests
that reach its statement. Processes that a test starts have the original code.

`mutmut run` itself leaves out decorated functions, such as properties, and deletes no statement.
"""

from __future__ import annotations

import argparse
import contextlib
import functools
import gc
import hashlib
import multiprocessing
import os
import resource
import signal
import sys
import tempfile
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from types import CodeType, FunctionType
from typing import NamedTuple

import coverage
import libcst
import pytest
from _pytest.runner import runtestprotocol
from libcst.metadata import CodeRange, MetadataWrapper, PositionProvider
from mutants import replacements

ROOT = Path(__file__).resolve().parents[1]


class Area(NamedTuple):
    """Modules in a folder of the package, and patterns of their tests in tests/."""

    folder: str
    modules: str
    tests: str


AREAS = {
    "pool": Area(
        "networks/pool",
        "server/job server/job_lifecycle server/account server/fair_share server/audit_policy"
        " server/trial server/result_validation records submitting/verification",
        "networks/pool",
    ),
    "race": Area("networks/race", "ledger races ledger_requests ledger_position", "networks/race"),
    "peer": Area(
        "networks/peer",
        "original blockchain/consensus_rules blockchain/chain_state blockchain/ledger"
        " blockchain/committed_rule",
        "networks/peer",
    ),
    "coins": Area(
        "networks/peer/coins",
        "rule peer_rule mempool accounts payer_queues payment keys lookups",
        "networks/peer/test_coin_*.py",
    ),
    "gossip": Area("networks/gossip", "miner propagation", "networks/gossip"),
    "coordinator": Area(
        "networks/coordinator", "coordinator agent ledger template", "networks/coordinator"
    ),
    "journal": Area(
        "live/journal",
        "__init__ file lines",
        "live/test_journal*.py live/test_power*.py live/test_damage.py live/test_commits.py"
        " live/test_earlier.py live/test_backups.py cli/test_journal.py",
    ),
    "ledgers": Area(
        "networks/race/ledgers",
        "entries json_file ledger_file sqlite_file",
        "live/test_ledger*.py live/test_power*.py cli/test_ledgers.py",
    ),
}

SAMPLES = 20

SLOWDOWN_MAX, SPARE_SECONDS = 5, 5
"""A test hangs if it takes this multiple of its usual time, plus these seconds."""

MEMORY_BYTES_MAX = 4 * 2**30
"""A mutant may fill a list without end."""


class Mutant(NamedTuple):
    """New `text` for a `span` of a file, in the `statement` with these lines."""

    name: str
    path: Path
    span: CodeRange
    text: str
    statement: range

    def split(self) -> tuple[str, str, str]:
        """The file's text before the span, in it, and after it."""
        lines = self.path.read_text(encoding="utf-8").splitlines(keepends=True)
        start, end = (
            sum(map(len, lines[: position.line - 1])) + position.column
            for position in (self.span.start, self.span.end)
        )
        source = "".join(lines)
        return source[:start], source[start:end], source[end:]

    def changed_code(self) -> dict[CodeType, CodeType]:
        """The new code for each function that differs. Empty if Python cannot compile it."""
        before, old, after = self.split()
        # Later functions must keep their line numbers, or they would differ too.
        after = after.replace("\n", "\n" * (1 + old.count("\n") - self.text.count("\n")), 1)
        # A function takes only code with the same cells, and the name `super` adds one.
        text = "super" if self.text == "pass" and "super()" in old else self.text
        try:
            mutated = functions_in(self._compile(before + text + after))
        except SyntaxError:
            return {}
        new = {(code.co_qualname, code.co_firstlineno): code for code in mutated}
        pairs = (
            (code, new.get((code.co_qualname, code.co_firstlineno), code))
            for code in functions_in(self._compile(self.path.read_text(encoding="utf-8")))
        )
        return {old: new for old, new in pairs if old != new and old.co_freevars == new.co_freevars}

    def _compile(self, source: str) -> CodeType:
        return compile(source, self.path, "exec", dont_inherit=True)

    def __str__(self) -> str:
        change = " ".join(f"{self.split()[1]}  =>  {self.text}".split())
        return f"{self.name} {self.path.relative_to(ROOT)}:{self.span.start.line}  {change}"


def functions_in(code: CodeType) -> Iterator[CodeType]:
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield constant
            yield from functions_in(constant)


def mutable_nodes(
    node: libcst.CSTNode, function: str = "", statement: libcst.CSTNode | None = None
) -> Iterator[tuple[str, libcst.CSTNode, libcst.CSTNode]]:
    """The nodes in the bodies of functions, each with its function's name and its statement."""
    if isinstance(node, libcst.FunctionDef):
        yield from mutable_nodes(node.body, node.name.value, node)
    elif not isinstance(node, libcst.Annotation):
        statement = node if isinstance(node, libcst.BaseStatement) else statement
        if function:
            yield function, statement, node
        for child in node.children:
            yield from mutable_nodes(child, function, statement)


def mutants_in(path: Path) -> Iterator[Mutant]:
    """Their names do not depend on line numbers, so a sample outlasts changes elsewhere."""
    wrapper = MetadataWrapper(libcst.parse_module(path.read_bytes()))
    spans, counts = wrapper.resolve(PositionProvider), Counter[str]()
    for function, statement, node in mutable_nodes(wrapper.module):
        for other in replacements(node):
            text = wrapper.module.code_for_node(other).strip()
            if isinstance(node, libcst.Match):
                text = text.replace("\n", "\n" + " " * spans[node].start.column)
            key = f"{path.name} {function} {text}"
            counts[key] += 1
            name = hashlib.sha256(f"{key} {counts[key]}".encode()).hexdigest()[:8]
            lines = range(spans[statement].start.line, spans[statement].end.line + 1)
            yield Mutant(name, path, spans[node], text, lines)


def in_a_fork(function: Callable[[], object], *, if_killed: object = None) -> object:
    """What the function returns. Processes that it has started end with it."""
    ours, theirs = multiprocessing.Pipe(duplex=False)
    if (child := os.fork()) == 0:
        try:
            os.setpgid(0, 0)
            theirs.send(function())
        finally:
            os._exit(0)
    theirs.close()
    try:
        return ours.recv()
    except EOFError:
        return if_killed
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(child, signal.SIGKILL)
        os.waitpid(child, 0)


def passes(item: pytest.Item, following: pytest.Item | None) -> bool:
    return not any(report.failed for report in runtestprotocol(item, False, following))


class Trial:
    """A plug-in of pytest that runs the collected tests against each mutant."""

    def __init__(self, mutants: list[Mutant]) -> None:
        self._mutants = mutants
        self.counts = Counter[str]()

    def pytest_sessionstart(self) -> None:
        """The smallest failing example is of no use here, and takes long to find."""
        import hypothesis  # pytest must import its plug-ins first.

        phases = (hypothesis.Phase.explicit, hypothesis.Phase.generate)
        hypothesis.settings.register_profile("mutation", hypothesis.settings(), phases=phases)
        hypothesis.settings.load_profile("mutation")

    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        if session.testsfailed or not session.items:
            pytest.exit("the tests cannot be collected", 1)
        self._items = session.items
        self._functions = [value for value in gc.get_objects() if type(value) is FunctionType]
        gc.freeze()
        self._seconds, tests_at = in_a_fork(self._trace)
        for index in set(range(len(self._items))) - set(self._seconds):
            print(f"left out, since it fails with the original code: {self._items[index].nodeid}")
        catches = Counter[int]()
        for mutant in self._mutants:
            if not (changed := mutant.changed_code()):
                continue
            reached = {test for line in mutant.statement for test in tests_at[mutant.path, line]}
            tests = sorted(reached, key=lambda test: self._seconds[test] / (1 + 9 * catches[test]))
            failed = in_a_fork(functools.partial(self._first_failure, changed, tests), if_killed=-1)
            catches[failed] += 1
            outcome = "survives" if failed is None else "hangs" if failed == -1 else "fails"
            self.counts[outcome] += 1
            if outcome != "fails":
                print(f"{outcome:9}{mutant}  ({len(tests)} tests)", flush=True)
        return True

    def _trace(self) -> tuple[dict[int, float], dict[tuple[Path, int], list[int]]]:
        """With the original code: the time of each test that passes, and the tests of each line."""
        paths = {mutant.path for mutant in self._mutants}
        tracer = coverage.Coverage(None, config_file=False, include=[*map(str, paths)])
        tracer.set_option("run:core", "ctrace")  # The only fast one with contexts.
        seconds, tests_at = {}, defaultdict(list)
        with tracer.collect():
            for index, following in enumerate([*self._items[1:], None]):
                tracer.switch_context(str(index))
                started_at = time.monotonic()
                if passes(self._items[index], following):
                    seconds[index] = time.monotonic() - started_at
        for path in paths:
            for line, contexts in tracer.get_data().contexts_by_lineno(str(path)).items():
                tests_at[path, line] = [test for test in map(int, contexts) if test in seconds]
        return seconds, tests_at

    def _first_failure(self, changed: dict[CodeType, CodeType], tests: list[int]) -> int | None:
        resource.setrlimit(resource.RLIMIT_DATA, (MEMORY_BYTES_MAX, MEMORY_BYTES_MAX))
        names = {code.co_qualname for code in changed}
        for function in self._functions:
            if function.__code__.co_qualname in names:
                function.__code__ = changed.get(function.__code__, function.__code__)
        following = [*(self._items[test] for test in tests[1:]), None]
        for test, next_item in zip(tests, following, strict=False):
            signal.alarm(round(SLOWDOWN_MAX * self._seconds[test] + SPARE_SECONDS))
            if not passes(self._items[test], next_item):
                return test
        return None


def measure(area: Area, options: argparse.Namespace) -> Counter[str]:
    folder = ROOT / "src" / "nonsuch" / area.folder
    mutants = [
        mutant
        for module in options.modules or area.modules.split()
        for mutant in mutants_in(folder / f"{module}.py")
        if int(mutant.name, 16) % SAMPLES in options.sample
        and (not options.only or mutant.name in options.only)
    ]
    if not mutants:
        return Counter()
    nearby = (path for pattern in area.tests.split() for path in ROOT.glob(f"tests/{pattern}"))
    trial = Trial(mutants)
    arguments = ["-qq", "--tb=no", "--no-summary", "--quick", "-n", "0", "-p", "no:cacheprovider"]
    arguments += map(str, options.tests or nearby)
    with tempfile.TemporaryDirectory() as scratch:
        if pytest.main([*arguments, f"--basetemp={scratch}/tests"], [trial]):
            sys.exit("pytest has failed")
    return trial.counts


def summary(name: str, counts: Counter[str]) -> str:
    caught = counts.total() - counts["survives"]
    return f"{name}: {caught} of {counts.total()} mutants caught, {counts['hangs']} by a hang"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    add = functools.partial(parser.add_argument, nargs="+")
    add("areas", nargs="*", default=[*AREAS], help=", ".join(AREAS))
    add("--sample", type=int, choices=range(SAMPLES), default=range(SAMPLES), metavar="NUMBER")
    add("--modules", help="other modules of the area's folder, without .py")
    add("--only", metavar="NAME", help="only the mutants with these names")
    add("--tests", metavar="PATH", help="other tests than those of the area")
    options = parser.parse_args()
    if unknown := set(options.areas) - set(AREAS):
        parser.error(f"unknown area {unknown.pop()!r}; choose from {', '.join(AREAS)}")
    os.chdir(ROOT)
    total = Counter[str]()
    for name in options.areas:
        # pytest can collect only once in a process.
        with ProcessPoolExecutor(1, multiprocessing.get_context("fork")) as executor:
            counts = executor.submit(measure, AREAS[name], options).result()
        print(summary(name, counts), flush=True)
        total += counts
    print(summary("all", total))


if __name__ == "__main__":
    main()
