"""The histories of the role `race`: what they contain, and the mistakes that only they show."""

import asyncio
import itertools
import json
from collections import Counter
from dataclasses import replace

import pytest

from nonsuch.checking import histories
from nonsuch.extras.homework.race.histories import (
    FORMS,
    LONG_FORM,
    MockText,
    Repeat,
    Send,
    Wait,
    new_texts,
    playable_events,
)
from nonsuch.extras.homework.race.role import RaceRole
from nonsuch.extras.homework.runner import CheckOrder, check
from nonsuch.work import presets
from tests.extras.homework.checks import CROWD, assert_named, python
from tests.extras.homework.test_race import EASY

HABITS = {
    **dict.fromkeys(("barrier", "reads-to-end", "one-by-one", "passes-on", "cuts-line-end")),
    "spins": "Look for an endless loop",
    "no-zero": "gets no entry",
    "remembers-one": "also after other transactions",
    "by-hash": "gets no entry",
    "joins-words": "has no entry with its exact text",
    "keeps-twenty": "Keep all entries",
    "ascii": "Your hash is not that of your nonce",
    "last-caller": "but its entry names",
}

history_of = RaceRole.histories.histories.of_seed


@pytest.mark.parametrize("seed", range(1, 6))
def test_a_history_brings_each_form_of_text_to_each_node_once(seed):
    history = history_of(seed)
    sends = [event for event in history if isinstance(event, Send)]
    receipts = Counter((send.transaction, node) for send in sends for node in send.nodes)
    transactions = {send.transaction for send in sends}
    quick = [transaction for transaction in transactions if transaction.nonce is not None]
    assert receipts.keys() >= {*itertools.product(quick, range(3))}
    assert {*receipts.values()} == {1}
    assert {transaction.form for transaction in transactions} > {*FORMS, LONG_FORM}
    assert {transaction.nonce for transaction in transactions} > {0, None}
    assert {len(send.nodes) for send in sends} == {1, 2, 3}
    assert {type(event) for event in history} == {Send, Wait, Repeat}


async def test_the_texts_are_new_have_their_nonces_and_fit_the_buffer_of_the_lab():
    texts = await new_texts(history_of(1), EASY)
    assert not {*texts.values()} & {*(await new_texts(history_of(1), EASY)).values()}
    assert 950 < max(len(text.encode()) for text in texts.values()) < 1024
    hashes = set()
    for transaction, text in texts.items():
        proofs = map(presets.race(text.strip()).prove, itertools.count())
        first = next(proof for proof in proofs if EASY.admits(proof.rank))
        hashes.add(first.digest)
        if transaction.nonce is not None:
            assert first.nonce == transaction.nonce
        elif not transaction.original:
            assert first.nonce > 1000
    assert len(hashes) + 1 == len({*texts.values()}) == len(texts)


def test_a_shorter_history_repeats_only_finished_races_and_fills_no_backlog():
    first, second, third = (Send(MockText(n), (0,), joins=True) for n in (1, 2, 3))
    kept = playable_events([first, second, third, Repeat(first.transaction)])
    assert [event.joins for event in kept] == [False, True, False]


class HistoriesAlone(RaceRole):
    histories = replace(RaceRole.histories, needs=())


def played(habit, folder):
    folder.mkdir(exist_ok=True)
    command = python("race.py", habit, "{port}")
    patience = 0.1 if habit == "spins" else 0.3  # It computes for the whole time.
    options = {"target": EASY, "only": ("histories",), "patience": patience}
    return check(CheckOrder("race", HistoriesAlone, command, folder, **options))


@CROWD
@pytest.mark.timeout(600)
async def test_mistakes_of_later_races_are_named_and_unusual_habits_pass(tmp_path, monkeypatch):
    monkeypatch.setattr(histories, "SHRINK_SECONDS", 0)
    monkeypatch.setattr(histories, "REPLAYS_MAX", 0)
    reports = await asyncio.gather(*(played(habit, tmp_path / habit) for habit in HABITS))
    expected = {habit: words and ("wrong", "histories", words) for habit, words in HABITS.items()}
    assert_named(dict(zip(HABITS, reports, strict=True)), expected)


@pytest.mark.timeout(300)
async def test_a_ledger_that_a_history_has_broken_costs_points_and_stays(tmp_path):
    report = await played("no-escapes", tmp_path)
    assert_named({"": report}, {"": ("wrong", "histories", "not one JSON array")})
    with pytest.raises(json.JSONDecodeError):
        json.loads((tmp_path / "ledger.json").read_text())
