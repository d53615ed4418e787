"""Proofs and chains that break one rule of the task, and are right in all other ways."""

from __future__ import annotations

import itertools
import re
from dataclasses import replace
from typing import NamedTuple

from nonsuch.networks.peer.check.blocks import rehashed
from nonsuch.networks.peer.check.reading import SENDER, Block, Chain
from nonsuch.networks.peer.original import json_hash, next_proof, proves
from nonsuch.work import presets

_OTHER_HASH = json_hash("another block")


class Forgery(NamedTuple):
    """A `chain` with a false `block`. The `fault` continues "You accept a neighbour's block"."""

    chain: Chain
    block: Block
    fault: str

    def is_in(self, chain: Chain) -> bool:
        """Whether a peer with this chain has taken the block."""
        return any(each.marks == self.block.marks for each in chain.blocks)


def false_proof(last: int, zeros: int) -> int:
    """A number whose hash begins with this many zeros. It is no proof after the next one either.

    Without a zero at its start, the hash has two right after it.
    """
    puzzle, following = presets.peer(last), next_proof(last)
    return next(
        number
        for number in itertools.count(1)
        if re.match("0[^0]" if zeros else "[^0]00", puzzle.digest(number).hex())
        and not proves(following, number)
    )


def _ending(chain: Chain, tip: Block, fault: str) -> Forgery:
    if tip.marks == chain.blocks[-1].marks:  # The block lacks the field, so it is still right.
        return with_false_proof(chain, 0)
    return Forgery(replace(chain, blocks=(*chain.blocks[:-1], tip)), tip, fault)


def with_false_proof(chain: Chain, zeros: int) -> Forgery:
    """The hash of the last proof begins with one zero, or with none."""
    last = chain.blocks[-2].proof
    false = false_proof(last, zeros)
    fault = f"with the proof {false}, which is invalid after {last}."
    rule = "The task checks the proof of each new block."
    return _ending(chain, rehashed(chain.blocks[-1], proof=false), f"{fault} {rule}")


def with_earlier_false_proof(chain: Chain) -> Forgery:
    """A right block follows the one with the false proof."""
    start, false, fault = with_false_proof(replace(chain, blocks=chain.blocks[:-1]), 0)
    link, proof = false["currentHash"], next_proof(false.proof)
    blocks = (*start.blocks, rehashed(chain.blocks[-1], previousHash=link, proof=proof))
    return Forgery(replace(chain, blocks=blocks), false, f"{fault} Do you check only the last one?")


def with_false_link(chain: Chain) -> Forgery:
    """The last block names another parent."""
    fault = "whose `previousHash` is not the hash of the block before."
    rule = "The task checks each new block against the previous one."
    return _ending(chain, rehashed(chain.blocks[-1], previousHash=_OTHER_HASH), f"{fault} {rule}")


def with_false_hash(chain: Chain) -> Forgery:
    """The last block has the hash of other data."""
    fault = "with an invalid `currentHash`. Compute the hash of each new block again."
    return _ending(chain, chain.blocks[-1].changed(currentHash=_OTHER_HASH), fault)


def with_false_sender(chain: Chain) -> Forgery:
    """The last transaction has no sender."""
    tip = chain.blocks[-1]
    entries = [*tip.entries[:-1], *map(_without_sender, tip.entries[-1:])]
    fault = "with a transaction that has no sender."
    rule = "The task accepts a block only if all its transactions are valid."
    return _ending(chain, rehashed(tip, transaction=entries), f"{fault} {rule}")


def with_spent_transaction(chain: Chain) -> Forgery:
    """The last block repeats a transaction of its parent."""
    parent, tip = chain.blocks[-2:]
    fault = "that repeats a transaction of the block before. The task rejects spent transactions."
    return _ending(chain, rehashed(tip, transaction=tip.entries[:-1] + parent.entries[:1]), fault)


def _without_sender(entry: object) -> object:
    if isinstance(entry, list | tuple):
        return type(entry)(map(_without_sender, entry))
    if isinstance(entry, dict):
        return {key: _without_sender(each) for key, each in entry.items()}
    return entry.replace(SENDER, "") if isinstance(entry, str) else entry
