"""The events in a peer's histories, and the random choice of them.

A peer reads its neighbours only every 5 s. So a history has a few *rounds*: two neighbours change
what they show, and clients use the time until the next heartbeat.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import Enum
from random import Random

from nonsuch.extras.homework.peer.answer_parser import SENDER
from nonsuch.extras.homework.peer.forgeries import Fault
from nonsuch.extras.homework.peer.mock_nodes import NEIGHBOURS
from nonsuch.networks.peer.block import BLOCK_TRANSACTIONS, CONTENT_CHARACTERS_MAX

_KINDS = ("longer", "longer", "longer", "two longer", "two longer", "two false", "shorter")
"""What two neighbours show in the rounds. Beside a single valid chain, the other is forged."""

ROUNDS = len(_KINDS)
CLIENTS = 3

BRANCH_BLOCKS = 12
"""The longest chain that a neighbour shows. To read more is only advice."""

SHARED_BLOCKS = 3
"""The branches X and Y begin with the same blocks. Z has another genesis, and other proofs."""

FAULTS = [fault for fault in Fault if fault not in (Fault.HASH, Fault.SPENT)]
"""Those that the task requires a peer to find."""


@dataclass(frozen=True)
class Shows:
    """A neighbour shows the first blocks of a branch. Block `number` may have a `fault`."""

    neighbour: str
    branch: str
    length: int
    fault: Fault | None = None
    number: int = 0
    entry: int = 0

    def __str__(self) -> str:
        blocks = f"blocks 1 to {self.length}" if self.length > 1 else "only the genesis"
        text = f"Neighbour {self.neighbour} shows {blocks} of chain {self.branch}"
        return f"{text}; block {self.number} has {self.fault.value}." if self.fault else f"{text}."


@dataclass(frozen=True)
class Stops:
    """A neighbour stops listening. It runs again when it `Shows` a chain."""

    neighbour: str

    def __str__(self) -> str:
        return f"Neighbour {self.neighbour} stops."


@dataclass(frozen=True)
class StartsLate:
    """A neighbour listens only after the peer's first heartbeat."""

    neighbour: str

    def __str__(self) -> str:
        return f"Neighbour {self.neighbour} starts some seconds after your peer."


@dataclass(frozen=True)
class Form:
    """A transaction. In its `content`, {} stands for a new word; a `filler` makes it this long."""

    description: str
    is_valid: bool
    sender: str = SENDER
    content: str = "{}"
    filler: str = ""
    length: int = CONTENT_CHARACTERS_MAX

    def content_with(self, word: str) -> str:
        """The whole content."""
        content = self.content.replace("{}", word)
        return content.ljust(self.length, self.filler) if self.filler else content


_TOO_LONG = CONTENT_CHARACTERS_MAX + 1

_FALSE_SENDERS = (
    *("1234abcd", "ab12cd34", "1abcd1234", "abcd1234x", "abcd12e4", "ab^d1234", "abcd-123"),
    *("abcdefgh", "12345678", "abcd 1234", "@bcd1234"),
)

FORMS = (
    Form("the sender WXYZ0000", True, sender="WXYZ0000"),
    Form("the sender gpup9876", True, sender="gpup9876"),
    Form("capitals and spaces", True, content="Pay {}  to Bob, 2.50 AUD"),
    Form("an apostrophe", True, content="{} for Bob's tea"),
    Form("quotation marks", True, content='{} for "tea"'),
    Form("brackets", True, content="{} [a] {b: c};"),
    Form("the words of requests", True, content="cc pb hb {} gp up tx"),
    Form("70 characters", True, filler="x"),
    Form("70 characters, most of them digits", True, filler="7"),
    Form("71 characters, some of them spaces", False, SENDER, "{} a b c ", "x", _TOO_LONG),
    Form("100 characters", False, filler="x", length=100),
    Form("a bar at its end", False, content="{}|"),
    Form("a bar at the start of its content", False, content="|{}"),
    *(Form(f"the sender {sender}", False, sender=sender) for sender in _FALSE_SENDERS),
)


@dataclass(frozen=True)
class Sends:
    """A client sends new transactions, or those that block `number` of a `branch` has too."""

    client: int
    count: int
    branch: str = ""
    number: int = 0

    def __str__(self) -> str:
        what = "a valid transaction" if self.count == 1 else f"{self.count} valid transactions"
        shared = f" that block {self.number} of chain {self.branch} has too" * bool(self.branch)
        return f"Client {self.client} sends {what}{shared}."


@dataclass(frozen=True)
class Tries:
    """A client sends one transaction of an unusual form."""

    client: int
    form: Form

    def __str__(self) -> str:
        return f"Client {self.client} sends a transaction with {self.form.description}."


@dataclass(frozen=True)
class SendsTwins:
    """Two senders have the same content."""

    client: int

    def __str__(self) -> str:
        return f"Client {self.client} sends the same content with two different senders."


class Proof(Enum):
    """What a client may offer with `up`."""

    FIRST = "the smallest valid proof"
    SECOND = "the second smallest valid proof"
    NO_ZERO = "a proof whose hash does not begin with 0"
    ONE_ZERO = "a proof whose hash begins with only one 0"
    LAST = "the proof of your last block again"
    EARLY = "the proof of your second block again"


@dataclass(frozen=True)
class Offers:
    """A client sends `up`."""

    client: int
    proof: Proof

    def __str__(self) -> str:
        return f"Client {self.client} offers {self.proof.value}."


Change = Shows | Stops | StartsLate
Request = Sends | Tries | SendsTwins | Offers
Event = Change | Request


