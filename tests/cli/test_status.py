"""What `nonsuch status` shows of a pool, its jobs and its miners."""

from __future__ import annotations

import random

import msgspec
import pytest
from msgspec.structs import replace
from rich.cells import cell_len

from nonsuch import LocalError
from nonsuch.cli.access import HostPort
from nonsuch.networks.pool.cli import pool, status
from nonsuch.networks.pool.cli.job_table import JOBS_LISTED_MAX, table_lines, waiting_lines
from nonsuch.networks.pool.cli.progress import _job_bar_state
from nonsuch.networks.pool.cli.report_pages import PagedReport
from nonsuch.networks.pool.facts import Progressed
from nonsuch.networks.pool.messages import Capacity, Hello
from nonsuch.networks.pool.pool import Pool
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.networks.pool.statistics import JobStatistics, PoolStatistics
from nonsuch.networks.pool.submitting.requests import parse_page
from nonsuch.node import Connected, Received, Started
from nonsuch.support.text.formatting import format_age
from tests.networks.pool.table import Table

PLACE = HostPort("127.0.0.1", 7000)


def shown(capsys: pytest.CaptureFixture[str], *capacities: Capacity) -> str:
    core = Pool(PoolSettings(), random.Random(1))
    core.handle(Started(), 0.0)
    for number, capacity in enumerate(capacities, 1):
        core.handle(Connected(number, f"127.0.0.1:{number}", "nonsuch"), 0.0)
        core.handle(Received(number, Hello("miner", name=f"m{number}")), 0.0)
        core.handle(Received(number, capacity), 0.0)
    status._print_pool(PLACE, core.statistics(1.0))
    return capsys.readouterr().out


def test_miners_of_one_slot_are_shown_without_a_word_of_slots(
    capsys: pytest.CaptureFixture[str],
) -> None:
    text = shown(capsys, Capacity(1), Capacity(1))
    assert "miners   2, 2 idle" in text
    assert "slots" not in text


def test_the_numbers_of_a_pool_have_their_words(capsys: pytest.CaptureFixture[str]) -> None:
    now = Pool(PoolSettings(), random.Random(1)).statistics(1.0)
    now = replace(now, jobs=3, jobs_finished=1234, results=1_234_567, leases=4321, queue=5)
    status._print_pool(PLACE, replace(now, requeues={"left": 2}, audits_passed=9, cheats=1))
    assert capsys.readouterr().out.endswith(
        "jobs     3 open, 1234 finished\n"
        "shards   1,234,567 done, 4321 leased, 5 returned\n"
        "lost     2 left\n"
        "audits   9 passed, 0 failed, 0 waiting; 1 cheats caught\n"
    )


def test_each_hash_function_has_its_own_rate(capsys):
    now = Pool(PoolSettings(), random.Random(1)).statistics(1.0)
    status._print_pool(PLACE, replace(now, rate=4e7, rates={"sha256": 4e7, "argon2id": 12.5}))
    assert "idle, 40.0 MH/s of sha256 and 12.5 H/s of argon2id\n" in capsys.readouterr().out


def test_a_relay_says_whether_the_pool_above_answers(capsys: pytest.CaptureFixture[str]) -> None:
    now = replace(Pool(PoolSettings(), random.Random(1)).statistics(1.0), is_relay=True)
    for reached, silent, words in (
        (True, 0.0, "is reached"),
        (False, 0.0, "is not reached"),
        (False, 75.0, "is not reached, for 1 min 15 s"),
    ):
        relay = replace(now, upstream_reached=reached, upstream_silent_seconds=silent)
        status._print_pool(PLACE, relay)
        assert f"relay    the pool above {words}\n" in capsys.readouterr().out


def test_a_job_that_no_miner_can_search_says_why_it_waits(
    capsys: pytest.CaptureFixture[str],
) -> None:
    status._print_job(Progressed("job", 5, 1000, 0.0, 2, None, silent=2))
    assert capsys.readouterr().out.splitlines() == [
        "job      job, queued",
        "best     none",
        "done     5 of 1,000, 0.5%",
        "rate     0 H/s, 2 miners, 2 silent",
        "queued   all miners of the pool are silent",
    ]


def test_a_job_that_runs_is_never_shown_as_all_done(capsys: pytest.CaptureFixture[str]) -> None:
    status._print_job(Progressed("job", 99_999, 100_000, 1.0, 1, 7))
    assert "done     99,999 of 100,000, 99.9%\n" in capsys.readouterr().out


def test_slots_and_workers_are_shown(capsys: pytest.CaptureFixture[str]) -> None:
    text = shown(capsys, Capacity(8, 4), Capacity(1))
    assert "slots    9 on 4 workers" in text
    rows = [line.split() for line in text.splitlines()]
    assert ["m1", "8", "on", "4", "workers"] in [row[:5] for row in rows]
    assert ["m2", "1"] in [row[:2] for row in rows]


