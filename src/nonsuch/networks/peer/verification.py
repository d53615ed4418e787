"""Checks each block in a peer's journal as a block from another peer. A restart checks less."""

from __future__ import annotations

import math

import msgspec

from nonsuch.chain.validation import InvalidBlock
from nonsuch.chain.verification import BrokenRule, StoredChain, ValidChain, Verifier
from nonsuch.errors import LocalError
from nonsuch.networks.peer.block import read_header
from nonsuch.networks.peer.dialects import ledger as dialect_records
from nonsuch.networks.peer.original import GENESIS_HASHES, GENESIS_INDEX
from nonsuch.networks.peer.original_chain import OriginalChain
from nonsuch.networks.peer.records import BlocksSetAside, ChainRecord, decode_record
from nonsuch.networks.peer.server.shared_state import new_ledger
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.support.text.formatting import plural
from nonsuch.work.presets import PEER_TARGET


def _verify(stored: StoredChain) -> ValidChain | BrokenRule:
    options = {**stored.options, "coins": stored.owner.endswith("--coins")}
    ledger = new_ledger(PeerSettings(**options))  # type: ignore[arg-type]
    records = [record for record in stored.records if isinstance(record, ChainRecord)]
    asides_left = sum(isinstance(record, BlocksSetAside) for record in records)
    for record in records:
        if isinstance(record, BlocksSetAside):
            ledger.set_aside(record.after)
            asides_left -= 1
            continue
        height, block_id = None, ""
        try:
            header = read_header(record.data)
            parent = ledger.tree.entry(header.parent)
            height, block_id = parent.height + 1 if parent else None, header.id.hex()
            ledger.restore_untrusted(record, header, math.inf if asides_left else stored.unix)
        except (InvalidBlock, msgspec.DecodeError) as error:
            return BrokenRule(height, block_id, getattr(error, "rule", "form"), str(error))
    tree, tip = ledger.tree, ledger.tip
    return ValidChain(tip.height, tip.block.id.hex(), tip.chainwork, len(tree) - tip.height - 1)


def _verify_dialect(stored: StoredChain) -> ValidChain | BrokenRule:
    chain = OriginalChain(_dialect_of(stored), "")
    blocks = [one.block for one in stored.records if isinstance(one, dialect_records.ChainBlock)]
    for position, block in enumerate(sorted(blocks, key=lambda block: block.index)):
        height = block.index - GENESIS_INDEX
        # Journals of early releases have no genesis.
        add = chain.begin if position == height == 0 else chain.append
        try:
            add(block)
        except (InvalidBlock, ValueError) as error:  # The latter if times are missing.
            return BrokenRule(
                height, block.current_hash, getattr(error, "rule", "form"), str(error)
            )
    unchecked = ["whether a peer has rewritten the chain: a dialect's proofs fit any content"]
    if untimed := sum(not block.times for block in chain.blocks[1:]):
        unchecked.append(
            f"the transactions of {plural(untimed, 'block')}: a block's hash includes the times of"
            " its transactions, which are not stored"
        )
    work = chain.height * PEER_TARGET.work
    return ValidChain(chain.height, chain.tip.current_hash, work, unchecked=tuple(unchecked))


def _dialect_of(stored: StoredChain) -> str:
    """A journal of format 1 does not name its dialect."""
    named = stored.owner.split()[-1]
    possible = [named] if named in GENESIS_HASHES else [*GENESIS_HASHES]
    if (dialect := str(stored.options.get("dialect", named))) not in possible:
        raise LocalError(
            f"a {stored.owner} wrote the journal: use --dialect {' or '.join(possible)}"
        )
    return dialect


_OPTIONS = "target", "network"
_COIN_OPTIONS = *_OPTIONS, "coins", "block_seconds", "retarget", "reward"
COMMITTED = Verifier(_verify, decode_record, _OPTIONS, ("genesis",))
COINS = Verifier(_verify, decode_record, _COIN_OPTIONS, ("genesis",))
DIALECT = Verifier(_verify_dialect, dialect_records.decode_record, ("dialect",))
