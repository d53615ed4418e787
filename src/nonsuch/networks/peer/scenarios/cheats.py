"""Peers that lie, each in one way: an honest core whose messages are changed.

    pretends       its blocks took no work
    forges         its blocks have other transactions than their headers say
    withholds      it shows nothing of its own branch until that is long
    equivocates    half of the peers get another block with the same work
    boasts         it claims the greatest height and the most work, but sends no headers
    starves        it sends headers and false compact blocks, but no block on request
    floods         it sends many transactions, and is honest otherwise
    tampers        it mines blocks again, each with one rule broken, and announces or offers them

Each meets a different defence. Blocks without work are not read. A body that does not belong to its
header is dropped. Claims without headers, and headers without bodies, expire. A flood of
transactions can only fill the mempool. A liar that withholds a longer branch, or sends two
different blocks of equal work, breaks no rule: then the peers must change branches without losing a
transaction.
"""

from __future__ import annotations

import math
import random
from collections.abc import Callable, Sequence
from functools import partial

from msgspec.structs import replace

from nonsuch.networks.peer import block, messages, original
from nonsuch.networks.peer.block import AnyTransaction, BlockForm, Header, Transaction
from nonsuch.networks.peer.coins.keys import KEY_BYTES
from nonsuch.networks.peer.dialects import messages as dialect
from nonsuch.node import Core, Effect, Event, Send, Started
from nonsuch.scenarios.cores import TamperingCore

CHEATS = "pretends", "forges", "withholds", "equivocates", "boasts", "starves", "floods", "tampers"

FLOOD_TRANSACTIONS = 150
"""Transactions that a flooding peer sends with each heartbeat."""

VARIANTS_MAX = 100_000
"""Nonces to try for a second block of the same height."""

DAY_SECONDS = 86_400


