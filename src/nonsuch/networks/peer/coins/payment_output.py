"""Payments for people and programs. They come from a peer, so their bytes may be invalid."""

from __future__ import annotations

from nonsuch.networks.peer.block import key_of
from nonsuch.networks.peer.coins.keys import SIGNATURE_BYTES, address_of
from nonsuch.networks.peer.coins.payment import COINBASE, PAYMENT_BYTES_MIN, Payment
from nonsuch.networks.peer.messages import PaymentStatus
from nonsuch.support.text.formatting import plural


def payment_fields(data: bytes) -> dict[str, object]:
    """A payment or a coinbase for `--json`."""
    fields: dict[str, object] = {"id": key_of(data).hex()}
    if len(data) == COINBASE.size:
        fields["miner"] = address_of(COINBASE.unpack(data)[0])
    elif len(data) >= PAYMENT_BYTES_MIN:
        payment = Payment.of(data)
        fields |= {"payer": address_of(payment.payer), "payee": address_of(payment.payee)}
        fields |= {"amount": payment.amount, "fee": payment.fee, "sequence": payment.sequence}
        fields |= {"note": payment.note, "signature": data[-SIGNATURE_BYTES:].hex()}
        fields |= {"payer_key": payment.payer.hex(), "payee_key": payment.payee.hex()}
    return fields


def state_text(status: PaymentStatus) -> str:
    """What has become of a payment."""
    rival = plural(status.rival_confirmations, "confirmation")
    hint = "" if status.payment else "; check the id"
    if status.state == "unknown" and status.reason:
        return f"unknown to this peer, which refuses it for now: {status.reason}"
    return {
        "unknown": "unknown to this peer, though it may be on its way" + hint,
        "waiting": "waits in the mempool",
        "confirmed": f"{plural(status.confirmations, 'confirmation')}, in block {status.height:,}",
        "dropped": f"dropped, and not paid so far: {status.reason}",
        "replaced": f"not paid: {status.reason}, and has {rival}",
    }[status.state]
