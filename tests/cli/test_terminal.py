"""What reaches a terminal of what strangers say: their words, and nothing that moves the cursor."""

from __future__ import annotations

import io
import json
import math
import random
import re
from typing import TYPE_CHECKING

import pytest
from rich.cells import cell_len
from rich.console import Console
from rich.text import Text

import nonsuch
from nonsuch.chain.facts import BlockAccepted
from nonsuch.cli import terminal
from nonsuch.cli.access import Access, HostPort
from nonsuch.cli.commands import _print_error
from nonsuch.cli.facts import Listening
from nonsuch.cli.logs import fact_logger
from nonsuch.extras.bitcoin.pool import facts as bitcoin
from nonsuch.networks.pool.cli import submit
from nonsuch.networks.pool.cli.progress import _job_bar_state, format_miners, format_silence
from nonsuch.networks.pool.cli.requests import SentRequest
from nonsuch.networks.pool.client import Client, request_of
from nonsuch.networks.pool.facts import (
    BestImproved,
    ConnectionLost,
    MinerJoined,
    PoolReached,
    PoolRefused,
    Progressed,
    ShardSearched,
)
from nonsuch.networks.pool.messages import Hello, Watch
from nonsuch.search.progress import describe_search
from nonsuch.support.system import quoting
from nonsuch.support.text import formatting
from nonsuch.support.text.progress_bars import command_bar
from nonsuch.support.text.rows import align_columns
from nonsuch.support.text.streams import Stream
from nonsuch.work.questions import Subject
from tests.helpers.rates import RATES

if TYPE_CHECKING:
    from tests.cli.conftest import Run

HOSTILE = "\x1bc\x1b]0;title\x07\x9b2J\u202e[/red]\r"
HARMLESS = "·c·]0;title··2J·[/red]·"
PLACE = HostPort("127.0.0.1", 7000)


def test_a_log_for_people_shows_a_miner_s_name_and_obeys_none(
    capsys: pytest.CaptureFixture[str],
) -> None:
    fact_logger(json=False)(MinerJoined(HOSTILE, "127.0.0.1:1", "nonsuch", 1))
    shown = capsys.readouterr().err
    assert HARMLESS in shown
    assert shown.rstrip("\n").isprintable()


def test_a_log_for_people_quotes_a_text_whose_end_would_be_unclear(
    capsys: pytest.CaptureFixture[str],
) -> None:
    fact_logger(json=False)(MinerJoined("Anna's laptop", "127.0.0.1:1", "a=b", 1))
    clock, line = capsys.readouterr().err.split(" ", 1)
    assert re.fullmatch(r"\d\d:\d\d:\d\d", clock)
    assert line == (
        "miner joined miner=\"Anna's laptop\" address=127.0.0.1:1 wire='a=b' miners=1\n"
    )


def test_a_log_for_people_keeps_the_backslashes_of_a_path(capsys) -> None:
    fact_logger(json=False)(MinerJoined(r"C:\my files\a", "127.0.0.1:1", "a b\\", 1))
    assert r"miner='C:\my files\a' address=127.0.0.1:1 wire='a b\\'" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("fact", "line"),
    [
        (bitcoin.NextBlock(2, 4.66e-10, 0, 50 * 10**8), "height=2 transactions=0 reward='50 BTC'"),
        (
            bitcoin.NextBlock(2, 1.0161e14, 9, 313_245_678),
            "difficulty=101,610,000,000,000 transactions=9 reward='3.13245678 BTC'",
        ),
        (bitcoin.BestImproved("a", 1.234e-5, True), "difficulty=0.0000123 record_of=pool"),
        (bitcoin.BlockFound("00", 1, "a", "b", 10**8), "pays=b reward='1 BTC'"),
        (
            bitcoin.BlockFound("00", 1, "a", "b", 10**8, {"b": 75 * 10**6, "c": 25 * 10**6}),
            "parts='b: 0.75 BTC, c: 0.25 BTC'",
        ),
        (bitcoin.DifficultyChanged("a", 1e-6), "worker=a difficulty=0.000001"),
        (BlockAccepted("00", 1), "block=00 height=1 best=yes"),
    ],
)
def test_a_log_for_people_has_no_notation_of_python(capsys, fact: object, line: str) -> None:
    fact_logger(json=False, verbose=True)(fact)
    assert capsys.readouterr().err.endswith(f" {line}\n")


def test_a_log_for_programs_keeps_the_fields_that_people_get_in_words(capsys) -> None:
    fact_logger(json=True)(bitcoin.BlockFound("00", 1, "a", "b", 10**8))
    assert '"reward": 100000000, "parts": {}' in capsys.readouterr().out


