"""The StatusUpdates of a checked miner: when they come, and what they count."""

from __future__ import annotations

import itertools
from typing import NamedTuple

from nonsuch.checking import Advice, CannotTell, Trial, Wrong
from nonsuch.networks.pool.check.talk import SILENCE_SECONDS, TEXT, Talk
from nonsuch.networks.pool.liteminer.gob import Kind, Message
from nonsuch.system.clock import monotonic

ENDLESS = range(2**40, 2**40 + 2**50)
"""No miner finishes this interval, and no true count is as high as its first nonce."""

REST_SECONDS = 2.5
"""Time without work, in which a timer of one second fires twice."""

BEATS_MIN, BEATS_MAX = 3, 90
BEATS_SECOND_MAX = 5

EQUAL_COUNTS_MAX = 8
"""A miner may update its count only after a batch that takes some seconds."""

LATE_SECONDS = 1.9
"""A miner that reads its clock only after each batch needs up to two seconds for a heartbeat."""


class Beat(NamedTuple):
    """A StatusUpdate that came `at` this real time. It `is_late` by the miner's own clock."""

    processed: int
    at: float
    is_late: bool


async def check_rest(trial: Trial, pool: Talk) -> None:
    """Watch a miner that has just answered. One last heartbeat of another thread is allowed."""

    def count() -> int:
        sent = (each for each in pool.link.messages if isinstance(each, Message))
        return sum(each.type == Kind.STATUS_UPDATE for each in sent)

    if await trial.wait(lambda: count() > 1, REST_SECONDS):
        raise Wrong("Your miner sends StatusUpdates without work. Send them only while it mines.")
    if pool.link.is_closed:
        raise Wrong(
            "Your miner disconnects while it has no work. It must wait for the next request."
        )
    pool.link.messages.clear()


def check_beats(beats: list[Beat]) -> None:
    """Judge the pauses and the counts of one search."""
    seconds = min(later.at - earlier.at for earlier, later in itertools.pairwise(beats))
    if seconds > LATE_SECONDS and all(each.is_late for each in beats[1:]):
        raise Wrong(
            f"Your miner sends a StatusUpdate only every {seconds:.0f} s. The task asks for one"
            " every second."
        )
    counts = [each.processed for each in beats]
    rule = "Send the number of nonces of this interval that your miner has hashed so far."
    if len(set(counts)) == 1:
        raise Wrong(f"NumProcessed is {counts[0]} in {len(counts)} StatusUpdates in a row. {rule}")
    # Published miners of the course send their nonce, or the count since the last heartbeat.
    if counts != sorted(counts) or counts[-1] >= ENDLESS.start:
        raise Advice(f"Your values of NumProcessed are {', '.join(map(str, counts))}. {rule}")


async def beats_of_search(trial: Trial, pool: Talk) -> list[Beat]:
    """Give a miner an endless interval. Raises `Wrong` if it is silent, or sends too often."""
    began, clock = monotonic(), trial.program.clock
    pool.say(Kind.MINE_REQUEST, TEXT, lower=ENDLESS.start, upper=ENDLESS.stop)
    beats: list[Beat] = []
    while not _are_enough(beats):
        beats.append(await _next_beat(trial, pool, len(beats)))
        # The real time counts here, since the miner's timers also run on a busy machine.
        if len(beats) > BEATS_MIN + BEATS_SECOND_MAX * (monotonic() - began):
            raise Wrong(
                f"Your miner sends more than {BEATS_SECOND_MAX} StatusUpdates in a second. Note"
                " the time of each, and send the next one when a second has passed."
            )
    # On a busy machine, a batch takes more heartbeats. So wait as long by the miner's own clock.
    end = clock + beats[-1].at - beats[0].at
    while len({each.processed for each in beats}) == 1 and trial.program.clock < end:
        if len(beats) == BEATS_MAX:
            raise CannotTell("This machine is too busy to see whether NumProcessed changes.")
        beats.append(await _next_beat(trial, pool, len(beats)))
    return beats


def _are_enough(beats: list[Beat]) -> bool:
    has_counted = len({each.processed for each in beats}) > 1
    needed = BEATS_MIN if has_counted else EQUAL_COUNTS_MAX
    return len(beats) >= needed and beats[-1].at - beats[0].at >= 1


async def _next_beat(trial: Trial, pool: Talk, earlier: int) -> Beat:
    def sent() -> Message | None:
        return pool.next(Kind.STATUS_UPDATE, Kind.PROOF_OF_WORK)

    punctual = await trial.wait(sent, SILENCE_SECONDS / 2)
    beat = punctual or await trial.wait(sent, SILENCE_SECONDS / 2)
    if beat is None and trial.program.is_alive:
        which = {0: "no", 1: "only one"}.get(earlier, "no further")
        raise Wrong(
            f"Your miner sends {which} StatusUpdate in {SILENCE_SECONDS:g} s of mining, so"
            " a pool disconnects it. The task asks for one every second.",
            came=None if earlier else "nothing",
        )
    if beat is None or beat.type == Kind.PROOF_OF_WORK:
        raise Wrong(
            "Your miner does not keep mining an interval of 2**50 nonces. Hash one nonce"
            " after the other, and keep only the best."
        )
    return Beat(beat.processed, monotonic(), is_late=not punctual)
