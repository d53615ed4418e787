"""Long ids: the id of a transaction, followed by its bytes, all in hex.

An id alone says nothing about a transaction that no peer has. With its bytes, a client can send it
again, and a peer can find its rival. The id is their checksum: with one wrong digit, the bytes
would be a rival of the true payment, and the wallet would advise paying again.
"""

from __future__ import annotations

import re

from nonsuch.errors import LocalError
from nonsuch.networks.peer.block import ID_BYTES, PAYMENT_BYTES_MAX, key_of
from nonsuch.networks.peer.messages import SubmitPayment, SubmitTransaction

Submission = SubmitTransaction | SubmitPayment

_PLAIN = re.compile(rb"([a-zA-Z]{4}\d{4})\|([^|]*)\|(\d{1,19})")


def long_id(request: Submission) -> str:
    """The long id of the transaction in this request."""
    if isinstance(request, SubmitPayment):
        data = request.payment
    else:
        data = f"{request.sender}|{request.content}|{request.timestamp}".encode()
    return (key_of(data) + data).hex()


def read_id(text: str) -> tuple[bytes, Submission | None]:
    """The id, and the request if the text is a long id. Raises `LocalError` if it is invalid."""
    if not re.fullmatch("[0-9a-fA-F]{64,}", text := text.strip()):
        raise LocalError(f"ID must be 64 hex digits or a long id, not {text[:80]!r}: copy it again")
    key, digits = bytes.fromhex(text[: 2 * ID_BYTES]), text[2 * ID_BYTES :]
    if not digits:
        return key, None
    data = None if len(digits) % 2 else bytes.fromhex(digits)
    if data is None or key_of(data) != key or len(data) > PAYMENT_BYTES_MAX:
        raise LocalError(
            f"ID has {len(text):,} digits, but is not a valid long id: copy all of it again"
        )
    if plain := _PLAIN.fullmatch(data):
        sender, content = plain[1].decode(), plain[2].decode(errors="replace")
        return key, SubmitTransaction(sender, content, int(plain[3]))
    return key, SubmitPayment(data)
