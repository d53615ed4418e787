"""Jobs with an origin: exact answers, also beside miners whose `puzzle_version` is 1."""

from __future__ import annotations

from dataclasses import replace
from typing import Literal

import msgspec
import pytest

from nonsuch import Hex, LocalError, Puzzle
from nonsuch.networks.pool.facts import BestImproved
from nonsuch.networks.pool.messages import PUZZLE_VERSION, Hello, PuzzleForm, Status
from nonsuch.networks.pool.records import JobOpened, decode_record, encode_record
from tests.networks.pool.table import FORM, PUZZLE, THOROUGH, Seat, Table, cheats, submit

LAST = 3_000
HIGHEST = replace(PUZZLE, highest=True)
HASHES = [PUZZLE.prove(nonce).hexdigest for nonce in range(LAST + 1)]


class FormOfVersion1(msgspec.Struct, array_like=True):
    """They decode this, ignore further fields, and refuse a `nonce` that is not in `NAMES`."""

    prefix: bytes
    nonce: str
    suffix: bytes
    hash: Literal["sha256", "sha256d"]
    order: Literal["big", "little"]
    rank_bits: int
    previous: int = 0


NAMES = {
    "decimal",
    "square",
    *(f"{order}{size}" for order in ("big", "little") for size in range(1, 9)),
}


def up_to_date(table: Table, name: str) -> Seat:
    seat = table.connects()
    seat.says(Hello("miner", name=name, puzzle_version=PUZZLE_VERSION))
    return seat


@pytest.mark.parametrize(
    ("question", "answer"),
    [
        (PUZZLE.begins("be"), next(n for n, each in enumerate(HASHES) if each.startswith("be"))),
        (PUZZLE.least(int(max(HASHES), 16)), HASHES.index(max(HASHES))),
        (PUZZLE.equals(HASHES[1_234]), 1_234),
        (PUZZLE.equals(HASHES[LAST]), LAST),
        (PUZZLE.equals(f"{int(HASHES[1_234], 16) - 1:064x}"), None),
        ((replace(PUZZLE, origin=2**255), None), HASHES.index(min(h for h in HASHES if h > "8"))),
        ((HIGHEST, None), HASHES.index(max(HASHES))),
    ],
    ids=["begins", "least", "equals", "equals the last", "one below a hash", "lowest", "highest"],
)
def test_the_answer_is_exact_and_audits_accuse_no_honest_miner(question, answer) -> None:
    table = Table(THOROUGH)
    client, miners = table.client(), [up_to_date(table, name) for name in "ab"]
    client.says(submit(LAST, puzzle=question[0], target=question[1]))
    table.finish(*miners)
    assert (client.answers, cheats(table)) == ([answer], [])


@pytest.mark.parametrize("puzzle", [PUZZLE.begins("beef")[0], replace(PUZZLE, nonce=Hex(4))])
def test_a_simple_miner_gets_only_the_jobs_that_it_understands(puzzle) -> None:
    table = Table(THOROUGH)
    client, earlier = table.client(), table.miner("earlier")
    client.says(submit(LAST, puzzle=puzzle, job="new"))
    assert not earlier.leases
    assert [(each.miners, each.unable) for each in client.of(Status)] == [(1, 1)]

    client.says(submit(LAST, job="old"))
    table.finish(earlier, up_to_date(table, "today"))
    assert len(client.answers) == 2
    assert {getattr(each, "job", "old") for each in earlier.heard} == {"old"}
    assert earlier.closed is None


def test_simple_miners_refuse_an_origin_and_understand_a_puzzle_without_one() -> None:
    def name_read(puzzle: Puzzle) -> str:
        sent = msgspec.msgpack.encode(PuzzleForm.of(puzzle))
        return msgspec.msgpack.decode(sent, type=FormOfVersion1).nonce

    assert name_read(PUZZLE) in NAMES
    assert name_read(PUZZLE.begins("1")[0]) not in NAMES
    assert name_read(HIGHEST) not in NAMES


@pytest.mark.parametrize("wrong", [{"nonce": "decimal+origin"}, {"origin": b"\1"}])
def test_a_form_that_a_simple_miner_would_misread_is_refused(wrong) -> None:
    with pytest.raises(LocalError, match=r"must end in \+origin"):
        msgspec.structs.replace(FORM, **wrong).puzzle()


def test_a_job_for_the_highest_hash_waits_for_a_miner_that_knows_it() -> None:
    table = Table()
    client, earlier = table.client(), table.connects()
    earlier.says(Hello("miner", name="earlier", puzzle_version=5))
    client.says(submit(LAST, puzzle=HIGHEST))
    assert not earlier.leases
    assert "version does not know" in client.of(Status)[-1].why
    assert table.pool.statistics(table.now).jobs_described[0].wanted == "the highest hash"


def test_the_farthest_hash_is_not_shown_as_the_best() -> None:
    (puzzle, target), table = PUZZLE.least(2**256 - 2**200), Table()
    client = table.client()
    client.says(submit(LAST, puzzle=puzzle, target=target))
    table.finish(up_to_date(table, "miner"))
    assert client.answers == [None]
    assert not [fact for fact in table.facts if isinstance(fact, BestImproved)]


def test_the_journal_keeps_the_origin() -> None:
    puzzle, _ = PUZZLE.equals(HASHES[7])
    opened = JobOpened("job", PuzzleForm.of(puzzle), 0, LAST, bytes(32))
    table = Table(records=[decode_record(encode_record(opened))])
    table.finish(up_to_date(table, "miner"))
    assert table.pool.client_jobs.finished.kept["job"].nonce == 7
