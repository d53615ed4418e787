"""`nonsuch solve`: find the nonce with the lowest hash, or the first below a target."""

import os
import signal
from collections.abc import Generator
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from types import FunctionType
from typing import Annotated, NamedTuple

from nonsuch import Halt, LocalError, Progress, Proof
from nonsuch.cli import EXIT_SIGNAL, options
from nonsuch.cli.answer_output import AnswerPrinter, Source
from nonsuch.cli.options import option
from nonsuch.cli.puzzle_options import PuzzleTask, QuestionOptions, TypedQuestion
from nonsuch.cli.terminal import errors, output, printable
from nonsuch.search.checkpointing import Checkpointer, Store
from nonsuch.search.progress import describe_search
from nonsuch.search.proof_series import Series
from nonsuch.search.solver import Solver, deadline_after, opened_workers
from nonsuch.support.system.signals import catch_end_signals, catch_hangups
from nonsuch.support.text.formatting import plural
from nonsuch.support.text.progress_bars import command_bar

OFF = "off"

EXIT_TIMEOUT = 124
"""As that of the program `timeout`. Code 1 would say that the range has no proof."""

ECHO_SECONDS = 0.1
"""`timeout` sends its signal twice at once. Only a later second signal drops the report."""

_POOL_USELESS = dict.fromkeys(
    ("threads", "engine", "device", "insecure", "resume", "checkpoint"),
    "the miners of the pool search; remove it, or --pool",
) | {"timeout": "the pool keeps the search; leave it there with `nonsuch submit --detach`"}
_ALONE_USELESS = dict.fromkeys(
    options.CallOptions.names(), "it is for the connection to a pool; add --pool"
)
"""Options without effect with --pool, or without it, and the reasons."""


def solve(
    context: options.Context,
    *,
    asked: QuestionOptions,
    threads: options.SlotThreads = None,
    engine: options.Engine = None,
    device: options.Device = None,
    insecure: options.InsecureEngine = False,
    resume: Annotated[
        str | None, option("FILE", "Saved search to continue; FILE may be left out")
    ] = None,
    checkpoint: Annotated[
        str | None,
        option(
            "FILE", "File that keeps the progress, or 'off'", usual="in the user's state folder"
        ),
    ] = None,
    timeout: Annotated[
        float | None, option("S", "Seconds until the search stops and is saved", least=0)
    ] = None,
    pool: Annotated[
        str | None, option("HOST:PORT", "Pool that searches instead, as with `submit`")
    ] = None,
    calling: options.CallOptions,
    json: options.Json = False,
) -> int:
    """With --upto alone, the answer is the nonce from 0 to N with the lowest hash.

    With a target, from an option or from the preset, it is the first nonce that meets the target.
    --count N asks for the first N such nonces. The exit code is 1 if the range has too few.

    A long search saves its progress. Ctrl-C prints the best nonce so far, and the command that
    continues the search; the exit code is then 130. After a crash, --resume alone continues it.
    After --timeout the exit code is 124, and the same command continues the search.

    Example: nonsuch solve "Your transaction data" --zeros 5
    """
    options.refuse_useless(context, _ALONE_USELESS if pool is None else _POOL_USELESS)
    if resume is not None:
        options.refuse_useless(context, {"checkpoint": "--resume FILE saves in that file"})
    typed = None
    if resume is None or any(options.is_typed(context, name) for name in asked.names()):
        if resume and not os.path.lexists(resume):  # Before the command waits for a message.
            raise LocalError(
                f"there is no file {resume[:200]!r} to continue: if it is the message, put it"
                " before --resume"
            )
        typed = asked.typed(asked.subject(asked.message, asked.function))
    if pool is not None and typed is not None:
        from nonsuch import registry

        task, access = typed.task(), calling.access(pool, "--pool")
        network = registry.find(registry.USUAL)
        return int(network.load(network.solver, FunctionType)(task, access, json=json))
    settings = _RunOptions(engine, threads, device, insecure, timeout, json)
    if resume is None and typed is not None and checkpoint in (None, OFF):
        return _run_without_named_file(typed, settings, saves=checkpoint is None)
    from nonsuch.cli.checkpoint_options import open_search, resume_search

    if checkpoint is not None and typed is not None:
        return _SolveRun(*open_search(Path(checkpoint), typed, typed.task()), settings).run()
    return _SolveRun(*resume_search(Path(resume) if resume else None, typed), settings).run()


