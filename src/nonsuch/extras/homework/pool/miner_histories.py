"""A miner's histories: the requests of its pool, and the rule for their results."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial
from random import Random

from nonsuch.extras.homework.pool.connection import hash_of, hashes
from nonsuch.networks.pool.liteminer.gob import GobMessage, MessageType
from nonsuch.networks.pool.miner_mistakes import mistake_in_claim
from nonsuch.work.presets import liteminer

LONG_TEXT, LONG_WINNER, LONG_STOP = "plum", 118_743_241, 600_000_000
"""A text, and its nonce with the lowest hash below `LONG_STOP`."""

KNOWN_WINNERS = {range(LONG_STOP): LONG_WINNER, range(118_600_000, LONG_WINNER): 118_741_246}
"""Intervals of `LONG_TEXT`, and their nonces with the lowest hash. A long search would block the
checker's event loop, and on a busy machine the step would then give no verdict."""

TEXTS = (
    *("grape", "007", " ", "a  b", "\tfig ", "two\nlines\n", "%s {0} \\n \"a\" 'b'"),
    *("cre\u0300me", "梨 🍐", "x" * 46, "x" * 55, "lime" * 32, "Süße Kiwi. " * 150),
)
"""With a nonce, the texts of x end near the end of a block of SHA-256."""

ROUND_NONCES = (10, 256, 1000, 2**16, 10**6, 2**31, 2**32, 10**10, 2**53, 2**63, 10**19)
"""Here a nonce gets another digit or byte, or no longer fits into a usual type."""

SIZES = (1, 2, 3, 7, 8, 16, 64, 100, 255, 256, 257, 1000, 1024, 1500)

BATCH_ENDS = (
    *(100_000, 99_999, 2**16, 2**16 - 1, 50_000, 100, 2**8, 20_000, 25_000, 2**15),
    *(500, 1000, 2**10, 2**14, 10_000, 2000, 2**11, 2**12, 5000, 2**13),
)
"""Miners hash that many nonces between two looks at the clock, and may lose the next one. The two
odd numbers are the last nonce of a batch for all these sizes."""

ODD_SIZES = (777, 1234, 5432, 12_345, 100_003)
"""Intervals whose last batch is not full. A miner that fills it finds a lower hash after Upper."""

DRAWS_MAX = 200
"""Tries to get the lowest hash of a few nonces at a certain offset."""


@dataclass(frozen=True)
class Request:
    """A MineRequest."""

    text: str
    nonces: range
    is_split: bool = False

    def __str__(self) -> str:
        return f"The pool asks for {self.words}{', in four pieces' * self.is_split}."

    @property
    def words(self) -> str:
        """The interval and the text."""
        text = repr(self.text)
        if len(text) > 30:
            text = f"{self.text[:20]!r}… ({len(self.text.encode()):,} bytes)"
        return f"the nonces {self.nonces[0]} to {self.nonces[-1]} of {text}"

    @property
    def message(self) -> GobMessage:
        """What the pool sends."""
        lower, upper = self.nonces.start, self.nonces.stop
        return GobMessage(int(MessageType.MINE_REQUEST), self.text, lower, upper)

    @property
    def best(self) -> int:
        """The nonce with the lowest hash."""
        if self.text == LONG_TEXT:
            for span, winner in KNOWN_WINNERS.items():
                if winner in self.nonces and self.nonces[0] in span and self.nonces[-1] in span:
                    return winner
        return min(self.nonces, key=hashes(self.text, self.nonces).__getitem__)

    def fault(self, result: GobMessage, rival: int | None = None) -> str:
        """What is wrong with the nonce and hash of a result; empty if nothing is.

        It must be as good as `rival`, usually the best nonce. A miner may also hash Upper.
        """
        if not self.nonces.start <= result.nonce <= self.nonces.stop:
            return (
                f"Your nonce {result.nonce} is outside the interval. Search from Lower to"
                " Upper - 1, forget the best hash of earlier requests, and use numbers of 64 bits."
            )
        if result.hash != (right := hash_of(self.text, result.nonce)):
            if mistake := mistake_in_claim(liteminer(self.text), result.nonce, result.hash):
                return f"Your Hash matches your nonce only {mistake}"
            return (
                f"Your Hash is not that of your nonce {result.nonce}, which has the hash {right}."
            )
        rival = self.best if rival is None else rival
        if right > (lower := hash_of(self.text, rival)):
            return (
                f"Your nonce does not have the lowest hash: {rival}, which is"
                f" Lower + {rival - self.nonces.start}, has the hash {lower}."
            )
        return ""


