"""The StatusUpdates of a checked miner: when they come, and what they count."""

from __future__ import annotations

import asyncio
import itertools
from time import monotonic
from typing import NamedTuple

from nonsuch.checking import Advice, CannotTell, Trial, Wrong
from nonsuch.checking.trial import COMPUTING_SECONDS
from nonsuch.extras.homework.pool.connection import SILENCE_SECONDS, TEXT, GobLink
from nonsuch.networks.pool.liteminer.gob import GobMessage, MessageType

ENDLESS = range(2**40, 2**40 + 2**50)
"""No miner finishes this interval, and no true count is as high as its first nonce."""

REST_SECONDS, STALE_SECONDS = 2.5, 1.4
"""Time without work, in which a timer of one second fires twice; and its first part, in which the
threads of finished searches may each send a last heartbeat."""

BEATS_MIN, BEATS_MAX = 3, 90
BEATS_SECOND_MAX = 5

EQUAL_COUNTS_MAX = 8
"""A miner may update its count only after a batch that takes some seconds."""

LATE_SECONDS = 1.9
"""A miner that reads its clock only after each batch needs up to two seconds for a heartbeat."""

PROMPT_SECONDS = 0.4
"""A miner that sends an overdue heartbeat within this time has no such batches."""

EXCESS_MAX = 4
"""A miner that counts more hashes for each nonce of its interval has left the interval."""


class Beat(NamedTuple):
    """A StatusUpdate that came `at` this real time. It `is_late` by the miner's own clock."""

    processed: int
    at: float
    is_late: bool


async def next_result(
    trial: Trial, pool: GobLink, size: int, missing: str, *, needs_beats: bool = False
) -> tuple[GobMessage, list[int]]:
    """The ProofOfWork for `size` nonces, and the counts of the heartbeats before it.

    If the step `needs_beats`, a silent miner has only the task's three seconds.
    """

    def sent() -> GobMessage | None:
        return pool.next(MessageType.PROOF_OF_WORK, MessageType.STATUS_UPDATE)

    counts: list[int] = []
    end = trial.program.clock + COMPUTING_SECONDS * trial.patience
    while trial.program.clock < end:
        message = await trial.wait(sent, SILENCE_SECONDS) if needs_beats else None
        if needs_beats and not message and trial.program.is_alive:
            text = f"{missing} It sends no StatusUpdate for {SILENCE_SECONDS:g} s either."
            raise Wrong(text, came="nothing")
        silent = f"{missing} It sends no {'further ' * bool(counts)}StatusUpdate either."
        message = message or await trial.expect(sent, silent, searches=True, hashes=0)
        if message.type == MessageType.PROOF_OF_WORK:
            return message, counts
        counts.append(message.processed)
    raise _explain_missing_result(counts, size, missing)


