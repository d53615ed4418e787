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
from contextlib import AbstractContextManager, nullcontext, suppress
from time import monotonic
from typing import TYPE_CHECKING, ClassVar, NamedTuple

from nonsuch.errors import LocalError
from nonsuch.support.system.console import is_in_background
from nonsuch.support.text.streams import errors, output

if TYPE_CHECKING:
    from rich.live import Live
    from rich.table import Table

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

_ONE_LINE = "white-space: nowrap; overflow: hidden; text-overflow: ellipsis"
"""If a long text were wrapped, the cells below would jump."""


class BarState(NamedTuple):
    """What a bar shows: its filled part from 0 to 1, or None if no end is known, and a text."""

    part: float | None
    text: str


def command_bar[T](describe: Callable[[T], BarState], beginning: str = "") -> Bar[T]:
    """The bar of a command, on standard error. With a `beginning`, it shows that text at once."""
    return Bar(_TerminalBar(beginning) if errors.is_terminal else _LogBar(errors.print), describe)


def observer_of[T](
    progress: Callable[[T], None] | bool | None,
    describe: Callable[[T], BarState],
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
    return Bar(_choose_bar_display(), describe, summarize) if progress else nullcontext()


class Bar[T]:
    """Shows the reports that it is called with, as often as its surface allows."""

    def __init__(
        self,
        surface: _Surface,
        describe: Callable[[T], BarState],
        summarize: Callable[[T], str] | None = None,
    ) -> None:
        self.end = "done"
        """The first word of the last state, unless an exception ends the work."""
        self._surface = surface
        self._describe = describe
        self._summarize = summarize
        self._latest: T | None = None
        self._next = monotonic() + surface.first_seconds

    def __enter__(self) -> Callable[[T], None]:
        try:
            self._surface.open()
        except KeyboardInterrupt:  # The bar may be there already.
            self.__exit__(KeyboardInterrupt)
            raise
        return self

    def __call__(self, report: T) -> None:
        """Take a report."""
        self._latest = report
        if monotonic() >= self._next:
            self._next = monotonic() + self._surface.pause_seconds
            self._surface.draw(self._describe(report))

    def hide(self) -> None:
        """Take the bar off a terminal until the next report, so that other text can be printed."""
        self._surface.close(None)

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self._surface.close(self._final_state(kind))

    def _final_state(self, kind: type[BaseException] | None) -> BarState | None:
        if self._summarize is None:
            return None
        # Ctrl-C and a cancelled task raise no `Exception`.
        word = self.end if kind is None else "failed" if issubclass(kind, Exception) else "stopped"
        if self._latest is None:
            return BarState(0.0, word)
        part = 1.0 if word == "done" else self._describe(self._latest).part or 0.0
        return BarState(part, f"{word} · {self._summarize(self._latest)}")


class _Surface:
    """Where a bar is drawn."""

    first_seconds: float = SHORT_SECONDS
    pause_seconds: float = 0.0

    def open(self) -> None:
        """The work begins."""

    def draw(self, state: BarState) -> None:
        """Replace what is shown."""
        raise NotImplementedError

    def close(self, last: BarState | None) -> None:
        """The work has ended; `last` stays."""
        if last is not None:
            _print_if_possible(f"nonsuch: {last.text}")


def _choose_bar_display() -> _Surface:
    # Workers would draw over each other, and a forked copy of a kernel can display nothing.
    parent = getattr(sys.modules.get("multiprocessing"), "parent_process", None)  # once imported
    if os.getpid() != _TerminalBar.process or (parent and parent()):
        return _LogBar(_print_if_possible)
    if (cell := _running_cell_number()) is not None:
        return _CellBar(next(_bar_counter(cell)) < CELL_BARS_MAX)
    # Not `is_terminal` alone: a kernel sets FORCE_COLOR for the programs that it starts.
    if errors.is_tty and not is_in_background(errors.file):
        return _TerminalBar()
    return _LogBar(_print_if_possible)


def _print_if_possible(text: str) -> None:
    """A log that is full or closed must not cost the caller the result of the work."""
    if sys.stderr is not None:
        with suppress(OSError, ValueError):
            sys.stderr.write(f"{text}\n")  # In one piece: other processes may write there too.
            sys.stderr.flush()


class _LogBar(_Surface):
    """A file or a pipe: plain lines."""

    first_seconds = pause_seconds = QUIET_LINE_SECONDS

    def __init__(self, print_line: Callable[[str], None]) -> None:
        self._print_line = print_line

    def draw(self, state: BarState) -> None:
        self._print_line(f"nonsuch: {state.text}")


class _TerminalBar(_Surface):
    """A line that `rich` redraws. All bars share one display: a console can have only one."""

    _states: ClassVar[dict[_TerminalBar, BarState]] = {}
    _display: ClassVar[Live]
    _lock = threading.Lock()
    process = os.getpid()

    def __init__(self, beginning: str = "") -> None:
        self._beginning = beginning
        if beginning:
            self.first_seconds = 0.0

    def open(self) -> None:
        if self._beginning:
            self.draw(BarState(None, self._beginning))

    def draw(self, state: BarState) -> None:
        from rich.live import Live

        with self._lock:
            if not self._states:
                # With the console of `errors`, other messages appear above the bars.
                _TerminalBar._display = Live(
                    console=errors.console,
                    get_renderable=self._render_bars,
                    refresh_per_second=10,
                    transient=True,
                    redirect_stdout=output.is_tty,  # What is printed for a file must arrive there.
                )
            self._states[self] = state
            self._display.start(refresh=True)  # Only the first call does something.

    def close(self, last: BarState | None) -> None:
        with self._lock:
            if [*self._states] == [self]:
                self._display.stop()
            self._states.pop(self, None)
        super().close(last)

    @classmethod
    def _render_bars(cls) -> Table:
        from rich.progress_bar import ProgressBar
        from rich.table import Table
        from rich.text import Text

        lines = Table.grid(padding=(0, 1))
        room = max(1, errors.console.width - BAR_WIDTH - 1 - MARGIN_WIDTH)
        for part, words in cls._states.copy().values():
            text = Text(words)
            text.truncate(room, overflow="ellipsis")
            lines.add_row(ProgressBar(None if part is None else 1, part or 0, BAR_WIDTH), text)
        return lines


class _CellBar(_Surface):
    """One output of a notebook's cell. Its id takes each new state there, from any thread."""

    pause_seconds = CELL_SECONDS

    def __init__(self, is_shown_at_once: bool) -> None:
        self._is_shown_at_once = is_shown_at_once
        self._id = ""

    def open(self) -> None:
        if self._is_shown_at_once:  # Later, another cell may be running.
            self.draw(BarState(None, "starting"))

    def draw(self, state: BarState) -> None:
        from html import escape

        value = "" if state.part is None else f' value="{state.part:.3f}"'
        bar = f'<progress max="1"{value} style="width: 12em; vertical-align: middle"></progress>'
        line = f'<div style="{_ONE_LINE}">{bar} {escape(state.text)}</div>'
        forms = {"text/plain": state.text, "text/html": line}
        is_new, self._id = not self._id, self._id or os.urandom(16).hex()
        display = sys.modules["IPython.display"].display
        display(forms, raw=True, display_id=self._id, update=not is_new)

    def close(self, last: BarState | None) -> None:
        if self._id and last is not None:
            self.draw(last)


def _running_cell_number() -> int | None:
    """The number of the cell that a notebook's kernel runs; None in any other process."""
    if "IPython.display" not in sys.modules:
        return None
    shell = sys.modules["IPython"].get_ipython()
    # IPython in a terminal has no kernel.
    return None if getattr(shell, "kernel", None) is None else int(shell.execution_count)


@functools.lru_cache(maxsize=1)
def _bar_counter(_cell: int) -> Iterator[int]:
    """Counts the bars of the latest cell."""
    return itertools.count()
