"""A verifier of the coin rule, written from docs/reference/peer-protocol.md alone."""

import hashlib
import re
import struct
from collections import Counter
from functools import cache

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey

HEADER = struct.Struct(">I32s32sQIQ")
PAYMENT = struct.Struct(">32s32sQQQQ")
NOTE = re.compile(r"[^|\u2028\u2029\x00-\x1f\x7f-\x9f]{0,70}")
P = 2**255 - 19
D = -121665 * pow(121666, -1, P) % P


def sha256(data: bytes) -> bytes:
    return hashlib.sha256(data).digest()


def merkle_root(leaves: list[bytes]) -> bytes:
    """The tree hash of RFC 6962."""
    if len(leaves) == 1:
        return sha256(b"\0" + leaves[0])
    split = 1 << ((len(leaves) - 1).bit_length() - 1)
    return sha256(b"\1" + merkle_root(leaves[:split]) + merkle_root(leaves[split:]))


def expand(bits: int) -> int:
    return (bits & 0x7FFFFF) << 8 * (bits >> 24) >> 24


def compact(target: int) -> int:
    size = target.bit_length() // 8 + 1  # Leaves the sign bit clear.
    return size << 24 | target << 24 >> 8 * size


def address(key: bytes) -> str:
    """The key in bech32m (BIP 350)."""
    data = [int.from_bytes(key, "big") << 4 >> shift & 31 for shift in range(255, -1, -5)]
    check = 1
    for symbol in [*(c >> 5 for c in b"ns"), 0, *(c & 31 for c in b"ns"), *data, *bytes(6)]:
        top, check = check >> 25, (check & 0x1FFFFFF) << 5 ^ symbol
        for bit, term in enumerate((0x3B6A57B2, 0x26508E6D, 0x1EA119FA, 0x3D4233DD, 0x2A1462B3)):
            check ^= term * (top >> bit & 1)
    data += [(check ^ 0x2BC830A3) >> shift & 31 for shift in range(25, -1, -5)]
    return "ns1" + "".join("qpzry9x8gf2tvdw0s3jn54khce6mua7l"[symbol] for symbol in data)


@cache
def is_small_order(key: bytes) -> bool:
    """Whether the key, canonical or not, is a point that three doublings make neutral."""
    y = int.from_bytes(key, "little") % 2**255
    for _ in range(3):
        xx = (y * y - 1) * pow(D * y * y + 1, -1, P) % P
        if pow(xx, (P - 1) // 2, P) > 1:
            return False  # No point has this y.
        y = (y * y + xx) * pow(1 - D * xx * y * y, -1, P) % P
    return y == 1


def read_payment(raw: bytes, genesis: bytes) -> tuple[bytes, bytes, int, int, int]:
    """Payer, payee, amount, fee and sequence number of a well-formed, signed payment."""
    assert len(raw) >= PAYMENT.size + 64, "short payment"
    payer, payee, amount, fee, sequence, _salt = PAYMENT.unpack_from(raw)
    assert amount >= 1, "amount"
    assert not is_small_order(payer), "payer of small order"
    assert not is_small_order(payee), "payee of small order"
    try:
        assert NOTE.fullmatch(raw[PAYMENT.size : -64].decode()), "note"
        Ed25519PublicKey.from_public_bytes(payer).verify(raw[-64:], genesis + raw[:-64])
    except (UnicodeDecodeError, InvalidSignature) as error:
        raise AssertionError(repr(error)) from error
    return payer, payee, amount, fee, sequence


def balances(
    blocks: list[tuple[bytes, list[bytes]]], network: str = "nonsuch", block_seconds: int = 10
) -> dict[bytes, int]:
    """Assert every rule that needs no clock, and return the balances that are not zero."""
    assert blocks, "no genesis"
    assert all(len(header) == HEADER.size for header, _ in blocks), "size of a header"
    header, transactions = blocks[0]
    bits = HEADER.unpack(header)[4]
    root = merkle_root([network.encode(), block_seconds.to_bytes(8, "big")])
    assert header == HEADER.pack(2, bytes(32), root, 0, bits, 0), "genesis"
    assert not transactions, "transactions in the genesis"
    genesis = parent = sha256(header)
    easiest, parent_time, interval = expand(bits), 0, block_seconds
    coins: Counter[bytes] = Counter()
    paid: Counter[bytes] = Counter()
    for height, (header, transactions) in enumerate(blocks[1:], 1):
        target = expand(bits) * (19 * block_seconds + interval) // (20 * block_seconds)
        version, previous, root, time, bits, _nonce = HEADER.unpack(header)
        assert version == 2, "version"
        assert previous == parent, "previous id"
        assert time >= parent_time, "time"
        assert bits == compact(max(1, min(target, easiest))), "target"
        parent, parent_time, interval = sha256(header), time, time - parent_time
        assert int.from_bytes(parent, "big") <= expand(bits), "proof of work"
        assert transactions, "no coinbase"
        assert root == merkle_root([sha256(raw) for raw in transactions]), "Merkle root"
        coinbase, *payments = transactions
        miner, reward = coinbase[:32], 50
        assert coinbase[32:] == height.to_bytes(8, "big"), "coinbase"
        assert not is_small_order(miner), "miner of small order"
        assert sum(map(len, payments)) <= 250_000, "size of the payments"
        for raw in payments:
            payer, payee, amount, fee, sequence = read_payment(raw, genesis)
            assert sequence == paid[payer], "sequence number"
            assert coins[payer] >= amount + fee, "too few coins"
            paid[payer] += 1
            coins[payer] -= amount + fee
            coins[payee] += amount
            reward += fee
        coins[miner] += reward
    return dict(+coins)
