"""A gossip miner that is moved by hand, and blocks for it."""

from __future__ import annotations

from collections.abc import Iterable

from nonsuch.networks.gossip.messages import ROOT, Announcement, GossipBlock, Payload
from nonsuch.networks.gossip.miner import Miner
from nonsuch.networks.gossip.settings import GossipSettings
from nonsuch.node import (
    LOCAL,
    Connected,
    Effect,
    Persist,
    Received,
    Search,
    Searched,
    Send,
    Started,
)
from nonsuch.work.presets import gossip
from nonsuch.work.target import Target
from tests.networks.bench import Bench

EASY = Target(2**253)
"""Eight hashes a block."""


def mined(data: bytes, parent: bytes = ROOT, first: int = 0) -> GossipBlock:
    """A block with work, the first p_o_w from some number on."""
    puzzle = gossip(data, parent)
    nonce = next(n for n in range(first, 2**32) if EASY.admits(puzzle.prove(n).rank))
    return GossipBlock(data, parent, nonce.to_bytes(8, "big"), EASY.work)


def lazy(data: bytes, parent: bytes = ROOT) -> GossipBlock:
    """A block without."""
    puzzle = gossip(data, parent)
    nonce = next(n for n in range(2**32) if not EASY.admits(puzzle.prove(n).rank))
    return GossipBlock(data, parent, nonce.to_bytes(8, "big"), EASY.work)


def chain(count: int, parent: bytes = ROOT, name: bytes = b"block") -> list[GossipBlock]:
    blocks: list[GossipBlock] = []
    for number in range(count):
        blocks.append(mined(b"%b %d" % (name, number), blocks[-1].id if blocks else parent))
    return blocks


def stored(blocks):
    return [block.announcement for block in blocks]


class Hand(Bench[Miner]):
    """A miner whose searches end when a test says so."""

    def __init__(self, peers=2, records=(), make=Miner, **settings):
        chosen: dict[str, object] = {"target": EASY, "mines": False, "uniform": True, **settings}
        super().__init__(make(GossipSettings(**chosen)))  # type: ignore[arg-type]
        self._unread: dict[int, list[tuple[float, Announcement]]] = {}
        self.happens(Started(tuple(records)))
        for number in range(1, peers + 1):
            self.happens(Connected(number, f"host-{number}:5000", "gossip"))

    def deliver(self, peer, message):
        if isinstance(message, Announcement):
            self._unread.setdefault(peer, []).append((self.now, message))

    def timeline(self, peer=1):
        """The heights of the blocks that a peer was sent since the last call, by their times."""
        heights = {}
        for now, announcement in self._unread.pop(peer, ()):
            entry = self.core.tree.entry(GossipBlock.of(announcement, EASY.work).id)
            heights.setdefault(round(now, 6), []).append(entry.height)
        return heights

    def heights(self, peer=1):
        """The same without the times."""
        return [height for heights in self.timeline(peer).values() for height in heights]

    def hear_all(self, blocks, peer=1):
        return [effect for block in blocks for effect in self.hear(block, peer)]

    def submit(self, data):
        return self.happens(Received(LOCAL, Payload(data)))

    def hear(self, block: GossipBlock, peer: int = 1) -> list[Effect]:
        return self.happens(Received(peer, block.announcement))

    def mine(self) -> list[Effect]:
        """Let its present search succeed."""
        search = self.search
        assert search is not None
        nonce = next(n for n in search.nonces if EASY.admits(search.puzzle.prove(n).rank))
        return self.happens(Searched(search.task, nonce + 1, (nonce,)))

    @property
    def search(self) -> Search | None:
        """What it searches now."""
        return next(reversed(self.searches.values()), None)

    def is_idle(self) -> bool:
        return self.search is None

    @property
    def tip(self) -> GossipBlock | None:
        return None if self.core.tree.tip is None else self.core.tree.tip.block

    def stands_on(self, block: GossipBlock) -> bool:
        return self.tip is not None and self.tip.id == block.id

    def tip_data(self) -> bytes:
        return b"" if self.tip is None else self.tip.data


def sent(effects: Iterable[Effect]) -> list[tuple[int, Announcement]]:
    """The blocks that are sent."""
    sends = (effect for effect in effects if isinstance(effect, Send))
    return [(send.peer, send.message) for send in sends if isinstance(send.message, Announcement)]


def kept(effects: Iterable[Effect]) -> list[object]:
    return [effect.record for effect in effects if isinstance(effect, Persist)]


def converse(*hands: Hand, rounds: int = 200) -> None:
    """Deliver all that `hands` say to each other, where peer numbers are places in this list."""
    unread = [sent(hand.effects) for hand in hands]
    for hand in hands:
        hand.effects.clear()
    for _ in range(rounds):
        for place in range(len(hands)):
            mail, unread[place] = unread[place], []
            for to, announcement in mail:
                effects = hands[to - 1].happens(Received(place + 1, announcement))
                unread[to - 1] += sent(effects)
        if not any(unread):
            for hand in hands:
                unread[hands.index(hand)] += sent(hand.waits(0.3))
