"""Checks a coordinator's journal: as a restart does, and also against the clock."""

from __future__ import annotations

from nonsuch.chain.validation import InvalidBlock, check_timestamp
from nonsuch.chain.verification import BrokenRule, StoredChain, ValidChain, Verifier
from nonsuch.networks.coordinator.header import Header, HeaderBlock
from nonsuch.networks.coordinator.ledger import HeaderLedger
from nonsuch.networks.coordinator.records import decode_record
from nonsuch.networks.coordinator.settings import CoordinatorSettings

_UNCHECKED = ("the Merkle roots: each depends on a random extranonce that is not stored",)


def _verify(stored: StoredChain) -> ValidChain | BrokenRule:
    settings = CoordinatorSettings(**stored.options)  # type: ignore[arg-type]
    ledger, ahead_seconds = HeaderLedger(settings), settings.ahead_seconds_max
    for header in stored.records:
        assert isinstance(header, Header)
        block = HeaderBlock(header)
        try:
            check_timestamp(block.timestamp, (), stored.unix, ahead_seconds_max=ahead_seconds)
            ledger.append(block)
        except InvalidBlock as error:
            return BrokenRule(ledger.height + 1, block.id.hex(), error.rule, str(error))
    if not ledger.work:
        return ValidChain()
    return ValidChain(ledger.height, ledger.tip.hex(), ledger.work, unchecked=_UNCHECKED)


_OPTIONS = "target", "retarget", "spacing_seconds", "period_blocks", "half_life_seconds"
VERIFIER = Verifier(_verify, decode_record, _OPTIONS, ("target", "work"))
