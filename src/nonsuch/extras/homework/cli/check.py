"""`nonsuch check`: play the rest of a network against a program, and name its mistakes."""

from __future__ import annotations

import shutil
import sys
import textwrap
from collections.abc import Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Annotated

from nonsuch import LocalError, registry
from nonsuch.checking import Role
from nonsuch.checking.histories import FIRST_SEED
from nonsuch.checking.program import sweeping_on_exit
from nonsuch.checking.resource_limits import FILES_MIB, MEMORY_MIB
from nonsuch.checking.results import VERDICT_WIDTH, CheckReport, Result, Verdict, details, summary
from nonsuch.cli import EXIT_NO, EXIT_SIGNAL, options
from nonsuch.cli.inputs import chosen_target
from nonsuch.cli.options import argument, option, refuse_useless
from nonsuch.cli.terminal import output, print_result, printable
from nonsuch.errors import as_local_error
from nonsuch.extras.class_lists.cli import ColumnOptions
from nonsuch.extras.homework.cli.submissions import check_class
from nonsuch.extras.homework.grader_reports import gradescope_of, junit_of
from nonsuch.extras.homework.html_report import page_of
from nonsuch.extras.homework.runner import SECONDS_MAX, CheckOrder
from nonsuch.extras.homework.runner import check as checked
from nonsuch.live.run import run_until_signal
from nonsuch.support.system import programs, quoting
from nonsuch.support.system.durable_files import write_result
from nonsuch.support.text.addresses import split_commas
from nonsuch.support.text.program_name import program
from nonsuch.support.text.quantities import check_bounds, parse_decimal

EXIT_UNDECIDED = 3
EXIT_CODES = {Verdict.RIGHT: 0, Verdict.WRONG: EXIT_NO, Verdict.CANNOT_TELL: EXIT_UNDECIDED}

WEIGHT_MAX = 10_000
LIMIT_MIB_MAX = 2**24

_COLOURS = {Verdict.RIGHT: "green", Verdict.WRONG: "bold red", Verdict.SKIPPED: "dim"}


def role_named(name: str) -> type[Role]:
    """The role of this name. Raises `LocalError` if it is unknown or broken."""
    for network in _declarations():
        if name in network.roles:
            return network.load_class(network.roles[name], Role)
    raise LocalError(f"there is no role {name[:80]!r}; choose from {', '.join(_role_names())}")


def _role_names() -> list[str]:
    return [name for network in _declarations() for name in network.roles]


def _declarations() -> Iterator[registry.Network]:
    """Plug-ins are only imported after the last declaration of this package."""
    yield from registry.own_declarations()
    yield from registry.plug_ins().values()


def names(_words: Sequence[str]) -> str:
    """The end of the help."""
    return f"Roles: {', '.join(_role_names())}"


def check(
    context: options.Context,
    role: Annotated[
        str, argument("ROLE", "Role of the program, from the list below", choices=_role_names)
    ],
    command: Annotated[
        list[str] | None, argument("-- COMMAND...", "Command; without it, a list of the steps")
    ] = None,
    only: Annotated[
        str | None, option("STEP,…", "Steps to run, with those that they need", usual="all")
    ] = None,
    target: Annotated[
        str | None, option("NUMBER", 'Target of the program, such as "2**240"', usual="the task's")
    ] = None,
    port: Annotated[
        int | None, options.port("Fixed port of the program", usual="the task's")
    ] = None,
    patience: Annotated[
        float, option("FACTOR", "Factor for all timeouts of the check", least=0.1, most=100)
    ] = 1.0,
    time_limit: Annotated[
        float, option("SECONDS", "Time limit for one program", least=1)
    ] = SECONDS_MAX,
    weights: Annotated[
        str | None, option("STEP=POINTS,…", "Points of steps", usual="those of the list")
    ] = None,
    html: Annotated[Path | None, option("PATH", "File for a report with diagrams")] = None,
    gradescope: Annotated[Path | None, option("PATH", "File for Gradescope: results.json")] = None,
    junit: Annotated[Path | None, option("PATH", "File for JUnit XML")] = None,
    submissions: Annotated[
        Path | None, option("PATH", "Zip file or folder with the work of a class")
    ] = None,
    students: Annotated[
        Path | None, option("PATH", "List of students (.csv or .xlsx)", usual="the submissions")
    ] = None,
    *,
    columns: ColumnOptions,
    jobs: Annotated[
        int | None, option("N", "Submissions at a time", usual="one per processor", least=1)
    ] = None,
    out: Annotated[Path | None, option("FOLDER", "Folder for the marks and all reports")] = None,
    assignment: Annotated[
        str | None, option("NAME", "Assignment in the gradebook", usual="a new one")
    ] = None,
    json: options.Json = False,
    seed: Annotated[int, option("N", "Seed of the first random history", least=0)] = FIRST_SEED,
    memory_limit: Annotated[
        int, option("MIB", "Memory of a program, in MiB", least=16, most=LIMIT_MIB_MAX)
    ] = MEMORY_MIB,
    file_limit: Annotated[
        int, option("MIB", "Size of all files that it writes, in MiB", least=1, most=LIMIT_MIB_MAX)
    ] = FILES_MIB,
) -> int:
    """Each step restarts the program, with the arguments of its task.

    For other arguments, write {address}, {port}, {peers}, {genesis}, {config} or {target} in the
    command. The exit code is 0 if nothing is wrong, 1 if something is, and 3 if the check cannot
    tell. This is not a sandbox: the program runs with your rights.

    With --submissions, the command runs in the folder of each student.

    Example: nonsuch check gossip -- python3 miner.py
    """
    refuse_useless(context, _useless_options(submissions, students, out))
    repeated = {
        "--target": target,
        "--port": port,
        "--patience": patience != 1 and patience,
        "--memory-limit": memory_limit != MEMORY_MIB and memory_limit,
        "--file-limit": file_limit != FILES_MIB and file_limit,
    }
    typed = [word for name, value in repeated.items() if value for word in (name, str(value))]
    order = CheckOrder(
        role,
        role_named(role),
        tuple(command or ()),
        target=chosen_target(target),
        port=port,
        only=tuple(split_commas(only or "")),
        weights=dict(map(_parse_weight, split_commas(weights or ""))),
        patience=patience,
        seconds_max=time_limit,
        seed=seed,
        memory_mib=memory_limit,
        files_mib=file_limit,
        typed=f"{program()} {quoting.join(['check', role, *typed])}",
    )
    if not command:
        if submissions is not None:
            example = f"-- {programs.PYTHON} miner.py"
            raise LocalError(f"--submissions needs a command: add one, such as {example}")
        _list_steps_and_points(order)
        return 0
    _validate_program(command[0], is_class=submissions is not None)
    if submissions is not None:
        chosen = columns.chosen()
        verdict, stopped_by = check_class(
            order,
            submissions,
            students,
            chosen,
            jobs=jobs,
            out=out,
            json=json,
            assignment=assignment,
        )
        return EXIT_SIGNAL + stopped_by if stopped_by else EXIT_CODES[verdict]
    forms = ((html, page_of), (gradescope, gradescope_of), (junit, junit_of))
    files = [(path, form) for path, form in forms if path is not None]
    for path, _ in files:  # A check takes a minute, so a typo is reported first.
        if path.is_dir() or not path.parent.is_dir():
            raise LocalError(f"cannot write {path}: name a file in a folder that exists")
    reports: list[CheckReport] = []

    async def work() -> None:
        on_result = (lambda _: None) if json else partial(_print_step_result, order)
        reports.append(await checked(order, on_result))

    with sweeping_on_exit():
        if stopped_by := run_until_signal(work):
            return EXIT_SIGNAL + stopped_by
    (report,) = reports
    print_result(report, partial(_print_summary, report), json=json)
    for path, form in files:
        with as_local_error(f"cannot write {path}"):
            write_result(path, form(report).encode(errors="replace"))
    return EXIT_CODES[report.verdict]