@dataclass(frozen=True)
class Together:
    """Two requests in one piece. Their results may come in any order."""

    first: Request
    second: Request

    def __str__(self) -> str:
        return f"Two requests come together: {self.first.words}, and {self.second.words}."


@dataclass(frozen=True)
class Growing:
    """Requests whose best nonce is Lower + `offset`, so that it comes before each heartbeat."""

    offset: int

    def __str__(self) -> str:
        return "The pool asks for longer and longer intervals, until one takes more than a second."

    def request(self, size: int) -> Request:
        """The request for this number of nonces, or for as many as have a known result."""
        lower = LONG_WINNER - self.offset
        return Request(LONG_TEXT, range(lower, min(lower + size, LONG_STOP)))


@dataclass(frozen=True)
class Rest:
    """A time without work."""

    seconds: float

    def __str__(self) -> str:
        return f"The pool has no work for {self.seconds:g} s."


@dataclass(frozen=True)
class Endless:
    """A search that no miner finishes, so it ends a history."""

    seconds: float

    def __str__(self) -> str:
        return f"The pool asks for 2**50 nonces, and listens to heartbeats for {self.seconds:g} s."


Event = Request | Together | Growing | Rest | Endless


SLOW_EVENTS: Sequence[Sequence[Event]] = (
    [Growing(0), Endless(1)],
    [Growing(17), Rest(2.5)],
    [Rest(5.2)],
    [Endless(4.5)],
    [Growing(4000), Growing(1)],
)
"""One list for each kind of history. None takes longer than the step `heartbeat`."""


def _draw_history(kind: int, random: Random) -> Sequence[Event]:
    """Each kind has a part of the texts, round nonces and batch ends, so a check has them all."""
    kinds = len(SLOW_EVENTS)
    series: list[list[Event]] = [[Together(_draw_request(random), _draw_request(random))]]
    series += [[_request_around_nonce(nonce, random)] for nonce in ROUND_NONCES[kind::kinds]]
    series += [[_request_with_best_at(offset, random)] for offset in BATCH_ENDS[kind::kinds]]
    series += [[_request_before_winner(size)] for size in ODD_SIZES[kind::kinds]]
    for number, text in enumerate(TEXTS[kind::kinds]):
        first = replace(_draw_request(random), text=text, is_split=number == kind % 2)
        second = _draw_related_request(first, random)
        series.append([first, second, _draw_related_request(second, random)])
    random.shuffle(series)
    events = [event for group in series for event in group]
    index = random.randrange(len(events))
    events[index:index] = SLOW_EVENTS[kind]
    return sorted(events, key=lambda event: isinstance(event, Endless))


DRAWS = [partial(_draw_history, kind) for kind in range(len(SLOW_EVENTS))]


def _draw_request(random: Random) -> Request:
    lower = random.getrandbits(random.choice((7, 20, 40, 62))) + random.choice((0, 0, 2**63))
    return Request(random.choice(TEXTS), range(lower, lower + random.choice(SIZES)))


def _request_around_nonce(nonce: int, random: Random) -> Request:
    """A few nonces, of which this one is usually the best."""

    def near() -> Request:
        nonces = range(nonce - random.randint(1, 3), nonce + random.randint(1, 3))
        return Request(random.choice(TEXTS), nonces)

    requests = (near() for _ in range(DRAWS_MAX))
    return next((request for request in requests if request.best == nonce), None) or near()


def _draw_related_request(last: Request, random: Random) -> Request:
    """A request for which a miner may reuse something. gob leaves out an empty text, and a 0."""
    text, lower, upper = last.text, last.nonces.start, last.nonces.stop
    size = random.choice(SIZES)
    return random.choice(
        (
            Request(text, last.nonces),
            Request(text, range(upper, upper + size)),
            Request(text, range(lower, upper + size)),
            Request(text, range(lower, max(last.best, lower + 1))),
            Request(text, range(min(last.best + 1, upper - 1), upper)),
            Request(text, range(size)),
            Request(text.swapcase() + "!", last.nonces),
            Request("", last.nonces),
        )
    )


def _request_before_winner(size: int) -> Request:
    return Request(LONG_TEXT, range(LONG_WINNER - 1 - size, LONG_WINNER - 1))


def _request_with_best_at(offset: int, random: Random) -> Request:
    """The best nonce is Lower + `offset`. It may be the last, or in the middle for two threads."""
    after = random.choice((1, random.randint(2, 999), min(offset, 10_000)))
    return Request(LONG_TEXT, range(LONG_WINNER - offset, LONG_WINNER + after))