def test_phones_are_shown_without_a_word_of_workers(capsys: pytest.CaptureFixture[str]) -> None:
    assert "slots" not in shown(capsys, Capacity(1, 1), Capacity(1, 1), Capacity(1))
    text = shown(capsys, Capacity(4, 1), Capacity(2, 1), Capacity(1))
    assert "slots    7\n" in text
    assert "workers" not in text


def test_silent_miners_are_shown_with_the_time_since_they_were_heard(
    capsys: pytest.CaptureFixture[str],
) -> None:
    table = Table()
    _, other = table.miner("lab-pc"), table.miner("lab-pc")
    table.passes(10.0)
    other.beats()
    table.passes(20.0)
    status._print_pool(PLACE, table.statistics)
    text = capsys.readouterr().out
    assert "miners   2, 1 silent, 1 idle, 0 H/s together" in text
    assert "silent for 20.0 s" in text
    assert [" ".join(row.split()[:2]) for row in text.splitlines()[-2:]] == [
        "lab-pc silent",
        "lab-pc (2)",
    ]
    assert pool._format_status_line(table.statistics) == "2 miners, 1 silent · 0 jobs"


def test_a_miner_may_have_any_name(capsys: pytest.CaptureFixture[str]) -> None:
    core = Pool(PoolSettings(), random.Random(1))
    core.handle(Connected(1, "127.0.0.1:1", "nonsuch"), 0.0)
    core.handle(Received(1, Hello("miner", name="[/red][bold]")), 0.0)
    status._print_pool(PLACE, core.statistics(1.0))
    assert "[/red][bold]" in capsys.readouterr().out


def test_what_a_miner_calls_itself_cannot_move_the_cursor(
    capsys: pytest.CaptureFixture[str],
) -> None:
    core = Pool(PoolSettings(), random.Random(1))
    core.handle(Connected(1, "127.0.0.1:1", "nonsuch"), 0.0)
    core.handle(Received(1, Hello("miner", name="\x1bcRE\x9bSET\u202e")), 0.0)
    now = core.statistics(1.0)
    status._print_pool(PLACE, now)
    assert r"\u001bcRE\u009bSET\u202e" in capsys.readouterr().out
    json = PagedReport(now, [], [msgspec.json.encode(now)]).as_json()
    assert json.isascii()
    assert json.isprintable()
    assert msgspec.json.decode(json, type=PoolStatistics) == now


@pytest.mark.parametrize(
    "junk", [b"junk", b'{"name":"x"}', b"\xff\xfe", b'{"name":"\xff"}', b'{"z":' * 5000]
)
def test_an_invalid_report_is_an_error_that_says_so(junk: bytes) -> None:
    with pytest.raises(LocalError, match="cannot read the report of the pool"):
        parse_page(junk, PLACE)


def test_a_report_without_slots_shows_none(capsys: pytest.CaptureFixture[str]) -> None:
    core = Pool(PoolSettings(), random.Random(1))
    report = msgspec.json.decode(msgspec.json.encode(core.statistics(1.0)), type=dict[str, object])
    del report["slots"], report["workers"]
    status._print_pool(PLACE, parse_page(msgspec.json.encode(report), PLACE))
    assert "slots" not in capsys.readouterr().out


# Jobs.

IDLE = Pool(PoolSettings(), random.Random(1)).statistics(1.0)
RARE = {"total": 2**64, "expected": 4000.0}
"""A job with a target, and without --upto."""


def job(number=0, **fields):
    counts = dict.fromkeys(("first", "last", "leases", "returned", "audits", "watchers"), 0)
    usual = {"job": f"{number:016x}", "done": 1000, "total": 8000, "rate": 0.0, "nonce": None}
    return JobStatistics(**counts | usual | {"seconds": 250.0} | fields)


def test_the_table_has_the_state_owner_age_and_text_of_each_job():
    jobs = [
        job(1, text="hello", owner="anna@lab", mine=True, priority=5, **RARE),
        job(2, text="block 7", owner="ben@lab", why="other work has its turn"),
        job(3, text="later", owner="ben@lab", paused=True, why="the job is paused", seconds=9.9),
        job(4, text="ready", mine=True, finished=True, nonce=7),
    ]
    assert [*table_lines(jobs, 80)] == [
        "job               state      done    age  priority  owner    best nonce  text",
        "0000000000000001  running    ~25%  4 min         5  you                  hello",
        "0000000000000002  queued    12.5%  4 min         0  ben@lab              block 7",
        "0000000000000003  paused    12.5%    9 s         0  ben@lab              later",
        "0000000000000004  finished                       0  you               7  ready",
        "~ of the expected work; a job with a target may need more than 100%",
    ]
    assert [*waiting_lines(jobs)] == ["queued   0000000000000002: other work has its turn"]