def _explain_missing_result(counts: list[int], size: int, missing: str) -> Wrong | CannotTell:
    later = counts[len(counts) // 2 :]
    if len(later) >= BEATS_MIN and len(set(later)) == 1:
        return Wrong(f"{missing} Its NumProcessed stays at {later[0]}. Look for an endless loop.")
    # A difference, since some miners count from Lower, or from their first request.
    if (hashed := later[-1] - later[0]) > EXCESS_MAX * size:
        return Wrong(
            f"Your miner counts more than {hashed:,} hashes for an interval of {size:,} nonces, and"
            " does not answer. Begin at Lower, and stop before Upper."
        )
    return CannotTell(f"{missing} It still sends heartbeats, so it may only be slow.")


async def check_rest(trial: Trial, pool: GobLink, seconds: float = REST_SECONDS) -> None:
    """Watch a miner without work. One heartbeat may come at any time."""

    def count() -> int:
        sent = (item for item in pool.link.messages if isinstance(item, GobMessage))
        return sum(message.type == MessageType.STATUS_UPDATE for message in sent)

    await trial.wait(lambda: None, STALE_SECONDS)
    allowed = max(count(), 1)
    if await trial.wait(lambda: count() > allowed, seconds - STALE_SECONDS):
        raise Wrong("Your miner sends StatusUpdates without work. Send them only while it mines.")
    if pool.link.is_closed or not trial.program.is_alive:
        raise Wrong(
            "Your miner disconnects while it has no work. It must wait for the next request."
        )


def check_beats(beats: list[Beat]) -> None:
    """Judge the pauses and the counts of one search."""
    seconds = min(later.at - earlier.at for earlier, later in itertools.pairwise(beats))
    if seconds > LATE_SECONDS and all(beat.is_late for beat in beats[1:]):
        raise _rare_beats_error(seconds)
    counts = [beat.processed for beat in beats]
    rule = "Send the number of nonces of this interval that your miner has hashed so far."
    if len(set(counts)) == 1:
        raise Wrong(f"NumProcessed is {counts[0]} in {len(counts)} StatusUpdates in a row. {rule}")
    # Published miners of the course send their nonce, or the count since the last heartbeat.
    if counts != sorted(counts) or counts[-1] >= ENDLESS.start:
        raise Advice(f"Your values of NumProcessed are {', '.join(map(str, counts))}. {rule}")


async def beats_of_search(
    trial: Trial, pool: GobLink, seconds: float = 1, earlier: int = 0
) -> list[Beat]:
    """Give a miner an endless interval. Raises `Wrong` if it is silent, or sends too often.

    The beats span at least `seconds`. Each `earlier` search may still send a last one.
    """
    began, clock = monotonic(), trial.program.clock
    pool.link.messages.clear()
    pool.send_one(MessageType.MINE_REQUEST, TEXT, lower=ENDLESS.start, upper=ENDLESS.stop)
    beats: list[Beat] = []
    while not _has_enough_beats(beats, seconds):
        beats.append(await _wait_for_beat(trial, pool, len(beats)))
        # The real time counts here, since the miner's timers also run on a busy machine.
        if len(beats) > earlier + BEATS_MIN + BEATS_SECOND_MAX * (monotonic() - began):
            raise Wrong(
                f"Your miner sends more than {BEATS_SECOND_MAX} StatusUpdates in a second. Note"
                " the time of each, and send the next one when a second has passed."
            )
    # On a busy machine, a batch takes more heartbeats. So wait as long by the miner's own clock.
    end = clock + beats[-1].at - beats[0].at
    while len({beat.processed for beat in beats}) == 1 and trial.program.clock < end:
        if len(beats) >= BEATS_MAX:
            raise CannotTell("This machine is too busy to see whether NumProcessed changes.")
        beats.append(await _wait_for_beat(trial, pool, len(beats)))
    pause = (beats[-1].at - beats[0].at) / (len(beats) - 1)
    is_unclear = pause > LATE_SECONDS and not all(beat.is_late for beat in beats[1:])
    if is_unclear and await _is_timer_slow(trial, pool, pause):
        raise _rare_beats_error(pause)
    return beats


def _rare_beats_error(seconds: float) -> Wrong:
    return Wrong(
        f"Your miner sends a StatusUpdate only every {seconds:.0f} s. The task asks for one"
        " every second."
    )


def _has_enough_beats(beats: list[Beat], seconds: float) -> bool:
    has_counted = len({beat.processed for beat in beats}) > 1
    needed = BEATS_MIN if has_counted else EQUAL_COUNTS_MAX
    return len(beats) >= needed and beats[-1].at - beats[0].at >= seconds


async def _is_timer_slow(trial: Trial, pool: GobLink, seconds: float) -> bool:
    """Whether the miner's timer makes its pauses of `seconds`, and not a busy machine.

    The miner is stopped for one pause. If it then sends at once, it reads its clock often.
    """
    with trial.program.frozen():
        await asyncio.sleep(seconds)
        pool.link.messages.clear()
    resumed = monotonic()
    first = await _wait_for_beat(trial, pool, BEATS_MIN)
    if first.at - resumed > PROMPT_SECONDS:
        return False
    second = await _wait_for_beat(trial, pool, BEATS_MIN)
    return second.at - resumed > LATE_SECONDS


async def _wait_for_beat(trial: Trial, pool: GobLink, earlier: int) -> Beat:
    def sent() -> GobMessage | None:
        return pool.next(MessageType.STATUS_UPDATE, MessageType.PROOF_OF_WORK)

    punctual = await trial.wait(sent, SILENCE_SECONDS / 2)
    beat = punctual or await trial.wait(sent, SILENCE_SECONDS / 2)
    if beat is None and trial.program.is_alive:
        which = {0: "no", 1: "only one"}.get(earlier, "no further")
        raise Wrong(
            f"Your miner sends {which} StatusUpdate in {SILENCE_SECONDS:g} s of mining, so"
            " a pool disconnects it. The task asks for one every second.",
            came=None if earlier else "nothing",
        )
    if beat is None or beat.type == MessageType.PROOF_OF_WORK:
        raise Wrong(
            "Your miner does not keep mining an interval of 2**50 nonces. Hash one nonce"
            " after the other, and keep only the best."
        )
    return Beat(beat.processed, monotonic(), is_late=not punctual)
