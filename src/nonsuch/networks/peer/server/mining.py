"""Making blocks: by this peer's own search, or with a client that searches.

The rule makes a template: a block without a nonce. The search for its nonce ends as soon as it is
no longer the next block, for example because the tip has changed. Under the coin rule it is also
*renewed* each second, so that the block has the present time and the new payments. A pool may find
a proof for the older template later, and that is a block too. Two peers may search for the same
block, so each begins at a random nonce and they do not repeat each other's work.

With coins, mining pauses while the peer downloads a chain that is far ahead. A short lead must not
pause it: any miner could get that by luck, show the headers, and withhold the blocks.

If the target is easy and fixed, a client can ask for blocks on demand, as in Bitcoin's regtest.
"""

from __future__ import annotations

from nonsuch.chain.tree import Extended
from nonsuch.chain.validation import InvalidBlock
from nonsuch.errors import LocalError, shown
from nonsuch.networks.peer import facts, messages
from nonsuch.networks.peer.block import BLOCK_TRANSACTIONS, NONCE_COUNT, Template, target_of_bits
from nonsuch.networks.peer.server.propagation import Propagation
from nonsuch.networks.peer.server.shared_state import SharedState
from nonsuch.networks.peer.server.sync import Sync
from nonsuch.node import Cancel, Search, Searched
from nonsuch.support.basics.bounded_dict import BoundedDict
from nonsuch.work.goals import First

TEMPLATES_MAX = 64
"""Latest templates for which clients may still offer a proof."""

RENEWED_MAX = 16
"""Renewed searches whose proofs still count: as many seconds for the way to a miner and back."""

RETRY_SECONDS = 1.0
"""Wait before the next search during a download, or if the tip's time is ahead of the clock."""

GENERATED_WORK_MAX = 64
"""Most hashes for a block on demand. The core tries them itself, so other events must wait."""

ORDERS_MAX = 256
"""Answers to `Generate` that are kept, for clients that have lost theirs."""


