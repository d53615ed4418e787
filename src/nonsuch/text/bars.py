"""How far long work is: a bar on a terminal or in a notebook, and a line now and then in a log.

A command's bar vanishes at the end, because the command then prints its result. The bar of a call
with `progress=True` leaves one line that says how the call has ended.
"""

from __future__ import annotations

import functools
import itertools
import os
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext, suppress
from typing import TYPE_CHECKING, Generic, NamedTuple, TypeVar

from nonsuch.errors import LocalError
from nonsuch.system.clock import monotonic
from nonsuch.system.console import is_in_background
from nonsuch.text.streams import errors, output

if TYPE_CHECKING:
    from rich.progress import Progress

SHORT_SECONDS = 0.1
"""Work that ends sooner draws nothing on a terminal, and so does not import `rich`."""

QUIET_LINE_SECONDS = 10
"""Time between two lines of progress if standard error is not a terminal."""

CELL_SECONDS = 0.25
"""Time between two states of a bar in a notebook. Jupyter warns at 1,000 messages a second."""

CELL_BARS_MAX = 20
"""After this many bars in one cell, short work gets none: a loop may make thousands of calls."""

BAR_WIDTH = 24
MARGIN_WIDTH = len("^C")
"""Room after the bar for the ^C that a terminal prints; without it the line would wrap."""

T = TypeVar("T")


class State(NamedTuple):
    """What a bar shows: its filled part from 0 to 1, or None if no end is known, and a text."""

    part: float | None
    text: str


def command_bar(describe: Callable[[T], State], beginning: str = "") -> Bar[T]:
    """The bar of a command, on standard error. With a `beginning`, it shows that text at once."""
    return Bar(_Terminal(beginning) if errors.is_terminal else _Log(errors.print), describe)


def observer_of(
    progress: Callable[[T], None] | bool | None,
    describe: Callable[[T], State],
    summarize: Callable[[T], str],
) -> AbstractContextManager[Callable[[T], None] | None]:
    """What a public function calls with its reports: the caller's function, a bar, or nothing.

    `describe` is for a report while the work goes on, and `summarize` for the last one. Raises
    `LocalError` if `progress` is neither a function nor a truth value.
    """
    if callable(progress):
        return nullcontext(progress)
    if progress not in (True, False, None):
        raise LocalError(f"progress must be True, False or a function, not {progress!r:.40}")
    return Bar(_place_of_call(), describe, summarize) if progress else nullcontext()


class Bar(Generic[T]):
    """Shows the reports that it is called with, as often as its place allows."""

    def __init__(
        self,
        place: _Place,
        describe: Callable[[T], State],
        summarize: Callable[[T], str] | None = None,
    ) -> None:
        self.end = "done"
        """The first word of the last state, unless an exception ends the work."""
        self._place = place
        self._describe = describe
        self._summarize = summarize
        self._latest: T | None = None
        self._next = monotonic() + place.first_seconds

    def __enter__(self) -> Callable[[T], None]:
        self._place.open()
        return self

    def __call__(self, report: T) -> None:
        """Take a report."""
        self._latest = report
        if monotonic() >= self._next:
            self._next = monotonic() + self._place.pause_seconds
            self._place.draw(self._describe(report))

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self._place.close(self._last_state(kind))

    def _last_state(self, kind: type[BaseException] | None) -> State | None:
        if self._summarize is None:
            return None
        # Ctrl-C and a cancelled task raise no `Exception`.
        word = self.end if kind is None else "failed" if issubclass(kind, Exception) else "stopped"
        if self._latest is None:
            return State(0.0, word)
        part = 1.0 if word == "done" else self._describe(self._latest).part or 0.0
        return State(part, f"{word} · {self._summarize(self._latest)}")


class _Place:
    """Where a bar is drawn."""

    first_seconds: float = SHORT_SECONDS
    pause_seconds: float = 0.0

    def open(self) -> None:
        """The work begins."""

    def draw(self, state: State) -> None:
        """Replace what is shown."""
        raise NotImplementedError

    def close(self, last: State | None) -> None:
        """The work has ended; `last` stays."""
        if last is not None:
            _print_if_possible(f"nonsuch: {last.text}")


def _place_of_call() -> _Place:
    if (cell := _running_cell()) is not None:
        return _Cell(next(_bars_of(cell)) < CELL_BARS_MAX)
    # Not `is_terminal` alone: a kernel sets FORCE_COLOR for the programs that it starts.
    if errors.is_tty and not is_in_background(errors.file):
        return _Terminal()
    return _Log(_print_if_possible)


