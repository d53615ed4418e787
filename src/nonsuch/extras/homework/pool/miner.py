"""The role `miner`: the checker plays its pool."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from time import monotonic

from nonsuch.checking import Advice, CannotTell, Role, Trial, Wrong, history_step, step
from nonsuch.extras.homework.pool import heartbeats, miner_histories
from nonsuch.extras.homework.pool.connection import TEXT, WINNER, GobLink, hash_of, hashes, launch
from nonsuch.extras.homework.pool.miner_histories import DRAWS, LONG_TEXT, Event, Request
from nonsuch.networks.pool.liteminer.gob import GobMessage, MessageType
from nonsuch.networks.pool.miner_mistakes import mistake_in_claim
from nonsuch.work.presets import liteminer

INTERVALS = (
    (TEXT, range(7000, 9000)),
    ("crème brûlée", range(5000, 7000)),
    (" Fig, 100% ripe " * 20, range(2**40, 2**40 + 2000)),
    (TEXT, range(7000, 9000)),
)
"""The first one has the lowest hash of all, which shows if a miner remembers it. It comes again,
since a search finds the same nonce again and a guess does not."""

HIGH = "cherry", 3
"""A text and a nonce whose hash is above 2**63."""

COUNT = 53
"""A prime, so a miner that divides such an interval among threads has a remainder."""

EDGES = (
    (TEXT, range(WINNER, WINNER + COUNT), "skips the nonce Lower"),
    (TEXT, range(WINNER - 1, WINNER - 1 + COUNT), "skips the nonce Lower + 1"),
    (TEXT, range(WINNER + 1 - COUNT, WINNER + 1), "skips the nonce Upper - 1"),
    (TEXT, range(WINNER + 1, WINNER + 1 + COUNT), "does not begin at Lower"),
    (TEXT, range(WINNER - 1 - COUNT, WINNER - 1), "does not end at Upper - 1"),
    (TEXT, range(WINNER, WINNER + 1), "fails if the interval has only one nonce"),
    (HIGH[0], range(HIGH[1], HIGH[1] + 1), "fails if the lowest hash is above 2**63"),
    (TEXT, range(3), "skips the nonce 0"),
    (TEXT, range(128, 129), "fails at 128, the first number that has two bytes in a message"),
    ("", range(1, 1 + COUNT), "fails if Data is empty"),
    # With the highest Upper, a miner that also hashes Upper would never end.
    (TEXT, range(2**64 - 2 - COUNT, 2**64 - 2), "fails if the nonces need all 64 bits"),
)
"""Requests, and what a miner does that has passed the earlier ones and fails this one."""

LONG = "melon", range(125_000), 63746
"""A text, more nonces than a usual batch has, and their winner."""

FIRST_SIZE, GROWTH_MAX, SIZES_MAX = 5_000, 30, 5
"""The first of growing intervals, the largest factor from one to the next, and their number."""

LONG_SECONDS, AIMED_SECONDS = 1.1, 1.5
"""A search of the first length has a heartbeat. Growing intervals aim at the second."""

REPEAT_SECONDS = 0.25
"""Time for a second answer. TCP may delay a short message by 0.2 s."""

NO_ANSWER = "Your miner does not answer a MineRequest with a ProofOfWork."
SECOND_ANSWER = (
    "Your miner sends more than one ProofOfWork for a MineRequest. Send only one, after the whole"
    " search."
)
OTHER_DATA = "The Data of your ProofOfWork is not that of the MineRequest. Send it back."


class MinerRole(Role):
    """A miner of LiteMiner."""

    arguments = ("-c", "{address}")
    together = 7
    limits_computing = True

    def __init__(self) -> None:
        self._results: list[GobMessage] = []
        self._repeats = False

    @step("The miner connects and sends MinerHello")
    async def hello(self, trial: Trial) -> None:
        """The pool knows a miner by its first message."""
        await _start_miner(trial)

    @step("Each MineRequest gets one ProofOfWork with its text", hello, weight=2)
    async def answers(self, trial: Trial) -> None:
        """Several requests on one connection. A false result counts, but an invented one not."""
        pool = await _start_miner(trial)
        replies = [await _get_all_results(trial, pool, *INTERVALS[0])]
        later = "Your miner answers the first MineRequest, but not each later one."
        replies += [await _get_all_results(trial, pool, *case, later) for case in INTERVALS[1:]]
        self._results = [results[-1] for results in replies]
        self._repeats = any(len(results) > 1 for results in replies)
        if self._repeats:
            # An answer that comes after the next request would mislead the later steps.
            texts = [{result.data for result in results} for results in replies]
            is_in_step = texts == [{text} for text, _ in INTERVALS]
            raise Wrong(
                SECOND_ANSWER,
                came="\n".join(map(str, max(replies, key=len)[:2])),
                goes_on=is_in_step and _are_real_hashes(self._results),
            )
        if not _are_real_hashes(self._results):
            raise Wrong(
                "The Nonce and Hash of your ProofOfWork are not the result of a search. Hash each"
                " nonce of the interval, and send the one with the lowest hash."
            )
        for (text, nonces), result in zip(INTERVALS, self._results, strict=True):
            if result.data != text:
                sent = str(Request(text, nonces).message)
                raise Wrong(OTHER_DATA, sent=sent, came=str(result), goes_on=True)

    @step("The nonce has the lowest hash of the interval", answers, weight=3)
    async def lowest(self, _: Trial) -> None:
        """Judge the results of `answers`. `edges` judges the first and last nonce."""
        for (text, nonces), result in zip(INTERVALS, self._results, strict=True):
            request, inner = Request(text, nonces), hashes(text, nonces[1:-1])
            fault = request.fault(result, _best_nonce(text, nonces[1:-1]))
            if result.hash == hash_of(text, result.nonce) >= max(inner.values()):
                fault = (
                    "Your nonce has the highest hash of the interval. The task asks for the lowest."
                )
            if fault:
                raise Wrong(fault, sent=str(request.message), came=str(result))

    @step("Every nonce from Lower to Upper - 1 counts", lowest, weight=2)
    async def edges(self, trial: Trial) -> None:
        """The same winner at each edge and just outside, and then the edges of the numbers."""
        pool = await _start_miner(trial)
        for text, nonces, mistake in EDGES:
            result = await self._last_result(trial, pool, text, nonces)
            best = _best_nonce(text, nonces)
            with_upper = _best_nonce(text, range(nonces[0], nonces.stop + 1))
            if result.nonce not in (best, with_upper):
                raise Wrong(f"Your miner {mistake}. Here {best} has the lowest hash.")
            if result.hash != (right := hash_of(text, result.nonce)):
                raise Wrong(f"Here your nonce is right, but its Hash must be {right}.")
        before_winner = await self._last_result(trial, pool, TEXT, range(WINNER - COUNT, WINNER))
        text, nonces, best = LONG
        with contextlib.suppress(CannotTell):  # A slow miner keeps its points.
            if (await self._last_result(trial, pool, text, nonces)).nonce != best:
                raise Wrong(f"Your miner fails in a long search. Here {best} has the lowest hash.")
        if before_winner.nonce == WINNER:
            raise Advice("Your miner also hashes Upper, which belongs to the next interval.")

    @step("While it mines, it sends a StatusUpdate every second", answers, weight=2)
    async def heartbeat(self, trial: Trial) -> None:
        """A short search, a rest, and a search that no miner finishes."""
        pool = await _start_miner(trial)
        await self._last_result(trial, pool, *INTERVALS[0])
        await heartbeats.check_rest(trial, pool)
        heartbeats.check_beats(await heartbeats.beats_of_search(trial, pool))

    @history_step(
        "All rules hold in random series of requests", hello, draw=DRAWS, count=len(DRAWS), weight=2
    )
    async def histories(self, trial: Trial, events: Sequence[Event]) -> None:
        """Other texts, numbers and sizes, after other requests, rests and long searches."""
        player = HistoryPlayer(trial, await _start_miner(trial))
        for event in events:
            await player.play(event)
        if events and not isinstance(events[-1], miner_histories.Endless):
            await trial.pause(REPEAT_SECONDS)
            player.check_no_result()

    @step("Without a pool, it does not busy-wait", hello, advice=True)
    async def pool_gone(self, trial: Trial) -> None:
        """The miner may end, wait, or connect again."""
        (await _start_miner(trial)).link.hang_up()
        if not await trial.calms(4):
            raise Wrong(
                "Your miner keeps a processor busy after the pool has closed the connection."
                " A loop probably runs without waiting, or keeps reading the closed socket."
            )

    async def _last_result(
        self, trial: Trial, pool: GobLink, text: str, nonces: range
    ) -> GobMessage:
        """The result of a request; the last one if `answers` has seen several."""
        if self._repeats:
            return (await _get_all_results(trial, pool, text, nonces))[-1]
        return await _request_result(trial, pool, text, nonces)


class HistoryPlayer:
    """The pool of a history. It judges each result when it comes."""

    def __init__(self, trial: Trial, pool: GobLink) -> None:
        self._trial, self._pool = trial, pool
        self._results: list[GobMessage] = []
        self._counts: list[int] = []

    async def play(self, event: Event) -> None:
        """Raises `Wrong` if the miner breaks a rule."""
        trial, pool = self._trial, self._pool
        self.check_no_result()
        match event:
            case Request():
                await self._request_and_check(event)
            case miner_histories.Together(first, second):
                await self._request_and_check(first, second)
            case miner_histories.Growing():
                await self._request_growing_ranges(event)
            case miner_histories.Rest(seconds):
                await heartbeats.check_rest(trial, pool, seconds)
            case miner_histories.Endless(seconds):
                beats = await heartbeats.beats_of_search(trial, pool, seconds, len(self._results))
                with contextlib.suppress(Advice):  # The step `heartbeat` gives it.
                    heartbeats.check_beats(beats)

    def check_no_result(self) -> None:
        """No request is open."""
        if result := self._pool.next(MessageType.PROOF_OF_WORK):
            raise Wrong(SECOND_ANSWER, came=str(result))

    async def _request_and_check(self, *requests: Request) -> None:
        messages, waiting = [request.message for request in requests], [*requests]
        await self._pool.send(self._trial, *messages, is_split=requests[0].is_split)
        size = sum(len(request.nonces) for request in requests)
        while waiting:
            result, self._counts = await heartbeats.next_result(
                self._trial, self._pool, size, NO_ANSWER, needs_beats=True
            )
            faults = {r: r.fault(result) for r in waiting if r.text == result.data}
            request = min(faults, key=faults.__getitem__, default=waiting[0])
            if fault := faults.get(request, OTHER_DATA):
                if self._results[-1:] == [result] and request.text != LONG_TEXT:
                    fault = f"Your ProofOfWork is that of the request before. {fault}"
                raise Wrong(fault, sent=str(request.message), came=str(result))
            waiting.remove(request)
            self._results.append(result)

    async def _request_growing_ranges(self, growing: miner_histories.Growing) -> None:
        """The real time counts here, since the miner's timers also run on a busy machine."""
        size = FIRST_SIZE
        for _ in range(SIZES_MAX):
            began = monotonic()
            await self._request_and_check(growing.request(size))
            if (seconds := monotonic() - began) > LONG_SECONDS and self._counts:
                return
            size = round(size * min(max(AIMED_SECONDS / max(seconds, 0.001), 1), GROWTH_MAX))