@pytest.mark.parametrize(
    "text", ["x" * 200, "王小明🍕" * 50, "\x1b[2J\n\t\u202e" * 30, "e\u0301" * 99]
)
def test_jobs_with_any_text_fit_a_terminal(text, capsys, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    fields = {"text": text, "owner": text, "nonce": 2**63, "function": "argon2id", **RARE}
    jobs = [job(n, why="other work has its turn", priority=-n, **fields) for n in range(200)]
    status._print_pool(PLACE, IDLE, jobs)
    lines = capsys.readouterr().out.split("\n")
    assert max(map(cell_len, lines)) <= 80
    assert all(map(str.isprintable, lines))
    assert sum(line.endswith("…") for line in lines) == JOBS_LISTED_MAX
    waits = [line for line in lines if line.startswith("queued")]
    assert waits == ["queued   200 jobs: other work has its turn"]


def test_a_full_pool_has_a_short_table_in_which_a_batch_hides_nothing_else(capsys):
    waits = {"why": "other work has its turn"}
    jobs = [job(number, owner="batch@lab", **waits) for number in range(5000)]
    rare = [
        job(job="runs", owner="batch@lab"),
        job(job="urgent", owner="batch@lab", priority=5, **waits),
        job(job="of-ben", owner="ben@lab", **waits),
        job(job="my-answer", mine=True, finished=True),
    ]
    status._print_pool(PLACE, IDLE, jobs + rare)
    lines = capsys.readouterr().out.splitlines()
    assert len(lines) < 65
    assert "queued   5,002 jobs: other work has its turn" in lines
    assert [line.split()[0] for line in lines[-5:-1]] == ["runs", "urgent", "of-ben", "my-answer"]
    assert lines[-1] == "not listed: 4,954 of 5,004 jobs; --json lists them all"


def test_many_owners_and_reasons_do_not_hide_my_job(capsys):
    jobs = [job(number, owner=f"{number}", why=f"reason {number}") for number in range(1000)]
    status._print_pool(PLACE, IDLE, [*jobs, job(job="my-job", mine=True, why="it waits")])
    lines = capsys.readouterr().out.splitlines()
    assert len(lines) < 2 * JOBS_LISTED_MAX + 15
    assert lines[-2].startswith("my-job")


def test_a_table_with_all_jobs_has_no_note(capsys):
    status._print_pool(PLACE, IDLE, [*map(job, range(JOBS_LISTED_MAX))])
    assert "listed" not in capsys.readouterr().out


def test_a_long_id_is_shown_whole_and_does_not_widen_the_table():
    lines = [*table_lines([job(job="my own id " * 7), job(job="short")], 80)]
    assert lines[1:] == [
        "my own id " * 7,
        "       running  12.5%  4 min   8,000",
        "short  running  12.5%  4 min   8,000",
    ]


def test_status_says_how_many_miners_it_lists(capsys):
    table = Table()
    for number in range(103):
        table.miner(f"m{number}")
    jobs = [job(number, total=2**64) for number in range(100)]
    status._print_pool(PLACE, table.statistics, jobs)
    text = capsys.readouterr().out
    assert "100 of 103 miners are listed" in text
    assert "%" not in text, "it does not say which work it expects"


def test_a_job_with_a_target_is_measured_against_the_expected_work(capsys):
    latest = Progressed("job", 5000, 2**64 - 1, 10.0, 1, 7, expected=4000.0)
    status._print_job(latest)
    assert "done     5,000 hashes, 125% of the expected work\n" in capsys.readouterr().out
    assert "125% of the expected work" in _job_bar_state(latest, None).text
    assert "%" not in _job_bar_state(replace(latest, expected=0.0), None).text
    line = pool._format_status_line(
        replace(IDLE, jobs_described=(job(1, paused=True), job(2, **RARE)))
    )
    assert line.endswith("0000000000000002 25% of the expected work")


def test_each_proof_of_a_job_shortens_the_wait():
    latest = Progressed("job", 3000, 2**64 - 1, 100.0, 1, 7, count=4, found=3, expected=4000.0)
    part, text = _job_bar_state(latest, None)
    assert part == 0.75
    assert text.startswith("about 10.0 s left on average · 75% of the expected work · 3 of 4 proo")


@pytest.mark.parametrize(
    ("seconds", "age"),
    [(59.9, "59 s"), (60, "1 min"), (3599, "59 min"), (3600, "1 h"), (172_800, "2 days")],
)
def test_an_age_has_one_unit(seconds, age):
    assert format_age(seconds) == age
