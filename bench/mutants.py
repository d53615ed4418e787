"""Mistakes that no author has chosen: does `nonsuch check` take points for them?

mutmut's operators change a correct program in one place, and further mutants each lack one
statement. A mutant that loses no points is a survivor. `survivors/ROLE.toml` says for each whether
it is `harmless`, or breaks a rule of the task and is `unseen`. Without a label it is unseen.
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
from nonsuch.checking.program import swept
from nonsuch.checking.results import Result, Verdict
from nonsuch.checking.running import Order, check
from nonsuch.cli.commands.check import role_named

SOLUTIONS = Path(__file__).resolve().parents[1] / "tests" / "checking" / "solutions"
LABELS = Path(__file__).with_name("survivors")

OUTCOMES = ("crashes", "wrong", "unseen", "harmless")
"""The first two lose points, with and without a traceback. "Cannot tell" takes no points."""


class Mutant(NamedTuple):
    """A changed program. Its `change` names the function, the old lines and the new ones."""

    change: str
    code: str


class Lost(Exception):
    """Ends a check at its first wrong step."""


def _changed(module: libcst.Module) -> Iterator[tuple[str, libcst.Module]]:
    for top in module.body:
        place = top.name.value if isinstance(top, libcst.FunctionDef | libcst.ClassDef) else "top"
        if module.code_for_node(top).lstrip().startswith(("import ", "from ")):
            continue
        for node in matchers.findall(top, matchers.MatchIfTrue(lambda _: True)):
            others = [
                other
                for kind, _, operator in mutation_operators
                if isinstance(node, kind)
                for other in operator(node)
            ]
            if isinstance(node, libcst.BaseSmallStatement):
                is_docstring = matchers.matches(node, matchers.Expr(matchers.SimpleString()))
                others += [] if is_docstring else [libcst.Pass()]
            for other in others:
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
        order = Order(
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


async def _measure(role: str, count: int, seed: int, matching: Sequence[str]) -> str:
    settings = tomllib.loads((LABELS / f"{role}.toml").read_text(encoding="utf-8"))
    harmless, unseen = settings.get("harmless", {}), settings.get("unseen", {})
    code = (SOLUTIONS / f"{role}.py").read_text(encoding="utf-8")
    if not matching and (loss := await _first_loss(role, settings, code)):
        sys.exit(f"{role}: the correct program loses points in {loss.step}: {loss.text}")
    # An order by hashes keeps the rest of a sample if one line of the program changes.
    mutants = sorted(
        (each for each in mutants_of(code) if any(t in each.change for t in matching or [""])),
        key=lambda each: hashlib.sha256(f"{seed} {each.change}".encode()).digest(),
    )
    waiting, counts = iter(mutants[:count]), Counter[str]()
    undecided: list[Mutant] = []

    async def work(sample: Iterable[Mutant]) -> None:
        for change, mutated in sample:
            loss = await _first_loss(role, settings, mutated)
            if loss and loss.verdict is Verdict.CANNOT_TELL and sample is waiting:
                undecided.append(Mutant(change, mutated))
                continue
            why = f"{loss.step}, {loss.verdict}: {loss.text} " if loss else ""
            if loss and loss.verdict is Verdict.WRONG:
                outcome = "crashes" if '  File "' in loss.output else "wrong"
                why += "FALSE ALARM" * (change in harmless)
            else:
                outcome = "harmless" if change in harmless else "unseen"
                why += harmless.get(change) or unseen.get(change, "NO LABEL")
            counts[outcome] += 1
            print(f"{outcome:10}{change}\n{'':14}{why}", flush=True)

    await asyncio.gather(*(work(waiting) for _ in range(settings["at_once"])))
    await work(undecided)  # One at a time: another mutant may have kept the machine busy.
    lost = counts["crashes"] + counts["wrong"]
    return (
        f"{role}: {counts.total()} of {len(mutants)} mutants:"
        f" {', '.join(f'{counts[each]} {each}' for each in OUTCOMES)};"
        f" {lost / max(lost + counts['unseen'], 1):.1%} of those that break a rule lose points"
    )


def measure(roles: Sequence[str], count: int, seed: int, matching: Sequence[str]) -> None:
    """Print what happens to each mutant of a sample, and then a line for each role."""
    roles = roles or sorted(each.stem for each in LABELS.glob("*.toml"))
    with swept():
        lines = [asyncio.run(_measure(each, count, seed, matching)) for each in roles]
    print("", *lines, sep="\n")