def test_a_log_in_a_terminal_has_the_same_words_in_colours(monkeypatch: pytest.MonkeyPatch) -> None:
    drawn = io.StringIO()
    console = Console(file=drawn, force_terminal=True, width=200, color_system="standard")
    monkeypatch.setattr(terminal.errors, "console", console)
    fact_logger(json=False)(Listening("[red]"))
    assert "\x1b[1mlistening" in drawn.getvalue()
    assert Text.from_ansi(drawn.getvalue()).plain.strip().endswith(" listening address=[red]")


def test_the_live_line_shows_any_job_s_name(monkeypatch: pytest.MonkeyPatch) -> None:
    drawn = io.StringIO()
    console = Console(file=drawn, force_terminal=True, width=200, color_system=None)
    monkeypatch.setattr(terminal.errors, "console", console)
    with terminal.live_line() as show:
        show(HOSTILE)
    assert HARMLESS in drawn.getvalue()


def test_without_a_terminal_the_last_picture_is_printed_whole(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    drawn = io.StringIO()
    monkeypatch.setattr(terminal.errors, "console", Console(file=drawn, force_terminal=False))
    with terminal.live_picture() as show:
        show("height 1")
        show("height 2\nheight 1")
    assert drawn.getvalue() == "height 2\nheight 1\n"


@pytest.mark.parametrize("text", ["[/x]", r"\[red]", ":pizza:"])
def test_our_console_reads_no_text_as_markup(monkeypatch, capsys, text):
    monkeypatch.setattr(terminal, "errors", Stream(is_errors=True))
    terminal.errors.console.print(text)
    with terminal.live_picture() as show:
        show(text)
    assert capsys.readouterr().err.split() == [text, text]


def test_no_name_moves_the_columns_of_a_table():
    names = ["王小明", "Jose\u0301", "🍕", "two\nlines", "a\tb", "\x1b[2J"]
    lines = align_columns([("name", "wins"), *((name, "1") for name in names)]).split("\n")
    assert [cell_len(line) for line in lines] == [len(lines[0])] * (1 + len(names))
    assert all(map(str.isprintable, lines))


def test_a_complaint_is_one_harmless_line(capsys: pytest.CaptureFixture[str]) -> None:
    assert _print_error(f"the pool refused: {HOSTILE}\nand more") == 2
    shown = capsys.readouterr().err
    assert HARMLESS.removesuffix("·") in shown
    assert shown.rstrip("\n").isprintable()


def _unseen(_progress: object, _silent_seconds: float) -> None:
    """There is no terminal."""


def test_a_client_that_stops_waiting_says_what_became_of_the_job() -> None:
    wish = request_of(Subject.of("hello").ask(None, stop=10), "job")
    asked = SentRequest(Client(Hello("client"), Watch("a"), random.Random(1)), PLACE, _unseen)

    access = Access(PLACE, options=("--token-file", "the token"))

    def last_word() -> str:
        return submit._stop_message(asked, wish, access, liteminer=False)

    assert "no pool was reached at 127.0.0.1:7000, so the job was not submitted" in last_word()
    asked(PoolReached("127.0.0.1:7000", 1))
    assert "has not answered" in last_word()
    asked(Progressed(wish.job, 0, 10, 0.0, 0, None))
    command = f"nonsuch status {PLACE} {wish.job} --token-file {quoting.quote('the token')} --wait"
    assert last_word() == f"job {wish.job} goes on; to get the answer: {command}"
    assert "LiteMiner pool forgets" in submit._stop_message(asked, wish, access, liteminer=True)


def test_a_client_says_once_why_there_is_no_answer_yet(capsys: pytest.CaptureFixture[str]) -> None:
    core = Client(Hello("client"), Watch("a"), random.Random(1), contact_seconds=30)
    asked = SentRequest(core, PLACE, _unseen)
    asked(ConnectionLost("refused"))
    asked(ConnectionLost("refused"))
    asked(PoolRefused("too many clients", False))
    assert capsys.readouterr().err.splitlines() == [
        "nonsuch: no pool at 127.0.0.1:7000 yet; trying for 30 s",
        "nonsuch: too many clients; trying again",
    ]


def test_characters_that_a_terminal_has_not_are_escaped(run_process: Run) -> None:
    answer = run_process("--help", PYTHONIOENCODING="latin-1")
    assert answer.code == 0
    assert r"the nonce such that\u2026" in answer.output


def test_escaped_characters_leave_json_valid(monkeypatch: pytest.MonkeyPatch) -> None:
    written = io.BytesIO()
    monkeypatch.setattr("sys.stdout", io.TextIOWrapper(written, "latin-1"))
    terminal.escape_unwritable()
    text = "5 €, é, 🂡"
    terminal.output.print(json.dumps(text, ensure_ascii=False))
    assert json.loads(written.getvalue().decode("latin-1")) == text


@pytest.mark.parametrize(
    ("seconds", "text"),
    [
        (0.04, "0.0 s"),
        (59.94, "59.9 s"),
        (59.96, "1 min 0 s"),
        (119.6, "2 min 0 s"),
        (3599.4, "59 min 59 s"),
        (3599.7, "1 h 0 min"),
        (7199, "2 h 0 min"),
        (86399, "1 day"),
        (86400 * 2, "2 days"),
        (86400 * 729.7, "2 years"),
        (math.inf, "inf years"),
    ],
)
def test_a_duration_has_no_sixty_seconds(seconds: float, text: str) -> None:
    assert formatting.format_duration(seconds) == text


def test_rates_read_as_on_the_page() -> None:
    assert {rate: formatting.format_rate(rate) for rate in RATES} == RATES


def test_a_narrow_terminal_shows_what_matters_first(monkeypatch: pytest.MonkeyPatch) -> None:
    drawn = io.StringIO()
    monkeypatch.setattr("sys.stderr", drawn)
    monkeypatch.setenv("FORCE_COLOR", "1")
    monkeypatch.setattr(terminal.errors, "console", Console(stderr=True, width=80))
    best = nonsuch.presets.plain(b"x").prove(12_345_678_901)
    progress = nonsuch.Progress(6 * 10**9, 10**10, 120.0, best)
    with command_bar(describe_search, "starting") as show:
        show(progress)
    assert "60% · 1 min 20 s left · 50.0 MH/s" in drawn.getvalue()
    described = _job_bar_state(Progressed("a", 6, 10, 2.0, 3, 5), None).text
    assert described == "60% · 2.0 s left · 2 H/s · 3 miners · 6 hashes · best nonce 5"
    unknown = _job_bar_state(Progressed("a", 6, 10**9, 2.0, 3, 5), 240).text
    assert unknown.startswith("about 2 min 0 s left on average · 2 H/s")


@pytest.mark.parametrize(
    ("progress", "text"),
    [
        (Progressed("a", 1, 10, 0.0, 0, 5), "the pool has no miners"),
        (Progressed("a", 10, 10, 0.0, 0, 5), ""),  # The last report before the answer.
        (Progressed("a", 1, 10, 0.0, 7, 5, silent=7), "all miners of the pool are silent"),
        (Progressed("a", 1, 10, 0.0, 7, 5, 6, 1), "no miner of the pool can do this job now"),
        (Progressed("a", 1, 10, 0.0, 7, 5, 5, 1), ""),
    ],
)
def test_a_pool_without_miners_is_told_from_one_whose_miners_cannot_work(
    progress: Progressed, text: str
) -> None:
    assert progress.why_waiting == text


def test_a_pool_that_does_not_answer_is_told_of_with_the_time() -> None:
    assert format_silence(8.2) == "the pool has not answered for 8 s"
    assert format_silence(130.0) == "the pool has not answered for 2 min 10 s"
    assert format_miners(12, 7) == "12 miners, 7 silent"


def test_a_log_for_programs_gives_nonces_as_text_too(capsys: pytest.CaptureFixture[str]) -> None:
    fact_logger(json=True, verbose=True)(BestImproved("a", 2**64 - 1, "00"))
    values = json.loads(capsys.readouterr().out)
    assert values["nonce_text"] == str(values["nonce"]) == "18446744073709551615"


@pytest.mark.parametrize("json", [False, True])
def test_a_frequent_fact_is_logged_only_with_verbose(
    json: bool, capsys: pytest.CaptureFixture[str]
) -> None:
    searched = ShardSearched("miner", "job", 0, 100, 1.0, 100.0)
    fact_logger(json=json)(searched)
    assert capsys.readouterr() == ("", "")
    fact_logger(json=json, verbose=True)(searched)
    assert "shard searched" in "".join(capsys.readouterr())


def test_a_display_leaves_the_cursor_visible_in_case_of_a_kill(monkeypatch, capsys) -> None:
    monkeypatch.setenv("FORCE_COLOR", "1")
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.setattr(terminal, "errors", Stream(is_errors=True))
    with terminal.live_picture() as show:
        show("3 miners")
        drawn = capsys.readouterr().err
    assert "3 miners" in drawn
    assert "\x1b[?25l" not in drawn