class PeerCheat(TamperingCore):
    """One of `CHEATS`. It withholds blocks until `release_seconds` after its start."""

    def __init__(
        self, honest: Core, kind: str, rng: random.Random, release_seconds: float = 30.0
    ) -> None:
        super().__init__(honest)
        self._kind = kind
        self._rng = rng
        self._release_seconds = release_seconds
        self._release_at = math.inf
        self._now = 0.0
        self._offered: dict[int, BlockForm] = {}
        self._earlier: tuple[AnyTransaction, ...] = ()

    def handle(self, event: Event, now: float) -> list[Effect]:
        """Handle an event like the honest core, but change the messages."""
        self._now = now
        if isinstance(event, Started):
            self._release_at = now + self._release_seconds
        return super().handle(event, now)

    def edit(self, send: Send) -> Sequence[Effect]:
        """Change a message. With coins, each lie in a block also comes in the compact form."""
        return [self._compact(one) if self._rng.random() < 0.5 else one for one in self._lie(send)]

    def _compact(self, send: Send) -> Send:
        form = send.message.block if isinstance(send.message, messages.AnnounceBlock) else None
        if not form or not form.transactions or not isinstance(form.transactions[0], bytes):
            return send
        compact = messages.CompactBlock.of(block.Block.of(Header(form.header), form.transactions))
        is_false = self._kind == "starves" or (self._kind == "tampers" and self._rng.random() < 0.1)
        return Send(send.peer, replace(compact, keys=compact.keys[::-1]) if is_false else compact)

    def _lie(self, send: Send) -> Sequence[Send]:
        announcement = messages.AnnounceBlock | messages.CompactBlock
        news = announcement | messages.Heartbeat | messages.Headers | messages.Blocks
        match self._kind, send.message:
            case "withholds", message if isinstance(message, news):
                return [] if self._now < self._release_at else [send]
            case ("boasts", messages.Headers()) | ("starves", messages.Blocks()):
                return []
            case "boasts", messages.Heartbeat() as beat:
                tip = self._rng.randbytes(block.ID_BYTES)
                more = messages.Heartbeat(2**40, b"\xff" * 16, tip, beat.waiting, beat.digest)
                return [Send(send.peer, more)]
            case "floods", messages.Heartbeat():
                return [send, Send(send.peer, messages.Transactions(self._flood_transactions()))]
            case "equivocates", messages.AnnounceBlock(block=form) if not send.peer % 2:
                return [Send(send.peer, messages.AnnounceBlock(_mined_again(form, seconds=1)))]
            case "pretends" | "forges", messages.AnnounceBlock(block=form):
                return [Send(send.peer, messages.AnnounceBlock(self._forge_block(form)))]
            case "pretends" | "forges", messages.Blocks(blocks=forms):
                return [Send(send.peer, messages.Blocks(tuple(map(self._forge_block, forms))))]
            case "tampers", _:
                return [Send(send.peer, self._tamper(send.peer, send.message))]
            case _:
                return [send]

    def _tamper(self, peer: int, message: object) -> object:
        """A block that is offered takes the way of a download, which has checks of its own."""
        match message:
            case messages.AnnounceBlock(block=form) if self._rng.random() < 0.5:
                return messages.AnnounceBlock(self._break_rule(form))
            case messages.AnnounceBlock(block=form):
                self._offered[peer] = form = self._break_rule(form)
                tip = Header(form.header).id
                return messages.Heartbeat(0, b"\xff" * 16, tip, 0, tip)
            case messages.Headers() if peer in self._offered:
                return messages.Headers((self._offered[peer].header,))
            case messages.Blocks() if peer in self._offered:
                return messages.Blocks((self._offered.pop(peer),))
            case _:
                return message

    def _break_rule(self, form: BlockForm) -> BlockForm:
        header, (first, *others) = Header(form.header), form.transactions
        wrong = first[:-1] + b"\xff" if isinstance(first, bytes) else Transaction("evil", "", 1)
        earlier, self._earlier = self._earlier[-1:], form.transactions
        bodies = [others, [wrong, *others], [first, *others[1:], *(earlier or others[-1:])]]
        if isinstance(first, bytes):
            bodies.append([bytes(KEY_BYTES) + first[KEY_BYTES:], *others])
        again = partial(_mined_again, form)
        lies: list[Callable[[], BlockForm]] = [
            *(partial(again, transactions=body) for body in bodies),
            *(partial(again, seconds=seconds) for seconds in (-DAY_SECONDS, DAY_SECONDS)),
            partial(again, bits=header.bits + self._rng.choice([-1, 1])),
            partial(again, version=header.version + 1),
            partial(BlockForm, form.header, (first, *others[:-1])),
            partial(self._forge_block, form),
        ]
        return self._rng.choice(lies)()

    def _flood_transactions(self) -> tuple[Transaction, ...]:
        contents = (f"flood {self._rng.getrandbits(64)}" for _ in range(FLOOD_TRANSACTIONS))
        return tuple(Transaction("evil0000", content, 1) for content in contents)

    def _forge_block(self, form: BlockForm) -> BlockForm:
        if self._kind == "forges":
            return BlockForm(form.header, form.transactions[::-1])
        nonce = self._rng.randbytes(8)
        return BlockForm(form.header[: block.HEADER_BYTES - 8] + nonce, form.transactions)


def _mined_again(
    form: BlockForm,
    *,
    transactions: Sequence[AnyTransaction] | None = None,
    seconds: int = 0,
    bits: int = 0,
    version: int = 0,
) -> BlockForm:
    """The block with these changes, and `seconds` later; or the block itself if none is found."""
    old = Header(form.header)
    body = form.transactions if transactions is None else transactions
    fields = old.timestamp + seconds, bits or old.bits, version or old.version
    template = block.Template(old.parent, body, *fields)
    target, headers = block.target_of_bits(template.bits), map(template.header, range(VARIANTS_MAX))
    mined = (BlockForm(one.data, tuple(body)) for one in headers if target.admits(one.rank))
    return next(mined, form)


class ChainForger(TamperingCore):
    """A peer of a dialect that shows its chain with one more block, which breaks one rule."""

    def __init__(self, honest: Core, rng: random.Random) -> None:
        super().__init__(honest)
        self._rng = rng

    def edit(self, send: Send) -> Sequence[Effect]:
        """Extend the chain in a heartbeat's answer."""
        if not (isinstance(answer := send.message, dialect.HeartbeatAnswer) and answer.chain):
            return [send]
        tip, texts = answer.chain[-1], tuple(f"tx|evil0000|{at}" for at in range(5))
        proof, parent = original.next_proof(tip.proof), original.whole_hash(tip)
        valid = dialect.Block(tip.index + 1, tip.timestamp, texts, proof, parent, "forged")
        lies = {"proof": proof - 1, "index": tip.index + 2, "previous_hash": "", "transactions": ()}
        forged = replace(valid, **dict([self._rng.choice([*lies.items()])]))
        return [Send(send.peer, replace(answer, chain=(*answer.chain, forged)))]
