"""Jobs with alphabets, other digits and `ends`, also beside miners with a low `puzzle_version`."""

from __future__ import annotations

import hashlib
from dataclasses import dataclass, replace
from itertools import product
from string import ascii_lowercase

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec import structs

from nonsuch import LocalError, Puzzle
from nonsuch.networks.pool import facts
from nonsuch.networks.pool.messages import (
    Ended,
    Hello,
    Lease,
    PuzzleForm,
    Status,
    Watch,
    version_for,
)
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.records import JobClosed, JobOpened
from nonsuch.networks.pool.relay import Relay
from nonsuch.networks.pool.scenarios.hash_functions import SimpleMiner
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.work.nonce import Alphabet, Decimal, Hex, Mask, Raw, SquareDifference
from nonsuch.work.presets import liteminer
from nonsuch.work.templates import form_of
from tests.networks.pool.table import (
    FORM,
    PUZZLE,
    THOROUGH,
    TRUSTING,
    Table,
    cheats,
    lies_as,
    submit,
)
from tests.networks.pool.test_functions import SLOW, add_miner, finish, stored, world_with
from tests.networks.pool.test_origin import NAMES, FormOfVersion1, up_to_date

COUNT = 1092
WRITTEN = {
    **{form: [format(n, form) for n in range(COUNT)] for form in ("03d", "x", "X", "08X")},
    "[zb7]{1,6}": ["".join(each) for n in range(1, 7) for each in product("zb7", repeat=n)],
    "[a-z][-][0-6][u-z]": [*map("".join, product(ascii_lowercase, "-", "0123456", "uvwxyz"))],
    r"[\x00-\xff]{2}": [n.to_bytes(2).decode("latin-1") for n in range(COUNT)],
}
LETTERS = Puzzle.from_template("<{nonce:[zb7]{1,6}}>")


def hashes(form: str) -> list[str]:
    return [hashlib.sha256(f"<{each}>".encode("latin-1")).hexdigest() for each in WRITTEN[form]]


def last_fact(table: Table, kind: type):
    return [fact for fact in table.facts if isinstance(fact, kind)][-1]


# Answers.


@pytest.mark.parametrize("form", WRITTEN)
@pytest.mark.parametrize("digits", [0, 3, 64], ids=["lowest", "ends", "whole hash"])
def test_the_answer_is_exact_and_is_shown_as_it_stands_in_the_text(form, digits) -> None:
    template, table, every = f"<{{nonce:{form}}}>", Table(THOROUGH), hashes(form)
    puzzle, target, answer = Puzzle.from_template(template), None, every.index(min(every))
    if digits:
        puzzle, target = puzzle.ends(end := every[900][-digits:])
        answer = next(n for n, each in enumerate(every) if each.endswith(end))
    client, miners = table.client(), [up_to_date(table, name) for name in "ab"]
    client.says(submit(COUNT - 1, puzzle=puzzle, target=target))
    miners[0].works()
    [running] = table.statistics.jobs_described
    assert running.characters == WRITTEN[form][running.nonce]
    table.finish(*miners)
    assert (client.answers, cheats(table)) == ([answer], [])
    done = last_fact(table, facts.JobFinished)
    assert client.of(Status)[-1].characters == done.characters == WRITTEN[form][answer]
    assert (done.hash, last_fact(table, facts.JobAccepted).message) == (every[answer], template)


def test_a_slow_function_has_alphabets_and_ends_too() -> None:
    puzzle, target = replace(LETTERS, hash=SLOW.hash).ends("a7")
    table = Table(THOROUGH)
    client = table.client()
    client.says(submit(COUNT - 1, puzzle=puzzle, target=target))
    finish(table, up_to_date(table, "a"), up_to_date(table, "b"))
    assert client.answers == [next(n for n in range(COUNT) if puzzle.digest(n)[-1] == 0xA7)]


def test_zeros_at_the_end_need_no_origin_and_still_have_a_rank() -> None:
    (puzzle, target), table = LETTERS.ends("000000"), Table()
    table.client().says(submit(COUNT - 1, puzzle=puzzle, target=target))
    up_to_date(table, "a").works()
    best = last_fact(table, facts.BestImproved)
    assert (best.rank, best.characters) == (best.hash[::-1], WRITTEN["[zb7]{1,6}"][best.nonce])