def _useless_options(
    submissions: Path | None, students: Path | None, out: Path | None
) -> dict[str, str]:
    columns = () if students else ColumnOptions.names()
    useless = dict.fromkeys(columns, "it needs a list; add --students")
    if not (students and out):
        useless["assignment"] = "a gradebook needs --students and --out"
    if submissions is None:
        return useless | dict.fromkeys(("students", "jobs", "out"), "add --submissions FOLDER")
    return useless | dict.fromkeys(("html", "gradescope", "junit"), "a class needs --out FOLDER")


def _validate_program(word: str, *, is_class: bool) -> None:
    """For a class, a path such as `./miner` is sought later, in each submission."""
    if is_class and programs.has_folder(word) and not Path(word).is_absolute():
        if ".." in Path(word).parts:
            raise LocalError(f"{word[:80]} is outside the submissions: give its whole path")
    elif not programs.find_program(word):
        raise LocalError(f"cannot find the program '{word[:80]}', or it is not executable")


def _parse_weight(item: str) -> tuple[str, float]:
    name, equals, number = item.partition("=")
    if not equals:
        raise LocalError(f"--weights needs steps and points, as in work=3,links=1.5, not {item!r}")
    points = parse_decimal(number, "--weights")
    check_bounds(points, "--weights", 0, WEIGHT_MAX)
    return name.strip(), points


def _list_steps_and_points(order: CheckOrder) -> None:
    width = max(len(step.name) for step in order.steps) + 2
    for step in order.steps:
        weight = order.weights.get(step.name, step.weight)
        points = f"{weight:g}" if order.requires(step) else "advice"
        condition = f" (only with {step.only_with})" if step.only_with else ""
        output.print(f"{points:8}{step.name:{width}}{step.claim}{condition}")
    words = " ".join(["COMMAND", *order.role.arguments])
    output.print(f"\n`{order.typed} -- COMMAND` starts: {words}")


def _print_step_result(order: CheckOrder, result: Result) -> None:
    if result.verdict is not Verdict.SKIPPED:
        step = f"{result.step:{max(len(listed.name) for listed in order.steps) + 2}}"
        _print_verdict(result.verdict, step, result.text or result.claim, details(result))


def _print_summary(report: CheckReport) -> None:
    """Steps that are skipped for the same cause share a line."""
    skipped = [result for result in report.steps if result.verdict is Verdict.SKIPPED]
    for cause in dict.fromkeys(result.text for result in skipped):
        steps = ", ".join(result.step for result in skipped if result.text == cause)
        _print_verdict(Verdict.SKIPPED, "", f"{steps}. {cause}")
    output.print(f"\n{summary(report)}")


def _print_verdict(verdict: Verdict, step: str, text: str, more: Sequence[str] = ()) -> None:
    indent = " " * (VERDICT_WIDTH + len(step))
    columns = shutil.get_terminal_size().columns if output.is_terminal else sys.maxsize
    width = max(columns - len(indent), 40)
    lines = [*textwrap.wrap(printable(text), width, break_on_hyphens=False), *map(printable, more)]
    word = f"{verdict:{VERDICT_WIDTH}}"
    if output.is_terminal:
        output.console.print(word, style=_COLOURS.get(verdict, "yellow"), end="")
        word = ""
    output.print(word + step + f"\n{indent}".join(lines))
