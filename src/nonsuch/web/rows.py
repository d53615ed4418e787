"""The rows of a picture as the browser gets them. The page uses these names.

Times and durations are seconds; times are Unix or virtual. Whole numbers that a browser would round
are sent as text (`nonsuch.web.tables.Whole`).
"""

from __future__ import annotations

from enum import IntEnum
from typing import Literal

import msgspec

from nonsuch.web.tables import Whole

NodeState = Literal["starting", "up", "silent", "frozen", "dead", "left", "cut"]
GONE: frozenset[NodeState] = frozenset({"dead", "left"})
"""States of nodes that do not run, or have left the network."""

Kind = Literal["info", "good", "bad", "fault"]
MarkKind = Literal["fork", "bad", "fault"]
TravelKind = Literal["block", "work", "answer", "message"]


class About(msgspec.Struct):
    """A description of the network and of the actions that it supports.

    A replay has a timeline from `begin` to `end`. That of a simulation ends at the present, and has
    an `end` only while the picture shows the `past`. Without a `begin`, the clock cannot be moved.
    `speed` is lower than `asked_speed` if this machine is too slow.

    `loss` is the share of all messages that is lost. If only one node reports facts, `reporter` is
    its name: then the page shows what this node knows, and `control` lets the page give it work,
    but not stop nodes or cut links.

    `liar` is the role of the nodes that can be made to lie, and a `full` network can have no more
    nodes. On average, a block comes every `block_seconds`, and a transaction or job of the network
    itself every `traffic_seconds`; 0 if that is not known. On other machines, people type `join` to
    take part; it is empty if they cannot.

    The members have this `role`, and people call one of them `noun`. They connect to a node with
    the role `hub`. A picture takes these three from the network's plan.

    A `public` picture is for readers without the token, and leaves out what is personal.
    A visitor can pay from the `wallets` with these names. A `remark` says how the nodes of a
    simulation differ from real ones.
    """

    network: str
    title: str = ""
    virtual: bool = False
    speed: float = 1.0
    control: bool = False
    started: float = 0.0
    replay: bool = False
    begin: float | None = None
    end: float | None = None
    paused: bool = False
    recording: bool = False
    loss: float = 0.0
    reporter: str = ""
    liar: str = ""
    full: bool = False
    block_seconds: float = 0.0
    traffic_seconds: float = 0.0
    join: str = ""
    role: str = ""
    noun: str = ""
    hub: str = ""
    public: bool = False
    past: bool = False
    asked_speed: float = 1.0
    wallets: tuple[str, ...] = ()
    remark: str = ""


class Node(msgspec.Struct):
    """One node: of the fleet, or one that other nodes report.

    A `silent` node may run, but the node that reports it has not heard it for too long. A node of
    other people that has ended its connection has `left`; a node of the fleet is `dead`. `cut` says
    whether it is cut off from all others; while the node runs, `state` says so too.
    `rate` is its hash rate while it searches, and an estimate unless it is `measured`. `searching`
    is false while it is idle, and None if that is unknown. A miner has `slots` shards at once, on
    its own threads if `workers` is 0. Only an `own` node, which the dashboard's program has
    started, can be stopped or cut off. A node that is not `linked` runs, but has lost its pool,
    coordinator or keeper. The `note` says what holds for the node now, and is usually empty.
    """

    name: str
    role: str
    state: NodeState = "starting"
    address: str = ""
    rate: float | None = None
    measured: bool = False
    slots: int = 1
    workers: int = 0
    cut: bool = False
    own: bool = False
    linked: bool = True
    lies: bool = False
    tip: str | None = None
    height: int | None = None
    mined: int = 0
    kept: int = 0
    share: float | None = None
    share_low: float | None = None
    share_high: float | None = None
    share_expected: float | None = None
    note: str = ""
    searching: bool | None = None


class Weight(IntEnum):
    """How much a sentence matters. The top of the page shows one sentence, and chooses by this."""

    ROUTINE = 0
    """A block was found, a miner joined, or a side effect of another event."""
    NOTABLE = 1
    """A job has its answer, a chain was reorganised, or a node reports a fault."""
    MAJOR = 2
    """A liar was caught, a node has ended by itself, or a task begins."""
    ASKED = 3
    """A person has asked for this action, and waits for the answer."""


class Told(msgspec.Struct):
    """One sentence for people. If it was repeated, `at` is the first time and `until` the last.

    If `text` counts how often something has happened, `last` is the sentence about the last time.
    """

    at: float
    node: str
    text: str
    kind: Kind
    until: float
    weight: Weight = Weight.ROUTINE
    last: str = ""


class TimelineMark(msgspec.Struct):
    """An event on the timeline: a fork, a fault, or something `bad` such as a reorganisation."""

    at: float
    kind: MarkKind
    text: str


# Links, and what travels on them.


class Neighbours(msgspec.Struct):
    """The nodes that a `node` of a mesh connects to."""

    node: str
    to: tuple[str, ...]


class Travel(msgspec.Struct):
    """Something has come from `sender` to `target`. The name "" is that of the network's hub.

    A few rows are used again and again, so each change of a row is a new travel.
    """

    at: float
    sender: str
    target: str
    kind: TravelKind


class Traffic(msgspec.Struct):
    """All messages between nodes in a second of the network's time."""

    messages: float = 0.0


# Rows of pools.


class Rate(msgspec.Struct):
    """The hash rate of a node at some time, in hashes a second."""

    node: str
    at: float
    rate: float


class PoolTotals(msgspec.Struct):
    """All miners that are connected to a pool, including those without a row, and their rate."""

    miners: int = 0
    rate: float = 0.0


# Rows of a chain.


class Block(msgspec.Struct):
    """A block, the node that found it, and how it spread.

    Beside the `best` chain, it is stale unless it is `undecided`: then no branch has more work.
    If it has transactions, `data` has one on each line, and `own` the indices of the user's.
    `fields` has what else a node has reported of it, and `payments` the id of each line's payment.

    A `stored` block is older than the picture, and counts in no share and no propagation time.

    In the history of a study, `secret` says that its finder has not sent it yet, and `sent` is when
    a block that was secret was sent.
    """

    id: str
    parent: str
    height: int
    miner: str
    at: float
    best: bool = False
    seen: int = 0
    t50: float | None = None
    t90: float | None = None
    data: str = ""
    secret: bool = False
    sent: float | None = None
    nonce: Whole | None = None
    own: tuple[int, ...] = ()
    fields: dict[str, str] = {}
    payments: tuple[str, ...] = ()
    undecided: bool = False
    stored: bool = False


class BlockTotals(msgspec.Struct):
    """Counts over all blocks, including those without a row.

    While nodes are on different branches, `split` says which branch would win.
    """

    blocks: int = 0
    stale: int = 0
    split: str = ""
    undecided: int = 0


class Reorg(msgspec.Struct):
    """A node changed to another branch. Its download then added `further` blocks."""

    at: float
    node: str
    left: int
    joined: int
    fork_height: int
    height: int
    further: int = 0