@pytest.mark.parametrize("kind", ["sleeps", "skips", "invents", "withholds"])
def test_a_liar_is_caught(kind) -> None:
    table, every = Table(THOROUGH), [each[::-1] for each in hashes("[zb7]{1,6}")]
    client, liar, honest = table.client(), up_to_date(table, "liar"), up_to_date(table, "honest")
    liar.lies = lies_as(kind)
    client.says(submit(COUNT - 1, puzzle=replace(LETTERS, backwards=True)))
    table.finish(liar, honest)
    assert (client.answers, cheats(table)) == ([every.index(min(every))], ["liar"])


# The journal.


def test_the_job_and_then_its_answer_survive_a_restart() -> None:
    puzzle, target = LETTERS.ends(hashes("[zb7]{1,6}")[900][-9:])
    first = Table(structs.replace(TRUSTING, shard_nonces=500))
    first.client().says(submit(COUNT - 1, puzzle=puzzle, target=target))
    up_to_date(first, "miner").works()
    second = Table(records=stored(first))
    miner = up_to_date(second, "miner")
    assert miner.lease.start == 500
    second.finish(miner)
    client = Table(records=stored(second)).client()
    client.says(Watch("job"))
    assert (client.answers, client.of(Status)[0].characters) == ([900], WRITTEN["[zb7]{1,6}"][900])


def test_jobs_of_a_later_release_stay_in_the_journal_and_keep_their_answers() -> None:
    opened = JobOpened("done", structs.replace(FORM, nonce="roman"), 0, 9, None)
    table = Table(records=[JobClosed(opened, 7, 10, 1.0), structs.replace(opened, job="open")])
    client = table.client()
    client.says(Watch("done"))
    assert (client.answers, list(table.pool.client_jobs.aside)) == ([7], ["open"])


# Lower values of `puzzle_version`.

widths = st.sampled_from([1, 2, 8, 64])
characters = st.lists(
    st.integers(0, 255) | st.sampled_from(rb"[\]^-,./{}d"), min_size=2, unique=True
)
in_templates = (
    st.builds(Decimal, widths)
    | st.builds(Hex, st.none() | widths, st.booleans())
    | st.builds(Alphabet, characters.map(bytes), widths, st.sampled_from([None, 64]))
)


@given(in_templates)
def test_the_template_that_people_see_gives_the_same_nonces(encoding) -> None:
    assert Puzzle.from_template(f"{{nonce{form_of(encoding)}}}").nonce == encoding


def names_known(version: int) -> set[str]:
    """The values of `nonce` that miners with this `puzzle_version` accept."""
    if version == 1:
        return NAMES
    names = NAMES | {f"hex{width}" for width in range(1, 65)}
    functions = ("", "+hash") if version == 3 else ("",)
    return {"".join(parts) for parts in product(names, functions, ("", "+origin"))}


@pytest.mark.parametrize("version", [1, 2, 3])
def test_a_miner_refuses_exactly_the_puzzles_above_its_version(version) -> None:
    first = Decimal(), Raw(4, "big"), SquareDifference(5)
    fourth = Decimal(2), Hex(), Hex(upper=True), Hex(8, upper=True), Alphabet("01", 1, 64)
    needs = {**dict.fromkeys(first, 1), Hex(1): 2, **dict.fromkeys(fourth, 4), Mask(["ab", "0"]): 5}
    for nonce, name, origin, backwards in product(needs, ("sha256", "md5"), (0, 1), (False, True)):
        puzzle = Puzzle(nonce=nonce, hash=name, origin=origin, backwards=backwards)
        needed = max(needs[nonce], 2 * origin, 3 * (name == "md5"), 4 * backwards)
        sent = msgspec.msgpack.encode(PuzzleForm.of(puzzle))
        read = msgspec.msgpack.decode(sent, type=FormOfVersion1)
        assert (read.nonce in names_known(version)) == (needed <= version), puzzle
        assert version_for(puzzle) == needed
        assert msgspec.msgpack.decode(sent, type=PuzzleForm).puzzle() == puzzle


