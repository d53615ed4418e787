"""The proof of the next block in a dialect: one that a client has offered, or our own search.

A proof does not depend on its block, so a third-party miner program searches at once after each
block and offers each proof once. Usually fewer than five transactions wait then. So the proof is
kept, on disk too, and the block is made when the fifth transaction comes.

There is one next block, so only the first proof is rewarded. It stays valid while the last block
has the same proof; a block of another peer ends it, and the miner programs search for the next.
"""

from __future__ import annotations

from collections.abc import Sequence

from nonsuch.networks.peer import facts
from nonsuch.networks.peer.dialects.ledger import PROOF_SUBJECT, NextProof
from nonsuch.networks.peer.dialects.messages import Block
from nonsuch.networks.peer.dialects.proof_mistakes import explain_proofs
from nonsuch.networks.peer.dialects.session import DialectSession
from nonsuch.networks.peer.original import PROOFS_MAX, proves
from nonsuch.networks.peer.server.shared_state import BasePeer
from nonsuch.node import Cancel, Search, Searched
from nonsuch.support.basics.token_buckets import Reports
from nonsuch.work import presets
from nonsuch.work.goals import First

LATE_BLOCKS = 16
"""A proof that one of the last blocks has is late, not wrong. Honest proofs repeat after 15."""


class Proofs:
    """The kept proof and the search. `last` is always the proof of the chain's last block.

    `has_miner` is set once a client has offered a valid proof.
    """

    def __init__(self, peer: BasePeer[DialectSession]) -> None:
        self._peer = peer
        self._kept: NextProof | None = None
        self.has_miner = False
        self._searched: int | None = None
        self._task = 0
        self._reports = Reports()

    @property
    def is_searching(self) -> bool:
        """Whether our own search runs."""
        return self._searched is not None

    # Proofs of clients.

    def restore(self, records: Sequence[object]) -> None:
        """Take the kept proof from disk."""
        proofs = (record for record in records[::-1] if isinstance(record, NextProof))
        self._kept = next(proofs, None)

    def accepts(self, last: int, proof: int) -> bool:
        """Whether a proof is valid, and the first one for the next block."""
        is_valid = proves(last, proof)
        self.has_miner |= is_valid
        return is_valid and self.kept_proof(last) is None

    def explain(self, session: DialectSession, blocks: Sequence[Block], proof: int) -> None:
        """Report the mistake behind a refused proof, if one is sure.

        Only a proof that could be reported is examined, so clients cannot cause many hashes.
        """
        pair = blocks[-1].proof, proof
        is_kept = self._kept == NextProof(*pair)
        if is_kept or any(block.proof == proof for block in blocks[-LATE_BLOCKS:]):
            return
        if self._reports.is_news(self._peer.now, pair):
            before, session.refused = session.refused, pair
            if mistake := (before and explain_proofs([before, pair])) or explain_proofs([pair]):
                self._peer.emit(facts.ProofRefused(proof, mistake, session.address))

    def keep(self, last: int, proof: int) -> None:
        """Keep a proof until there are transactions for its block."""
        self._kept = NextProof(last, proof)
        self._peer.replace(PROOF_SUBJECT, self._kept)

    def kept_proof(self, last: int) -> int | None:
        """The kept proof for the next block. Forgets one that another block has made useless."""
        if self._kept is not None and self._kept.last != last:
            self._kept = None
            self._peer.replace(PROOF_SUBJECT, None)
        return None if self._kept is None else self._kept.proof

    # Our own search.

    def search(self, last: int | None) -> None:
        """Search for the proof that follows `last`, and stop any other search."""
        if last == self._searched:
            return
        if self._searched is not None:
            self._peer.do(Cancel(self._task))
        self._searched = last
        if last is not None:
            self._task += 1
            nonces, goal = range(1, PROOFS_MAX), First(presets.PEER_TARGET)
            self._peer.do(Search(self._task, presets.peer(last), nonces, goal))

    def on_searched(self, event: Searched) -> int | None:
        """The proof that our search has found; None for an outdated search."""
        if self._searched is None or event.task != self._task:
            return None
        self._searched = None
        return event.nonces[0] if event.nonces else None
