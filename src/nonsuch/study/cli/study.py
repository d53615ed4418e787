"""`nonsuch study`: experiments on proof of work, with what theory says beside each result."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from nonsuch import LocalError
from nonsuch.cli import EXIT_NO, options
from nonsuch.cli.access import read_token
from nonsuch.cli.dashboards import Aliases, DashboardPort, Dashboards, Host, Say
from nonsuch.cli.inputs import check_processes
from nonsuch.cli.options import argument, flag, option
from nonsuch.cli.terminal import errors, output, print_result
from nonsuch.live.run import run_until_signal
from nonsuch.search.engines.background_loop import Loop
from nonsuch.study.block_history import play_history
from nonsuch.study.checkpoint import Kept, kept_path
from nonsuch.study.cli.arguments import Plan, planned, planned_paper, single_point, split
from nonsuch.study.cli.output import Outputs
from nonsuch.study.cli.tables import (
    checks_table,
    description_of,
    history_table,
    names_table,
    paper_report,
)
from nonsuch.study.code_hash import code_hash, program_text
from nonsuch.study.loading import built_in
from nonsuch.study.paper import Paper, find_paper
from nonsuch.study.papers import PAPERS
from nonsuch.study.parameter_values import Given
from nonsuch.study.reports.report import study_report
from nonsuch.study.runner import SEED_MAX, SEED_STRIDE, Progress, play
from nonsuch.study.runs import Job
from nonsuch.study.table import Result, row_of
from nonsuch.study.verify import OFF, is_wrong
from nonsuch.study.verify import verify as verify_all
from nonsuch.system.durable_files import state_folder
from nonsuch.system.interruptible_waits import result_of
from nonsuch.text.formatting import plural
from nonsuch.text.program_name import program
from nonsuch.text.progress_bars import command_bar
from nonsuch.web.access_settings import Access

if TYPE_CHECKING:
    from nonsuch.study.web.fleet import StudyFleet

HISTORY_MAX = (SEED_MAX + 1) * SEED_STRIDE - 1

UNSERVED = dict.fromkeys(("port", "host", "alias", "token_file"), "only --serve has a dashboard")
UNPLAYED = dict.fromkeys(
    ("precision", "seed", "processes", "out", "plot"), "--history simulates one run, and no study"
)
UNVERIFIED = dict.fromkeys(("serve", "history", "paper"), "--verify and --quick only print a table")
UNCOMPARED = dict.fromkeys(("serve", "history"), "--paper only prints tables")
"""Options without effect, and the reasons."""


def study(
    context: typer.Context,
    experiment: Annotated[
        str | None,
        argument("EXPERIMENT", "Its name, FILE.toml, or FILE.py:CLASS", usual="list all"),
    ] = None,
    precision: Annotated[
        str | None,
        option(
            "NUMBER", "Half-width of the 95 % confidence intervals", usual="the experiment's own"
        ),
    ] = None,
    seed: Annotated[
        int | None, option("N", "Seed of all runs", usual="1", least=0, most=SEED_MAX)
    ] = None,
    processes: options.Processes = None,
    out: Annotated[Path | None, option("PATH", "Table as a .csv, .json or .tex file")] = None,
    plot: Annotated[Path | None, option("PATH", "Plot as an .svg, .pdf or .png file")] = None,
    verify: Annotated[bool, flag("Compare all experiments with theory", "--verify")] = False,
    quick: Annotated[bool, flag("Fewer points for --verify, in less time", "--quick")] = False,
    serve: Annotated[
        bool, flag("Plot in a browser, with the blocks behind each point", "--serve")
    ] = False,
    paper: Annotated[str | None, option("NAME", "Published table or figure to simulate")] = None,
    history: Annotated[
        int | None, option("SEED", "Seed of one run to show", least=0, most=HISTORY_MAX)
    ] = None,
    port: DashboardPort = None,
    host: Host = "127.0.0.1",
    alias: Aliases = None,
    token_file: options.OwnTokenFile = None,
    json: options.Json = False,
) -> int:
    """An experiment simulates random runs of a network until its results are precise enough.

    Without EXPERIMENT, the command lists all experiments and papers. `nonsuch study EXPERIMENT
    --help` also shows the parameters of one. Each parameter is an option, and takes one value,
    several (0.25,0.33), or a range with a step (0:1:0.25). Every combination is a point of the
    table.

    After Ctrl-C, the same command resumes from where it was. --verify exits with 1 if a result and
    theory differ by more than chance allows, or if the two engines simulate different histories.

    --serve shows the plot while it grows. A click on a point shows the blocks of one of its runs.
    --history prints the blocks of a run, or shows them with --serve.

    Example: nonsuch study selfish --attacker 0.25,0.33 --gamma 0:1:0.25 --plot selfish.svg
    """
    name, given = split([] if experiment is None else [experiment, *context.args])
    options.refuse_useless(context, {} if serve else UNSERVED)
    options.refuse_useless(context, {} if history is None else UNPLAYED)
    check_processes(processes)
    if verify or quick:
        options.refuse_useless(context, UNVERIFIED)
        _check_unnamed(f"{'--verify' if verify else '--quick'} checks all experiments", name, given)
        seed = 1 if seed is None else seed
        return _verify(quick=quick, seed=seed, processes=processes, json=json)
    outputs = Outputs(out, plot, json)
    if paper is not None:
        options.refuse_useless(context, UNCOMPARED)
        _check_unnamed("--paper simulates the points of its paper", name, given)
        _play_paper(find_paper(paper), precision, seed, processes, outputs)
        return 0
    if name is None:
        if given or serve or history is not None:
            raise LocalError("say which experiment, such as nonsuch study selfish")
        _list(json=json)
        return 0
    plan = planned(name, given, precision, seed)
    outputs.check(plan)
    finish = partial(outputs.give, plan, study_report)
    if history is not None:
        plan = single_point(plan, history)
    if not serve:
        if history is not None:
            _print_history(plan.jobs[0], history, json=json)
        else:
            _play(plan, processes, finish)
        return 0
    access = Access(host, tuple(alias or ()), read_token(token_file))
    dashboards = Dashboards(access, port, Say(json=json))
    with _page(name, plan, dashboards, history) as page:
        if history is None:
            _play(plan, processes, finish, page)
        run_until_signal(partial(_offer_to_stop, Say(json=json)))
    return 0


def _check_unnamed(why: str, name: str | None, given: Mapping[str, Given]) -> None:
    if name is not None or given:
        raise LocalError(f"{why}: leave out the name and parameters")


def _play_paper(
    paper: Paper, precision: str | None, seed: int | None, processes: int | None, outputs: Outputs
) -> None:
    if outputs.plot is not None and not paper.has_figure:
        raise LocalError(f"{paper.name} has tables and no figure to draw: use --out, not --plot")
    plan = planned_paper(paper, precision, seed)
    outputs.check(plan)
    _play(plan, processes, partial(outputs.give, plan, partial(paper_report, paper)))


@contextlib.contextmanager
def _page(
    name: str, plan: Plan, dashboards: Dashboards, history: int | None
) -> Iterator[StudyFleet]:
    """Serve the page of a study. With `history`, it shows the run of that seed.

    The dashboard has a thread of its own. So the study runs as it does without one, and Ctrl-C and
    the terminal stay with the command.
    """
    from nonsuch.study.web.fleet import StudyFleet  # It imports much.

    with contextlib.closing(Loop("nonsuch-dashboard")) as loop:
        fleet = StudyFleet(name, plan.jobs, plan.seed, loop.call)
        served = result_of(loop.start(dashboards.serve(fleet.feed, fleet)))
        try:
            if history is not None:
                result_of(loop.start(fleet.play(0, history % SEED_STRIDE)))
            yield fleet
        finally:
            result_of(loop.start(fleet.close()))
            result_of(loop.start(served.close()))


async def _offer_to_stop(say: Say) -> None:
    """Wait for ever. The signal that ends it is handled from here on."""
    say("Ctrl-C stops the dashboard")
    await asyncio.Event().wait()


# One run, and the dashboard.


def _print_history(job: Job, seed: int, *, json: bool) -> None:
    played = play_history(job.experiment, job.point, seed)
    blocks = [each._asdict() for each in played.blocks]
    print_result(blocks, lambda: output.print(history_table(played)), json=json)


def _list(*, json: bool) -> None:
    experiments = built_in().values()

    def tell() -> None:
        output.print(names_table({each.name: each.question for each in experiments}))
        output.print(
            f"\n`{program()} study NAME` simulates one; with --help it shows its parameters."
        )
        output.print("The documentation has a page with exercises for each, under Experiments.")
        output.print(f"\n{names_table(PAPERS)}")
        output.print(f"\n`{program()} study --paper NAME` simulates the numbers of such a paper.")
        output.print(f"\n{program_text(code_hash())}")

    print_result([description_of(each) for each in experiments], tell, json=json)


def _verify(*, quick: bool, seed: int, processes: int | None, json: bool) -> int:
    with command_bar(Progress.state, "starting") as observe:
        entries = verify_all(quick=quick, seed=seed, processes=processes, observe=observe)
    wrong = sum(map(is_wrong, entries))
    right = f"none is more than {OFF:g} standard deviations from theory"

    def tell() -> None:
        output.print(checks_table(entries))
        output.print(f"\n{len(entries)} rows, {f'{wrong} of them wrong' if wrong else right}")
        output.print(entries[0].result.origin)

    rows = [{"experiment": each.result.experiment.name, **row_of(each)} for each in entries]
    print_result(rows, tell, json=json)
    return EXIT_NO if wrong else 0


# Playing.


def _play(
    plan: Plan,
    processes: int | None,
    finish: Callable[[Sequence[Result]], None],
    page: StudyFleet | None = None,
) -> None:
    """Play the study, and `finish` with its results. Until then they are kept for the next start.

    So hours of work are not lost if, for example, the disk has no room for the table.
    """
    with _kept(plan) as kept:
        with command_bar(Progress.state, "starting") as show:

            def observe(now: Progress) -> None:
                show(now)
                if page is not None:
                    page.tell(now)

            results = play(
                plan.jobs,
                precision=plan.precision,
                seed=plan.seed,
                processes=processes,
                record=kept,
                observe=observe,
            )
        if page is not None:
            page.finish(results)
        finish(results)
        if kept is not None:
            kept.remove()


@contextlib.contextmanager
def _kept(plan: Plan) -> Iterator[Kept | None]:
    """The file with the results of an interrupted start; None if there is no place for it."""
    folder = state_folder()
    try:
        path = kept_path(folder, plan.jobs, plan.seed, code_hash(plan.jobs[0].experiment))
        opened = Kept(path, plan.jobs)
    except LocalError as error:
        errors.print(f"nonsuch: {error}; if you stop this study, it cannot resume", dim=True)
        yield None
        return
    with opened as kept:
        if kept.damaged:
            lines = f"{plural(kept.damaged, 'line')} of {kept.path}"
            errors.print(f"nonsuch: {lines} changed on the disk; simulating those runs again")
        if kept.found:
            errors.print(f"nonsuch: resuming after {plural(kept.found, 'run')}", dim=True)
        try:
            yield kept
        except KeyboardInterrupt:
            if kept.count:
                runs = plural(kept.count, "run")
                errors.print(f"nonsuch: kept {runs}; the same command resumes from there")
            raise