def test_a_pool_refuses_a_mask_whose_characters_are_too_long() -> None:
    with pytest.raises(LocalError, match="a mask of at most 256 characters, and this one has 320"):
        PuzzleForm.of(Puzzle(nonce=Mask(["abc", "012"] * 32)))


@pytest.mark.parametrize(
    ("change", "version"),
    [({"nonce": Decimal(6)}, 3), ({"backwards": True}, 3), ({"nonce": Mask(["ab", "012"] * 4)}, 4)],
)
def test_a_job_that_no_miner_knows_says_why_it_waits(change, version) -> None:
    table = Table(THOROUGH)
    client, blind, earlier = table.client(), table.miner(wire="liteminer"), table.connects()
    client.says(submit(COUNT, puzzle=replace(liteminer(b"text"), **change)))
    assert "LiteMiner" in client.of(Status)[-1].why
    earlier.says(Hello("miner", puzzle_version=version))
    client.says(Watch("job"))
    assert "version does not know" in client.of(Status)[-1].why
    table.finish(up_to_date(table, "today"))
    assert (len(client.answers), blind.of(Lease), earlier.of(Lease)) == (1, [], [])


def test_a_relay_of_simple_miners_declines_the_job_until_a_new_miner_comes() -> None:
    world = world_with(submit(20_000, puzzle=replace(PUZZLE, nonce=Hex())))
    relay = Relay(PoolSettings(), Hello("miner", name="relay"), world.new_rng())
    world.add("relay", lambda: relay, listens=True, dials="pool", hash_rate=1000)
    earlier = SimpleMiner(Miner(Hello("miner"), world.new_rng()))
    world.add("earlier", lambda: earlier, dials="relay", hash_rate=1000)
    world.run(3)
    assert "version does not know" in world.core("job").status.why
    add_miner(world, "today", dials="relay")
    assert world.run_until(lambda: world.core("job").answer is not None, 60)


# Refusals.


@pytest.mark.parametrize(
    ("nonce", "listed", "reason"),
    [
        ("alphabet4-4", b"", "at least two characters"),
        ("mask", b"", "1 to 64 positions"),
        ("mask", b"[ab]{99}", "1 to 64 positions"),
        ("mask", b"[ab][", "fixed length"),
        ("mask", b"[a-][b-]" * 32, "at most 256 characters"),
        ("alphabet4-4", b"aba", "more than once"),
        ("alphabet4-3", b"ab", "smaller length first"),
        ("alphabet1-65", b"ab", "1 to 64 characters"),
        ("alphabet1-2", b"ab", "not a range within [0, 5]"),
        ("alphabet1-" + "9" * 99, b"ab", "unknown nonce encoding"),
        ("decimal", b"ab", "only an alphabet or a mask has characters"),
        ("decimal65", b"", "unknown nonce encoding"),
        ("HEX0", b"", "unknown nonce encoding"),
        ("hex+backwards+backwards", b"", "unknown nonce encoding"),
        ("hex+origin+backwards", b"", "unknown nonce encoding"),
    ],
)
def test_an_invalid_form_is_refused(nonce, listed, reason) -> None:
    client, form = Table().client(), structs.replace(FORM, nonce=nonce, characters=listed)
    client.says(structs.replace(submit(9), puzzle=form))
    assert reason in client.of(Ended)[0].reason


@dataclass
class Unhashable:
    count: int = 100

    def encode(self, nonce: int) -> bytes:
        return b"I" * nonce


class OtherSquare(SquareDifference):
    encode = Unhashable.encode


class OtherAlphabet(Alphabet):
    encode = Unhashable.encode


@pytest.mark.parametrize("own", [Unhashable(), OtherSquare(5), OtherAlphabet("ab", 4)])
def test_a_class_of_ones_own_is_not_sent(own) -> None:
    with pytest.raises(LocalError, match=f"{type(own).__name__}, because it never gets code"):
        PuzzleForm.of(Puzzle(nonce=own))