class _RunOptions(NamedTuple):
    """The options that a saved search does not keep, because they do not change its answer."""

    engine: str | None
    threads: int | None
    device: str | None
    insecure: bool
    timeout: float | None
    json: bool

    def words(self) -> list[str]:
        """The same as the words of a command."""
        words = []
        for name, value in self._asdict().items():
            if isinstance(value, bool):
                words += [f"--{name}"] * value
            elif value is not None:
                words += [f"--{name}", str(value)]
        return words


def _run_without_named_file(typed: TypedQuestion, settings: _RunOptions, *, saves: bool) -> int:
    task = typed.task()
    if saves and settings.timeout is not None:  # Or each run would search the same nonces.
        from nonsuch.cli.checkpoint_options import earlier_search

        if earlier := earlier_search(typed, task):
            _print_notice(f"continuing the search in {earlier.checkpoint.path}")
            return _SolveRun(*earlier, settings).run()
    return _SolveRun(typed, task, None, settings).run(saves=saves)


@dataclass(eq=False, repr=False)
class _SolveRun:
    """Searches for a task, prints the answer, and saves the search if it does not get that far."""

    typed: TypedQuestion
    task: PuzzleTask
    store: Store | None
    settings: _RunOptions

    def run(self, *, saves: bool = True) -> int:
        """Returns the exit code."""
        series, halt = Series(self.task.question, self.task.proofs or 1), Halt()
        saver = Checkpointer(series, self.store or self._new_checkpoint) if saves else None
        engine, threads, device, insecure, timeout, json = self.settings
        with ExitStack() as stack:
            hangups = stack.enter_context(catch_hangups(halt.set))
            if saver is not None:
                stack.callback(self._print_resume_hint, saver, series)
                stack.enter_context(saver)
            workers = stack.enter_context(
                opened_workers(engine, threads, device, insecure=insecure)
            )
            # A signal before the search ends the command: there is no result to print yet.
            endings = stack.enter_context(catch_end_signals(halt.set, echo_seconds=ECHO_SECONDS))
            solver = Solver(series, workers, halt, deadline_after(timeout), saver, rehashes=True)
            proofs = stack.enter_context(closing(self._proofs_with_bar(solver)))
            source = partial(self._describe_source, solver)
            code = AnswerPrinter(self.task, series, proofs, source).print(json=json)
            if saver is not None:
                saver.is_delivered = not (series.stopped or hangups)
        if series.stopped and timeout is not None and not (endings or hangups):
            return EXIT_TIMEOUT
        number = next(iter(endings + hangups), signal.SIGINT)
        return EXIT_SIGNAL + number if series.stopped or hangups else code

    def _proofs_with_bar(self, solver: Solver) -> Generator[Proof]:
        """The bar must not stand in the lines of a proof, nor in the unfinished line of JSON."""
        series, is_document = solver.series, self.task.question.subject.preset.document is not None
        bar, is_tty = command_bar(describe_search), output.is_tty

        def show(progress: Progress) -> None:
            if not (is_tty and self.settings.json and series.found):
                bar(progress)

        with bar:
            for proof in solver.proofs(show):
                if is_tty or is_document:
                    bar.hide()
                yield proof
        if series.stopped and solver.saver is not None:
            save = solver.saver.save_if_long if self.settings.timeout is None else solver.saver.save
            save()  # To close an engine takes seconds, and a kill may follow.

    def _describe_source(self, solver: Solver) -> Source:
        engine, function = self.settings.engine or "threads", self.task.puzzle.function
        threads = [plural(solver.slots, "thread")] if solver.slots else []
        gpus = [f"GPU {name}" for name in solver.gpu_names]
        words = " and ".join(threads + gpus) or "no new search"
        if solver.workers.engine is not None:
            words = f"{plural(solver.slots, 'slot')} of {engine}"
        has_nonce = solver.series.found or solver.series.best is not None
        checked = f"{function.library}'s {function.name} gives the same hash" if has_nonce else ""
        return Source(engine, words, solver.slots, solver.gpu_names, checked=checked)

    def _new_checkpoint(self) -> Store:
        from nonsuch.cli.checkpoint_options import new_checkpoint

        return new_checkpoint(self.typed, self.task)

    def _print_resume_hint(self, saver: Checkpointer, series: Series) -> None:
        if saver.store is not None and saver.is_needed:
            from nonsuch.cli.checkpoint_options import resume_command

            _print_notice(f"to continue: {resume_command(saver.store.path, self.settings.words())}")
        elif series.stopped and not saver.failure:
            _print_notice("this search was too short to be saved; the same command begins it again")


def _print_notice(text: str) -> None:
    with suppress(OSError):
        errors.print(f"nonsuch: {printable(text)}")