def draw(random: Random) -> list[Event]:
    """A history of `ROUNDS` rounds."""
    return list(_HistoryDrawer(random).events())


def possible(history: Sequence[Event]) -> list[Event]:
    """Only one neighbour is stopped at a time, and only after the first request."""
    events: list[Event] = []
    stopped = ""
    for event in history:
        if isinstance(event, Stops):
            if stopped or all(isinstance(earlier, Change) for earlier in events):
                continue
            stopped = event.neighbour
        elif isinstance(event, Shows) and event.neighbour == stopped:
            stopped = ""
        events.append(event)
    return events


def neighbour_count(history: Sequence[Event]) -> int:
    """Two, unless the history names the third."""
    return 2 + any(
        isinstance(event, Change) and event.neighbour == NEIGHBOURS[2] for event in history
    )


class _HistoryDrawer:
    """It follows the `length` of a usual peer's chain, so that most chains matter to the peer."""

    def __init__(self, random: Random) -> None:
        self._random = random
        self._length, self._waiting = 1, 0
        self._stopped = ""
        self._forged: dict[str, Shows] = {}
        self._kinds = random.sample(_KINDS, ROUNDS)
        self._faults = random.sample(FAULTS, len(FAULTS))
        self._forms = random.sample(FORMS, len(FORMS))

    def events(self) -> Iterator[Event]:
        random = self._random
        is_late = random.random() < 0.25
        stop = random.randrange(1, 2 * ROUNDS - 5)  # Most histories have this round.
        names = NEIGHBOURS[: random.choice((2, 2, 3))]
        for number in range(is_late, ROUNDS):
            first, second = random.sample(names, 2)
            if number == is_late == 1:
                yield StartsLate(first)
            elif self._stopped:
                first, second = self._stopped, random.choice(names.replace(self._stopped, ""))
            # Each later round may need a longer chain, and a forgery one more block.
            room = BRANCH_BLOCKS - 1 - self._length - (ROUNDS - number) // 2
            stops = is_late < number == stop < ROUNDS - 1
            yield from self._draw_round(first, second, room, stops=stops)
            yield from self._draw_requests(may_mine=room > 2 or number == ROUNDS - 1)

    def _draw_round(self, first: str, second: str, room: int, *, stops: bool) -> Iterator[Event]:
        random, length = self._random, self._length
        kind = self._kinds.pop()
        if stops or self._stopped or (kind == "two longer" and room < 2):
            kind = "longer"
        self._stopped = second if stops else ""
        if kind in ("two false", "shorter"):
            shorter = Shows(first, random.choice("XYZ"), max(length - random.randint(0, 2), 1))
            false = self._draw_forgery(second)
            if self._waiting < BLOCK_TRANSACTIONS - 2:  # They must outlast the refused chain.
                yield self._count_sent(
                    Sends(self._random_client(), 2, false.branch, false.length), 2
                )
            yield from (shorter if kind == "shorter" else self._draw_forgery(first), false)
            return
        step = 2 if kind == "two longer" else random.choice((1, 1, 2) if room > 2 else (1,))
        self._length = min(length + step, BRANCH_BLOCKS)
        # A neighbour often corrects its forgery: the peer has refused almost the same chain.
        before = self._forged.pop(first, None)
        branch = before.branch if before and random.random() < 0.5 else random.choice("XYZ")
        if self._length > length and random.random() < 0.5:
            count, number = random.randint(2, 4), random.randint(length + 1, self._length)
            if self._waiting + count < BLOCK_TRANSACTIONS:
                yield Sends(self._random_client(), count, branch, number)
        yield Shows(first, branch, self._length)
        if stops:
            yield Stops(second)
        elif kind == "two longer":
            yield Shows(second, random.choice("XYZ"), length + 1)
        else:
            yield self._draw_forgery(second, branch)

    def _draw_forgery(self, neighbour: str, branch: str = "") -> Shows:
        """The false block is the first, the last, one that the peer has, or the first new one."""
        random, own = self._random, self._length
        length = min(own + random.choice((1, 1, 2, 3, 8)), BRANCH_BLOCKS)
        number = random.choice((2, own, own + 1, length, random.randint(2, length)))
        self._faults.append(fault := self._faults.pop(0))
        shows = self._forged[neighbour] = Shows(
            neighbour,
            random.choice(f"XYZ{branch * 3}"),
            length,
            fault,
            min(max(number, 2), length),
            random.randrange(BLOCK_TRANSACTIONS),
        )
        return shows

    def _draw_requests(self, *, may_mine: bool) -> Iterator[Request]:
        """A block often follows at once, while a proof for the old chain may be left."""
        random = self._random
        if may_mine and random.random() < 0.5:
            count = BLOCK_TRANSACTIONS - self._waiting + random.choice((0, 0, 1, 2, 6))
            yield self._count_sent(Sends(self._random_client(), count), count)
        for _ in range(4):
            self._forms.append(form := self._forms.pop(0))
            if not form.is_valid or may_mine or self._waiting < BLOCK_TRANSACTIONS - 1:
                yield self._count_sent(Tries(self._random_client(), form), form.is_valid)
        if random.random() < 0.15 and self._waiting < BLOCK_TRANSACTIONS - 2:
            yield self._count_sent(SendsTwins(self._random_client()), 2)
        for proof in random.sample(list(Proof), 2):
            yield Offers(self._random_client(), proof)

    def _count_sent(self, request: Request, count: int) -> Request:
        blocks, self._waiting = divmod(self._waiting + count, BLOCK_TRANSACTIONS)
        self._length += blocks
        return request

    def _random_client(self) -> int:
        return self._random.randint(1, CLIENTS)
