"""The task's rules for the blocks that a checked peer makes. Each check raises its finding.

The task says what `currentHash` is made of, but not how a list of transactions is written. So the
checker tries the usual ways. A hash is wrong only if it cannot be one of SHA-256, repeats, or is
exactly that of other data. A hash that the checker cannot compute gets advice.
"""

from __future__ import annotations

import hashlib
import itertools
import json
import re
from collections import Counter
from collections.abc import Iterator

from nonsuch.checking import Advice, Wrong
from nonsuch.checking.links import shown
from nonsuch.extras.homework.peer.answer_parser import FIELDS, SENDER, RawBlock, RawChain, number_in
from nonsuch.networks.peer.block import BLOCK_TRANSACTIONS
from nonsuch.networks.peer.dialects.proof_mistakes import explain_proofs
from nonsuch.networks.peer.original import GENESIS_INDEX, json_hash, proves

HASHED = ("previousHash", "transaction", "proof")

HASH_RULE = "The task asks for SHA-256 of previousHash + transactions + proof."

_HASH = re.compile(r"(0x)?[0-9a-fA-F]{50,64}|[0-9]{70,78}|[\w+/-]{43}=?|b['\"].{33,129}")
"""256 bits in hex (Java may drop zeros), as a number, in base64, or as Python's bytes."""


def check_form(chain: RawChain, *, may_be_printed: bool) -> None:
    """The answer of a new peer to `pb`."""
    first = chain.blocks[0]
    # The task says that the genesis has no previous hash.
    if missing := [name for name in FIELDS if not first.key(name) and name != "previousHash"]:
        text = f"Your block lacks {', '.join(missing)}. The task's blocks have {', '.join(FIELDS)}."
        raise Wrong(text, goes_on=True)
    if chain.is_printed and not may_be_printed:
        text = "You send the chain as `str` writes it. The task asks for JSON: use json.dumps."
        raise Wrong(text, goes_on=True)
    if number_in(first["index"]) != GENESIS_INDEX:
        raise Wrong("The task gives the first block the index 1.", goes_on=True)
    if misspelt := [name for name in FIELDS if first.key(name) not in (name, "")]:
        raise Advice(f"The task's example writes `{misspelt[0]}`, not `{first.key(misspelt[0])}`.")


def check_proofs(pairs: list[tuple[int, int]], chain: RawChain) -> None:
    """These pairs of proofs, which are a part of the chain."""
    for old, new in pairs:
        if not proves(old, new):
            again = "You make a block with the old proof, before a new one has come."
            cause = again if old == new else explain_proofs(chain.pairs)
            rule = "The hash of newProof**2 - previousProof**2 must begin with 00."
            raise Wrong(f"Your proof {new} is invalid after {old}. {cause or rule}")


def repeated_contents(chain: RawChain, contents: set[str]) -> list[str]:
    """Those of the contents that the chain has more than once."""
    return [text for text, count in Counter(chain.holding(contents)).items() if count > 1]


def check_transactions(chain: RawChain, contents: set[str]) -> None:
    """At most five in a block, and each only once."""
    if (most := max(len(block.holding(contents)) for block in chain.blocks)) > BLOCK_TRANSACTIONS:
        raise Wrong(f"One of your blocks has {most} transactions. The task allows at most five.")
    if twice := repeated_contents(chain, contents):
        raise Wrong(
            f"The content {twice[0]} is in your chain more than once. Delete the transactions"
            " of a new block from the mempool."
        )


def check_fields(chain: RawChain, contents: set[str]) -> None:
    """The fields of the blocks after the first. Later steps go on in any case."""
    for parent, block in itertools.pairwise(chain.blocks):
        for fault in _block_faults(parent, block, contents):
            raise Wrong(fault, sent="pb", came=shown(block.fields), goes_on=True)


def _block_faults(parent: RawBlock, block: RawBlock, contents: set[str]) -> Iterator[str]:
    """A field that the parent lacks too is the subject of the step print."""
    if lost := [n for n in FIELDS if not block.key(n) and (parent.key(n) or n == "previousHash")]:
        yield f"Your new block lacks {', '.join(lost)}."
    if block["index"] is not None and block["index"] == parent["index"]:
        yield f"Two of your blocks have the index {shown(block['index'])}. It must be unique."
    if block.key("timestamp") and not re.search("[0-9]", str(block["timestamp"])):
        yield f"Your `timestamp` is {shown(block['timestamp'])!r}, which is not a time."
    if not block["transaction"]:
        yield "You make a block without transactions. Check the mempool before you make a block."
    if block.holding(contents) and SENDER not in str(block["transaction"]):
        yield f"The transactions in your block lack their sender, {SENDER}."
    yield from _hash_faults(parent, block)