class Mining:
    """Makes blocks."""

    def __init__(self, peer: SharedState, propagation: Propagation, sync: Sync) -> None:
        self._peer = peer
        self._sync = sync
        self._propagation = propagation
        self._task = 0
        self._searches: dict[int, Template] = {}
        """The latest search if it runs, and those that it has renewed, by their tasks."""
        self._is_running = False
        self._templates: BoundedDict[int, Template] = BoundedDict(TEMPLATES_MAX)
        self._template_number = 0
        self._orders = BoundedDict[bytes, messages.Generated](ORDERS_MAX)

    @property
    def busy(self) -> bool:
        """Whether a search is running."""
        return self._is_running

    def _is_far_behind(self) -> bool:
        lag = self._sync.lag
        return lag.awaited and lag.blocks > self._peer.ledger.terms.near_blocks

    def _next_template(self) -> Template | None:
        return None if self._is_far_behind() else self._peer.ledger.rule.template(self._peer.unix)

    def update(self) -> None:
        """After each event: search for the next block, and stop any other search."""
        if not self._peer.settings.mines:
            return
        ledger, oldest = self._peer.ledger, next(iter(self._searches.values()), None)
        if oldest is not None and (not ledger.rule.is_next(oldest) or self._is_far_behind()):
            self.stop()
        if self._is_running:
            return
        template = self._next_template()
        self._peer.cancel(self.update)
        if template is not None:
            self._start_search(template)
        elif ledger.rule.idle().could_mine:
            self._peer.at(self._peer.now + RETRY_SECONDS, self.update)

    def _start_search(self, template: Template) -> None:
        self._task += 1
        self._searches[self._task], self._is_running = template, True
        nonces, goal = self._random_nonces(), First(target_of_bits(template.bits))
        label = f"block {self._peer.ledger.tip.height + 1} for peer {self._peer.settings.name}"
        self._peer.do(Search(self._task, template.puzzle, nonces, goal, label=label))
        self._peer.at(self._peer.now + self._peer.ledger.terms.renew_seconds, self._renew)

    def _random_nonces(self) -> range:
        return range(self._peer.rng.randrange(NONCE_COUNT // 2), NONCE_COUNT)

    def _renew(self) -> None:
        """`update` begins the next search."""
        if self._is_running:
            self._is_running = False
            self._peer.do(Cancel(self._task, is_renewed=True))
        if self._searches.pop(self._task - RENEWED_MAX, None):
            self._peer.do(Cancel(self._task - RENEWED_MAX))

    def stop(self) -> None:
        """Stop all searches. `update` begins the next one."""
        self._peer.do(*map(Cancel, self._searches))
        self._searches, self._is_running = {}, False

    def on_searched(self, event: Searched) -> None:
        """A search has ended, almost certainly with a block."""
        template = self._searches.pop(event.task, None)
        self._is_running &= event.task != self._task
        if template is not None and event.nonces:
            try:
                self._add_mined_block(template, event.nonces[0])
            except InvalidBlock as error:
                raise LocalError(f"the search returned an invalid block: {error}") from None

    def _add_mined_block(self, template: Template, nonce: int) -> bool:
        """Add the block with this nonce. Returns whether it is the next one.

        Raises `InvalidBlock` if the nonce is not a proof.
        """
        self._peer.ledger.rule.check_header(template.header(nonce))
        block = template.block(nonce)
        change = self._propagation.take_block(block, None)[0]
        if not isinstance(change, Extended):
            return False
        self._peer.counts["mined"] += 1
        name, parent, height = block.id.hex(), block.parent.hex(), self._peer.ledger.tip.height
        self._peer.emit(facts.BlockMined(name, parent, height, nonce))
        return True

    # For clients that mine.

    def template(self) -> messages.Template:
        """The block that a client can search for."""
        ledger = self._peer.ledger
        height, proof = ledger.tip.height + 1, ledger.tip.block.header.nonce
        template = self._next_template()
        if template is None:
            return messages.Template(0, height, b"", ledger.bits, proof, self._idle_reason())
        self._template_number += 1
        self._templates[self._template_number] = template
        return messages.Template(
            self._template_number, height, template.prefix, template.bits, proof
        )

    def _idle_reason(self) -> str:
        reason = self._peer.ledger.rule.idle().reason
        return "it is downloading blocks" if self._is_far_behind() else reason

    def take_proof(self, message: messages.OfferProof) -> messages.Reward:
        """Take a client's proof."""
        template = self._templates.get(message.template)
        if template is None:
            return messages.Reward(False, "unknown or expired template; ask for a new one")
        if not self._peer.ledger.rule.is_next(template):
            return messages.Reward(False, "another block was first")
        if message.nonce >= NONCE_COUNT:
            return messages.Reward(False, f"the nonce {shown(message.nonce)} has more than 64 bits")
        try:
            is_next = self._add_mined_block(template, message.nonce)
        except InvalidBlock as error:
            return messages.Reward(False, str(error))
        return messages.Reward(is_next, "" if is_next else "another block was first")

    # Blocks on demand.

    def generate(self, order: messages.Generate) -> messages.Generated:
        """Mine the ordered blocks, but no more than fit into one message."""
        chain = self._peer.ledger.chain
        if chain.target.work > GENERATED_WORK_MAX or chain.adjusts:
            reason = f"blocks on demand need a fixed target of at most {GENERATED_WORK_MAX} hashes"
            return messages.Generated((), reason)
        if order.token not in self._orders:
            self._orders[order.token] = self._generate(min(order.count, messages.BLOCKS_MAX))
        return self._orders[order.token]

    def _generate(self, count: int) -> messages.Generated:
        ledger, ids, size = self._peer.ledger, list[bytes](), 0
        while len(ids) < count and size < messages.BLOCKS_BYTES_MAX:
            if (template := self._next_template()) is None:
                waiting = len(ledger.waiting)
                few = f"a block needs {BLOCK_TRANSACTIONS} transactions, and {waiting} wait"
                return messages.Generated(tuple(ids), self._idle_reason() or few)
            target, headers = ledger.chain.target, map(template.header, self._random_nonces())
            header = next(header for header in headers if target.admits(header.rank))
            self._add_mined_block(template, header.nonce)
            ids.append(header.id)
            size += ledger.tip.block.size
        return messages.Generated(tuple(ids))

    def check(self) -> None:
        """Assert every invariant."""
        rule = self._peer.ledger.rule
        assert all(map(rule.is_next, self._searches.values())), "an outdated search"
        assert len(self._searches) <= RENEWED_MAX + 1