async def _start_miner(trial: Trial) -> GobLink:
    pool = await launch(trial)
    if (first := pool.next()) and first.type != MessageType.MINER_HELLO:
        raise Wrong("Your first message is not MinerHello, which has Type 1.", came=str(first))
    return pool


async def _request_result(
    trial: Trial, pool: GobLink, text: str, nonces: range, missing: str = ""
) -> GobMessage:
    await pool.send(trial, Request(text, nonces).message)
    result, _ = await heartbeats.next_result(trial, pool, len(nonces), missing or NO_ANSWER)
    return result


async def _get_all_results(
    trial: Trial, pool: GobLink, text: str, nonces: range, missing: str = ""
) -> list[GobMessage]:
    first = await _request_result(trial, pool, text, nonces, missing)
    await trial.pause(REPEAT_SECONDS)
    return [first, *iter(lambda: pool.next(MessageType.PROOF_OF_WORK), None)]


def _best_nonce(text: str, nonces: range) -> int:
    return Request(text, nonces).best


def _are_real_hashes(results: list[GobMessage]) -> bool:
    """Whether the results for `INTERVALS` come from hashes, even from false ones."""
    offsets = set()
    for (text, nonces), result in zip(INTERVALS, results, strict=True):
        if (
            result.nonce == _best_nonce(text, nonces)
            or result.hash in hashes(text, nonces).values()
            or mistake_in_claim(liteminer(text), result.nonce, result.hash)
        ):
            return True
        if result.nonce in nonces:
            offsets.add(result.nonce - nonces.start)
    # An unknown hash function has its winners at different offsets, and finds them again.
    return len(offsets) > 1 and results[0].nonce == results[-1].nonce
