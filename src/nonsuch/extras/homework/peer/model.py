"""The task's rule for a peer's chain, without sockets. A broken rule raises `Wrong`.

The task leaves open which of two equally long chains wins, whether the transactions of a replaced
block wait again, and in which order a peer takes them. So the model does not predict the chain: it
judges each chain that the peer shows by what came before.
"""

from __future__ import annotations

from collections import Counter
from itertools import pairwise

from nonsuch.checking import Wrong
from nonsuch.checking.links import shown
from nonsuch.extras.homework.peer import block_rules
from nonsuch.extras.homework.peer.answer_parser import SENDER, RawBlock, RawChain
from nonsuch.extras.homework.peer.forgeries import Forgery, check_refused
from nonsuch.networks.peer.block import BLOCK_TRANSACTIONS


class ChainModel:
    """`chain` is the peer's last one. A `sample` of the program shows how it writes its blocks.

    It `is_plain` if they have the requests as they came. A transaction is known by the new word in
    its content.
    """

    def __init__(self, sample: RawChain) -> None:
        self.chain = RawChain(())
        self._is_linked = [block_rules.is_linked(*pair) for pair in pairwise(sample.blocks[:3])]
        self._is_hashed = bool(sample.blocks) and all(map(block_rules.is_hashed, sample.blocks[1:]))
        self.is_plain = any(
            plain_request(w) in b.entries for b in sample.blocks for w in b.contents
        )
        self._accepted, self._released = Counter[str](), Counter[str]()
        self._mined = Counter[str]()
        self._texts: dict[str, set[str]] = {}
        self._rejected: dict[str, str] = {}
        self._offered: list[RawChain] = []
        self._forgeries: list[Forgery] = []

    @property
    def waiting(self) -> Counter[str]:
        """The accepted transactions that the peer must still put into a block."""
        return self._accepted - self._released

    def knows(self, word: str) -> bool:
        """Whether the peer may have this transaction already."""
        return word in self._accepted or word in self._released

    def accepted(self, word: str, request: str) -> None:
        """The peer has accepted a transaction."""
        self._accepted[word] += 1
        self._texts.setdefault(word, set()).add(request)

    def rejected(self, word: str, request: str) -> None:
        """The peer has rejected an invalid transaction."""
        self._rejected[word] = request

    def offered(self, chain: RawChain, forgery: Forgery | None = None) -> None:
        """A neighbour shows this valid chain, or a forgery of it.

        The peer may take the blocks before the false one, and their transactions then leave its
        mempool. It may also keep a block of its own in place of the false one with the same hash.
        """
        self._offered.append(chain)
        self._forgeries += [forgery] if forgery else []
        count = forgery.chain.blocks.index(forgery.block) if forgery else len(chain.blocks)
        if (self._accepted - self._mined).total() >= BLOCK_TRANSACTIONS:
            self.release()  # The peer may make a block of them, and replace it before we look.
        if count >= len(self.chain.blocks):
            self._released |= _count_contents(chain.blocks[:count])

    def release(self) -> None:
        """The peer may lose the transactions that wait."""
        self._released |= self._accepted

    def see(self, chain: RawChain) -> None:
        """Judge the peer's chain."""
        if chain.blocks == self.chain.blocks:
            return
        check_refused(self._forgeries, chain)
        self._check_chain_change(chain)
        block_rules.check_proofs(chain.pairs, chain)
        words = _count_contents(chain.blocks)
        for number, (parent, block) in enumerate(pairwise(chain.blocks), 2):
            fault = self._block_fault(chain, number, parent) or self._content_fault(block, words)
            if fault:
                raise Wrong(f"Your block {number} {fault}", sent="pb", came=shown(block.fields))
        self.chain = chain
        self._mined |= words
        self._released |= words

    def _check_chain_change(self, chain: RawChain) -> None:
        """A chain only grows, or is replaced by one of a neighbour that is at least as long."""
        count = len(self.chain.blocks)
        if len(chain.blocks) < count:
            raise Wrong(
                f"You replace your chain of {count} blocks by one of {len(chain.blocks)}. Compare"
                " the numbers of blocks, and keep the longer chain."
            )
        starts = [other.contents[:count] for other in (self.chain, *self._offered)]
        if chain.contents[:count] not in starts:
            raise Wrong(
                f"Your first {count} blocks have changed, and no neighbour has shown these blocks."
                " A chain only grows, or is replaced by a neighbour's whole chain."
            )

    def _block_fault(self, chain: RawChain, number: int, parent: RawBlock) -> str:
        block = chain.blocks[number - 1]
        count = len(block.contents)  # A peer may add an entry of its own, such as a reward.
        if count > BLOCK_TRANSACTIONS or max(count, len(block.entries)) < BLOCK_TRANSACTIONS:
            return f"has {count} transactions. The task puts every five transactions into a block."
        if (
            self._is_linked
            and self._is_linked[number > 2]
            and not block_rules.is_linked(parent, block)
        ):
            return "does not have the hash of the block before as its `previousHash`."
        if block["index"] in (earlier["index"] for earlier in chain.blocks[: number - 1]):
            return f"has the `index` {shown(block['index'])} again." * (block["index"] is not None)
        # Each program has its own way to hash quotation marks.
        is_simple = all(self._texts.get(w) == {plain_request(w)} for w in block.contents)
        if self._is_hashed and is_simple and not block_rules.is_hashed(block):
            return f"has a `currentHash` of other data than its own fields. {block_rules.HASH_RULE}"
        return ""

    def _content_fault(self, block: RawBlock, words: Counter[str]) -> str:
        for word in block.contents:
            if word in self._rejected:
                return f"has {shown(self._rejected[word])}, which you have rejected."
            if words[word] > max(self._accepted[word], 1):
                return (
                    f"has the content {word}, which is in your chain more than once. Delete the"
                    " transactions of all new blocks from the mempool, also a neighbour's."
                )
            texts = self._texts.get(word, ())
            if self.is_plain and texts and not any(text in block.entries for text in texts):
                return f"does not have {min(texts)} as the client has sent it."
        return ""


def plain_request(word: str) -> str:
    """The usual transaction of the checker."""
    return f"tx|{SENDER}|{word}"


def _count_contents(chain: tuple[RawBlock, ...]) -> Counter[str]:
    return Counter(word for block in chain for word in block.contents)
