"""Does `nonsuch check` take points from wrong programs, and only from them?

`solutions/ROLE.py` is a correct program. mutmut's operators change it in one place, and further
mutants each lack one statement. `ROLE.toml` has changes by hand: `mistakes`, and correct `habits`.
It also says for each mutant that loses no points whether it is `harmless`, or breaks a rule of the
task and is `unseen`. Without a label it is unseen.
"""

from __future__ import annotations

import ast
import asyncio
import difflib
import hashlib
import sys
import tempfile
import tomllib
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

import libcst
from libcst import matchers
from mutmut.mutation.mutators import mutation_operators

from nonsuch import Target
from nonsuch.checking import histories
from nonsuch.checking.program import sweeping_on_exit
from nonsuch.checking.results import Result, Verdict
from nonsuch.extras.homework.cli.check import role_named
from nonsuch.extras.homework.runner import CheckOrder, check

OUTCOMES = ("crashes", "wrong", "unseen", "harmless", "false alarm")
"""The first two lose points, with and without a traceback. "Cannot tell" takes no points."""


class Mutant(NamedTuple):
    """A changed program. Its `change` names the function, the old lines and the new ones."""

    change: str
    code: str


class Lost(Exception):
    """Ends a check at its first wrong step."""


def replacements(node: libcst.CSTNode) -> Iterator[libcst.CSTNode]:
    """What mutmut's operators make of a node; for a statement also `pass`."""
    for kind, _, operator in mutation_operators:
        if isinstance(node, kind):
            yield from operator(node)
    is_docstring = matchers.matches(node, matchers.Expr(matchers.SimpleString()))
    if isinstance(node, libcst.BaseSmallStatement) and not is_docstring:
        yield libcst.Pass()


def _changed(module: libcst.Module) -> Iterator[tuple[str, libcst.Module]]:
    for top in module.body:
        place = top.name.value if isinstance(top, libcst.FunctionDef | libcst.ClassDef) else "top"
        if module.code_for_node(top).lstrip().startswith(("import ", "from ")):
            continue
        for node in matchers.findall(top, matchers.MatchIfTrue(lambda _: True)):
            for other in replacements(node):
                changed = top.deep_replace(node, other)
                body = [changed if each is top else each for each in module.body]
                yield place, module.with_changes(body=body)


def mutants_of(code: str) -> Iterator[Mutant]:
    """All different mutants that Python can compile."""
    known, counts = {code}, Counter[str]()
    for place, module in _changed(libcst.parse_module(code)):
        if (new := module.code) in known:
            continue
        known.add(new)
        try:
            ast.parse(new)
        except SyntaxError:
            continue
        lines = list(difflib.unified_diff(code.splitlines(), new.splitlines(), n=0))[2:]
        sides = (" ".join(each[1:].strip() for each in lines if each[0] == sign) for sign in "-+")
        change = f"{place}: {' => '.join(sides)}"
        counts[change] += 1
        yield Mutant(change + f" ({counts[change]})" * (counts[change] > 1), new)


async def _first_loss(role: str, settings: dict, code: str) -> Result | None:
    """The first step that is wrong; or else the first one with points that cannot tell."""

    def tell(result: Result) -> None:
        if result.verdict is Verdict.WRONG:
            raise Lost(result)

    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "program.py").write_text(code, encoding="utf-8")
        order = CheckOrder(
            role,
            role_named(role),
            (sys.executable, "-S", "program.py", *settings.get("arguments", ())),
            Path(folder),
            target=Target(2 ** settings["target_bits"]) if "target_bits" in settings else None,
            weights=settings.get("weights", {}),
            patience=settings.get("patience", 1),
        )
        try:
            report = await check(order, tell)
        except Lost as lost:
            return lost.args[0]
    return next((each for each in report.steps if each.points < each.points_max), None)


def _variants(code: str, changes: dict[str, list[list[str]]]) -> Iterator[Mutant]:
    """Programs that an author has changed by hand: each name has pairs of an old and a new text."""
    for name, pairs in changes.items():
        changed = code
        for old, new in pairs:
            if changed.count(old) != 1:
                sys.exit(f"{name}: the program has {old!r} {changed.count(old)} times, not once")
            changed = changed.replace(old, new)
        yield Mutant(name, changed)


class Sample(NamedTuple):
    """Which programs of the `folder` are checked: `count` mutants, and those made by hand."""

    folder: Path
    count: int
    seed: int
    matching: Sequence[str]

    def matches(self, mutant: Mutant) -> bool:
        return any(text in mutant.change for text in self.matching or [""])

    def mutants(self, code: str) -> list[Mutant]:
        """An order by hashes keeps the rest of a sample if one line of the program changes."""
        return sorted(
            filter(self.matches, mutants_of(code) if self.count else ()),
            key=lambda mutant: hashlib.sha256(f"{self.seed} {mutant.change}".encode()).digest(),
        )[: self.count]


async def _measure(role: str, sample: Sample) -> str:
    settings = tomllib.loads((sample.folder / f"{role}.toml").read_text(encoding="utf-8"))
    code = (sample.folder / f"{role}.py").read_text(encoding="utf-8")
    habits = {"the program itself": [], **settings.get("habits", {})}
    harmless = dict.fromkeys(habits, "A correct program.") | settings.get("harmless", {})
    by_hand = _variants(code, habits | settings.get("mistakes", {}))
    waiting = iter([*filter(sample.matches, by_hand), *sample.mutants(code)])
    counts = Counter[str]()
    undecided: list[Mutant] = []

    async def work(mutants: Iterable[Mutant]) -> None:
        for change, mutated in mutants:
            loss = await _first_loss(role, settings, mutated)
            if loss and loss.verdict is Verdict.CANNOT_TELL and mutants is waiting:
                undecided.append(Mutant(change, mutated))
                continue
            why = f"{loss.step}, {loss.verdict}: {loss.text} " if loss else ""
            if change in harmless:
                outcome = "false alarm" if loss else "harmless"
            elif loss and loss.verdict is Verdict.WRONG:
                outcome = "crashes" if '  File "' in loss.output else "wrong"
            else:
                outcome = "unseen"
                why += settings.get("unseen", {}).get(change, "NO LABEL")
            counts[outcome] += 1
            print(f"{outcome:12}{change}\n{'':14}{why}{harmless.get(change, '')}", flush=True)

    await asyncio.gather(*(work(waiting) for _ in range(settings["at_once"])))
    await work(undecided)  # One at a time: another mutant may have kept the machine busy.
    return (
        f"{role}: {', '.join(f'{counts[outcome]} {outcome}' for outcome in OUTCOMES)};"
        f" {counts['wrong'] / max(counts['wrong'] + counts['unseen'], 1):.1%} of the wrong"
        " programs that do not crash lose points"
    )


def measure(roles: Sequence[str], sample: Sample) -> None:
    """Print what happens to each program of a sample, and then a line for each role."""
    histories.SHRINK_SECONDS = 0  # Only the marks count here.
    roles = roles or sorted(path.stem for path in sample.folder.glob("*.toml"))
    with sweeping_on_exit():
        lines = [asyncio.run(_measure(role, sample)) for role in roles]
    print("", *lines, sep="\n")