def _hash_faults(parent: RawBlock, block: RawBlock) -> Iterator[str]:
    own, named = block["currentHash"], block["previousHash"]
    if not block.key("currentHash"):
        return
    if not _HASH.fullmatch(str(own)):
        yield f"Your `currentHash` is {shown(own)!r}, which is not a hash. {HASH_RULE}"
    if own == parent["currentHash"]:
        yield f"Two of your blocks have the same `currentHash`. {HASH_RULE}"
    is_other = named in (own, parent["previousHash"]) or not _HASH.fullmatch(str(named))
    if is_other and named != parent["currentHash"]:
        yield f"Your `previousHash` is {shown(named)!r}, which is not the hash of the block before."
    if lacking := _fields_not_hashed(block):
        yield f"Your `currentHash` is computed without `{'` and `'.join(lacking)}`. {HASH_RULE}"


def _fields_not_hashed(block: RawBlock) -> list[str]:
    if is_hashed(block):
        return []
    for values in itertools.product(*((block[name], "", [], None) for name in HASHED)):
        fields = dict(zip(HASHED, values, strict=True))
        if is_hashed(block.changed(**fields)):
            return [name for name in HASHED if fields[name] != block[name]]
    return []


def advise_on_hashes(chain: RawChain) -> None:
    """Hashes that may be right, but that the checker cannot compute."""
    parent, block = chain.blocks[-2:]
    if block.key("currentHash") and not is_linked(parent, block):
        raise Advice(
            "Your `previousHash` is neither the `currentHash` of the block before, nor the hash"
            " of that block as JSON. Other peers cannot check it."
        )
    if block.key("currentHash") and not is_hashed(block):
        text = f"The checker cannot compute your `currentHash` from your block. {HASH_RULE}"
        raise Advice(text, sent="pb", came=shown(block.fields))


def is_linked(parent: RawBlock, block: RawBlock) -> bool:
    """Whether a block names its parent in one of the two usual ways."""
    return block["previousHash"] in _allowed_parent_hashes(parent)


def is_hashed(block: RawBlock) -> bool:
    """Whether the checker can compute the block's `currentHash`."""
    return _hash_variant_index(block) is not None


def relinked(block: RawBlock, old: RawBlock, new: RawBlock, proof: int) -> RawBlock:
    """The child of the `old` parent as a child of the `new` one, with this proof."""
    way = _allowed_parent_hashes(old).index(block["previousHash"]) if is_linked(old, block) else 0
    return rehashed(block, previousHash=_allowed_parent_hashes(new)[way], proof=proof)


def _allowed_parent_hashes(parent: RawBlock) -> tuple[object, str]:
    return parent["currentHash"], _sha256(json.dumps(parent.fields, sort_keys=True, default=str))


def rehashed(block: RawBlock, **fields: object) -> RawBlock:
    """A block with other fields. It has the right hash, if the program's way to hash is known."""
    new, way = block.changed(**fields), _hash_variant_index(block)
    return new if way is None else new.changed(currentHash=_hash_variants(new)[way])


def _hash_variant_index(block: RawBlock) -> int | None:
    own, hashes = str(block["currentHash"]).lower(), _hash_variants(block)
    return hashes.index(own) if own in hashes else None


def _hash_variants(block: RawBlock) -> list[str]:
    """The task's hash for each usual way to write its parts, and that of the whole block."""
    previous, entries, proof = (block[name] for name in HASHED)
    texts = list(map(str, block.entries))
    lists = [
        str(entries),
        *(gap.join(texts) for gap in ("", ",", " ", "|")),
        *(f"[{gap.join(texts)}]" for gap in (",", ", ")),
        *(json.dumps(entries, default=str, separators=pair) for pair in (None, (",", ":"))),
    ]
    hashes = [way(f"{previous}{listed}{proof}") for listed in lists for way in (_sha256, json_hash)]
    rest = {key: value for key, value in block.fields.items() if key != block.key("currentHash")}
    wholes = (json.dumps(rest, default=str, sort_keys=is_sorted) for is_sorted in (True, False))
    return [*hashes, *map(_sha256, wholes)]


def _sha256(text: str) -> str:
    return hashlib.sha256(text.encode(errors="replace")).hexdigest()
