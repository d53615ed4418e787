"""Proofs and chains that break one rule of the task, and are right in all other ways."""

from __future__ import annotations

import functools
import itertools
import re
from collections.abc import Iterable
from dataclasses import replace
from enum import Enum
from typing import NamedTuple

from nonsuch.checking import Wrong
from nonsuch.checking.links import shown
from nonsuch.extras.homework.peer.answer_parser import SENDER, RawBlock, RawChain
from nonsuch.extras.homework.peer.block_rules import rehashed, relinked
from nonsuch.networks.peer.original import json_hash, next_proof, proves
from nonsuch.work import presets

_OTHER_HASH = json_hash("another block")

_LINK_RULE = "The task checks each new block against the previous one."
_SENDER_RULE = "The task accepts a block only if all its transactions are valid."


class Fault(Enum):
    """What is invalid in a block. The value continues "Block 3 has"."""

    NO_ZERO = "a proof whose hash does not begin with 0"
    ONE_ZERO = "a proof whose hash begins with only one 0"
    OLD_PROOF = "the proof of the block before"
    LINK = "a wrong `previousHash`"
    OLD_LINK = "the `previousHash` of the block before"
    SENDER = "a transaction without a sender"
    EDITED = "a transaction whose sender was removed after hashing"
    HASH = "a wrong `currentHash`"
    SPENT = "a transaction of the block before"


class Forgery(NamedTuple):
    """A `chain` with a false `block`. The `fault` continues "You accept a neighbour's block"."""

    chain: RawChain
    block: RawBlock
    fault: str


def check_refused(forgeries: Iterable[Forgery], chain: RawChain) -> None:
    """Raises `Wrong` if the peer's chain has one of the false blocks."""
    marks = [block.marks for block in chain.blocks]
    for forgery in forgeries:
        if forgery.block.marks in marks:
            sent = f"a chain with {shown(forgery.block.fields)}"
            raise Wrong(f"You accept a neighbour's block {forgery.fault}", sent=sent)


@functools.lru_cache
def valid_proof(last: int, skipped: int = 0) -> int:
    """The smallest valid proof, or a later one."""
    if not skipped:
        return next_proof(last)
    return next(n for n in itertools.count(valid_proof(last, skipped - 1) + 1) if proves(last, n))


@functools.lru_cache
def false_proof(last: int, zeros: int) -> int:
    """A number whose hash begins with this many zeros. It is no proof after the next one either.

    Without a zero at its start, the hash has two right after it.
    """
    puzzle, following = presets.peer(last), valid_proof(last)
    return next(
        number
        for number in itertools.count(1)
        if re.match("0[^0]" if zeros else "[^0]00", puzzle.digest(number).hex())
        and not proves(following, number)
    )


def forged(chain: RawChain, fault: Fault, number: int = 0, entry: int = -1) -> Forgery:
    """The chain with a fault in block `number`, or else in the last. The genesis is block 1.

    The blocks after it are valid children of the false block. `entry` chooses the transaction.
    """
    number = number or len(chain.blocks)
    *blocks, right = chain.blocks[:number]
    false, text = _forge_block(blocks[-1], right, fault, entry)
    if false.marks == right.marks:  # The block lacks the field, so it is still right.
        return forged(chain, Fault.NO_ZERO, number)
    blocks.append(false)
    for parent, block in itertools.pairwise(chain.blocks[number - 1 :]):
        last = blocks[-1].proof
        proof = block.proof if proves(last, block.proof) else valid_proof(last)
        blocks.append(relinked(block, parent, blocks[-1], proof))
    hint = " Do you check only the last one?" * (number < len(blocks))
    return Forgery(replace(chain, blocks=tuple(blocks)), false, text + hint)


def _forge_block(
    parent: RawBlock, block: RawBlock, fault: Fault, entry: int
) -> tuple[RawBlock, str]:
    match fault:
        case Fault.NO_ZERO | Fault.ONE_ZERO | Fault.OLD_PROOF:
            last = parent.proof
            proof = last if fault is Fault.OLD_PROOF else false_proof(last, fault is Fault.ONE_ZERO)
            text = f"with the proof {proof}, which is invalid after {last}."
            return rehashed(block, proof=proof), f"{text} The task checks the proof of each block."
        case Fault.LINK | Fault.OLD_LINK:
            link = (fault is Fault.OLD_LINK and parent["previousHash"]) or _OTHER_HASH
            text = f"whose `previousHash` is not the hash of the block before. {_LINK_RULE}"
            return rehashed(block, previousHash=link), text
        case Fault.SENDER | Fault.EDITED:
            entries = block.entries
            if entries:
                entries[entry % len(entries)] = _without_sender(entries[entry % len(entries)])
            change = RawBlock.changed if fault is Fault.EDITED else rehashed
            text = f"with a transaction that has no sender. {_SENDER_RULE}"
            return change(block, transaction=entries), text
        case Fault.HASH:
            text = "with an invalid `currentHash`. Compute the hash of each new block again."
            return block.changed(currentHash=_OTHER_HASH), text
        case Fault.SPENT:
            text = "that repeats a transaction of the block before."
            false = rehashed(block, transaction=block.entries[:-1] + parent.entries[:1])
            return false, f"{text} The task rejects spent transactions."


def _without_sender(entry: object) -> object:
    if isinstance(entry, list | tuple):
        return type(entry)(map(_without_sender, entry))
    if isinstance(entry, dict):
        return {key: _without_sender(value) for key, value in entry.items()}
    return entry.replace(SENDER, "") if isinstance(entry, str) else entry