def _print_if_possible(text: str) -> None:
    """A log that is full or closed must not cost the caller the result of the work."""
    if sys.stderr is not None:
        with suppress(OSError, ValueError):
            print(text, file=sys.stderr, flush=True)  # noqa: T201


class _Log(_Place):
    """A file or a pipe: plain lines."""

    first_seconds = pause_seconds = QUIET_LINE_SECONDS

    def __init__(self, print_line: Callable[[str], None]) -> None:
        self._print_line = print_line

    def draw(self, state: State) -> None:
        self._print_line(f"nonsuch: {state.text}")


class _Terminal(_Place):
    """A line that `rich` redraws ten times a second."""

    def __init__(self, beginning: str = "") -> None:
        self._beginning = beginning
        self._stack = ExitStack()
        self._draw: Callable[[State], None] | None = None
        if beginning:
            self.first_seconds = 0.0

    def open(self) -> None:
        if self._beginning:
            self.draw(State(None, self._beginning))

    def draw(self, state: State) -> None:
        if self._draw is None:
            self._draw = self._stack.enter_context(_terminal_line(state))
        self._draw(state)

    def close(self, last: State | None) -> None:
        self._stack.close()
        super().close(last)


_lines: list[Progress] = []
"""The display of all bars on the terminal, once for each of them: `rich` can have only one."""
_lines_lock = threading.Lock()


@contextmanager
def _terminal_line(first: State) -> Iterator[Callable[[State], None]]:
    with _lines_lock:
        lines = _lines[0] if _lines else _new_display()
        _lines.append(lines)
    number = lines.add_task(first.text, total=None)
    task = next(each for each in lines.tasks if each.id == number)

    def draw(state: State) -> None:
        # `update` cannot make the end unknown again.
        task.total, task.completed = (None, 0) if state.part is None else (1, state.part)
        task.description = state.text

    try:
        lines.start()
        yield draw
    finally:
        with _lines_lock:
            _lines.pop()
            if not _lines:
                lines.stop()
            lines.remove_task(number)


def _new_display() -> Progress:
    from rich.progress import BarColumn, Progress, TextColumn
    from rich.table import Column

    # With the console of `errors`, other messages appear above the bars.
    return Progress(
        BarColumn(BAR_WIDTH, table_column=Column(min_width=BAR_WIDTH, no_wrap=True)),
        TextColumn("{task.description}", markup=False),
        TextColumn("", table_column=Column(min_width=MARGIN_WIDTH)),
        console=errors.console,
        transient=True,
        redirect_stdout=output.is_tty,  # What a program prints into a file must arrive there.
    )


class _Cell(_Place):
    """One output of a notebook's cell. Its id takes each new state there, from any thread."""

    pause_seconds = CELL_SECONDS

    def __init__(self, is_shown_at_once: bool) -> None:
        self._is_shown_at_once = is_shown_at_once
        self._id = ""

    def open(self) -> None:
        if self._is_shown_at_once:  # Later, another cell may be running.
            self.draw(State(None, "starting"))

    def draw(self, state: State) -> None:
        from html import escape

        value = "" if state.part is None else f' value="{state.part:.3f}"'
        bar = f'<progress max="1"{value} style="width: 12em; vertical-align: middle"></progress>'
        forms = {"text/plain": state.text, "text/html": f"<div>{bar} {escape(state.text)}</div>"}
        is_new, self._id = not self._id, self._id or os.urandom(16).hex()
        display = sys.modules["IPython.display"].display
        display(forms, raw=True, display_id=self._id, update=not is_new)

    def close(self, last: State | None) -> None:
        if self._id and last is not None:
            self.draw(last)


def _running_cell() -> int | None:
    """The number of the cell that a notebook's kernel runs; None in any other process."""
    if "IPython.display" not in sys.modules:
        return None
    shell = sys.modules["IPython"].get_ipython()
    if getattr(shell, "kernel", None) is None:  # IPython in a terminal has none.
        return None
    from multiprocessing import parent_process

    # A forked process has a copy of the kernel, which cannot display anything.
    return None if parent_process() else int(shell.execution_count)


@functools.lru_cache(maxsize=1)
def _bars_of(_cell: int) -> Iterator[int]:
    """Counts the bars of the latest cell."""
    return itertools.count()
