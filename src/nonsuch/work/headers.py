"""Bitcoin's block header: its 80 bytes, read from what nodes and explorers print, and shown.

A header has each field with its lowest byte first. Nodes and explorers show each with its highest
byte first, also the two hashes. The names in JSON are those of Bitcoin Core (`getblockheader`,
`getblock`), of Esplora and mempool.space (`/block/HASH`), and of blockchain.info.
"""

from __future__ import annotations

import re
import struct
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import NamedTuple

from nonsuch.errors import LocalError, plain_number
from nonsuch.work.json_text import loaded
from nonsuch.work.puzzle import DIGEST_SIZE, as_bytes, sha256d
from nonsuch.work.target import Target

Block = Mapping[str, object] | str | bytes
"""A header or a whole block: as bytes, as hex digits, as JSON, or as a dictionary."""

LAYOUT = struct.Struct("<I32s32sIII")
SIZE = LAYOUT.size
NONCE_SIZE = 4

TEXT_BYTES_MAX = 64 * 2**20
"""Sixteen times the largest block: JSON with all transactions is several times as long as they."""


class Field(NamedTuple):
    """A field's name, its place in the header, and its names in JSON."""

    name: str
    place: slice[int, int, None]
    keys: tuple[str, ...]


FIELDS = VERSION, PREVIOUS, MERKLE_ROOT, TIME, BITS, NONCE = (
    Field("version", slice(0, 4), ("version", "ver")),
    Field("previous hash", slice(4, 36), ("previousblockhash", "prev_block")),
    Field("Merkle root", slice(36, 68), ("merkleroot", "merkle_root", "mrkl_root")),
    Field("time", slice(68, 72), ("time", "timestamp")),
    Field("bits", slice(72, 76), ("bits",)),
    Field("nonce", slice(76, 80), ("nonce",)),
)

_FORMS = "give hex digits, or the JSON of `getblockheader`, `getblock` or an Esplora explorer"

_NOT_TEXT = rb"[\x00-\x08\xf8-\xff]"

_COINBASE = rb"(?s).{4,11}\x01\x00{32}\xff{4}"
"""What follows the header in a block: the number of transactions (not if it is merge-mined), and
the coinbase's version, its mark of BIP 144, and its one input, which spends nothing."""


def read(block: Block) -> bytes:
    """The header's 80 bytes, or 76 if it has no nonce. Raises `LocalError` for anything else."""
    found = _opened(block)
    if not isinstance(found, bytes):
        fields = FIELDS if found.get("nonce") is not None else FIELDS[:-1]
        return b"".join(_field_bytes(each, found) for each in fields)
    if len(found) == DIGEST_SIZE:
        raise LocalError(
            f"a header has {SIZE} bytes, and {found.hex()[:24]}… is as long as a hash:"
            " `bitcoin-cli getblockheader HASH` prints the header of a block"
        )
    # A header with some bytes too many is a mistake, and must not pass as a block.
    if len(found) not in (SIZE, SIZE - NONCE_SIZE) and not re.match(_COINBASE, found[SIZE:]):
        raise LocalError(
            f"a header has {SIZE} bytes, or {SIZE - NONCE_SIZE} without its nonce; this one has"
            f" {len(found)}, and is not a whole block either: {_FORMS}"
        )
    return found[:SIZE]


def claim_of(block: Block) -> str | None:
    """The id that a block's JSON names; None if it names none."""
    found = _opened(block)
    for key in ("hash", "id"):
        if not isinstance(found, bytes) and found.get(key) is not None:
            return _hash_digits(key, found[key])
    return None


def is_json_of_block(message: bytes) -> bool:
    """Whether this message is JSON with all fields of a header."""
    try:
        return b'"bits"' in message and _is_json(message) and bool(read(message))
    except LocalError:
        return False


def number_of(field: Field, header: bytes) -> int:
    """The value of a field."""
    return int.from_bytes(header[field.place], "little")


def target_of(header: bytes) -> Target:
    """The target that a header names. Raises `LocalError` if its bits are invalid."""
    return Target.from_bits(number_of(BITS, read(header)))


def id_of(header: bytes) -> str:
    """The id of a whole header, as explorers show it."""
    return sha256d(header)[::-1].hex()


def value_of(field: Field, header: bytes) -> int | str:
    """A field as `getblockheader` shows it."""
    if field in (PREVIOUS, MERKLE_ROOT, BITS):
        return header[field.place][::-1].hex()
    return int.from_bytes(header[field.place], "little", signed=field is VERSION)


def lines_of(header: bytes) -> list[str]:
    """A whole header field by field, in lines of less than 80 characters."""
    time = datetime.fromtimestamp(number_of(TIME, header), UTC)
    notes = {
        VERSION.name: f" (0x{number_of(VERSION, header):08x})",
        TIME.name: f" ({time:%Y-%m-%d %H:%M:%S} UTC)",
        BITS.name: f" ({number_of(BITS, header)})",
    }
    lines = ["header   bytes as they are hashed = value as explorers show it"]
    for field in FIELDS:
        hashed = f"  {field.name.split()[0].lower() + ':':10}{header[field.place].hex()}"
        value = f"= {value_of(field, header)}{notes.get(field.name, '')}"
        is_long = field in (PREVIOUS, MERKLE_ROOT)
        lines += [hashed, f"{'':10}{value}"] if is_long else [f"{hashed} {value}"]
    return lines


def _opened(block: Block) -> Mapping[str, object] | bytes:
    """The fields of JSON, or the bytes of all other forms."""
    if isinstance(block, Mapping):
        return _unwrapped(block)
    data = as_bytes(block, "a header")
    if len(data) > TEXT_BYTES_MAX:
        raise LocalError(f"the block has more than {TEXT_BYTES_MAX} bytes: give only its header")
    # A node's answer for an unknown block may have 80 characters too.
    is_raw = len(data) in (SIZE, SIZE - NONCE_SIZE) and not isinstance(block, str)
    if re.search(_NOT_TEXT, data) or (is_raw and not re.fullmatch(rb'\{"[ -~]*\}\s*', data)):
        return data
    if _is_json(data):
        return _unwrapped(loaded(data, "the block", "give the whole output for one block"))
    return _from_hex(data.decode("utf-8-sig", "replace"))


def _is_json(data: bytes) -> bool:
    return re.match(rb'(\xef\xbb\xbf)?\s*[{["]', data) is not None


def _unwrapped(value: object) -> Mapping[str, object] | bytes:
    """The block in a list of one, or in an answer of JSON-RPC."""
    if isinstance(value, list):
        if len(value) != 1:
            raise LocalError(f"the JSON is a list of {len(value)} entries: give one block")
        value = value[0]
    if isinstance(value, Mapping):
        if value.get("error"):
            raise LocalError(f"the JSON has an error in place of a block: {value['error']!r:.100}")
        value = value.get("result", value)
    if isinstance(value, Mapping):
        return value
    if isinstance(value, str):
        return _from_hex(value)
    raise LocalError(f"the JSON has {value!r:.40} in place of a block: {_FORMS}")


def _from_hex(text: str) -> bytes:
    digits = re.sub(r"(?<!\S)0[xX]|\s+", "", text)
    if wrong := re.search("[^0-9a-fA-F]", digits):
        raise LocalError(
            f"a header has {SIZE} bytes; this message is not JSON, and its {wrong[0]!a} is not a"
            f" hex digit: {_FORMS}"
        )
    if len(digits) % 2:
        raise LocalError(f"a header has {2 * SIZE} hex digits, not {len(digits)}: copy it again")
    return bytes.fromhex(digits)


def _field_bytes(field: Field, block: Mapping[str, object]) -> bytes:
    key = next((key for key in field.keys if key in block), None)
    # The first block has no previous hash: Bitcoin Core leaves it out, and Esplora writes null.
    if field is PREVIOUS and (block[key] is None if key else block.get("height") in (0, "0")):
        return bytes(DIGEST_SIZE)
    if key is None:
        raise LocalError(f'the block has no "{field.keys[0]}": add it, or {_FORMS}')
    if field in (PREVIOUS, MERKLE_ROOT):
        return bytes.fromhex(_hash_digits(key, block[key]))[::-1]
    return _word(key, block[key]).to_bytes(4, "little")


def _hash_digits(key: str, value: object) -> str:
    found = isinstance(value, str) and re.fullmatch("(?:0x)?([0-9a-f]{64})", value.strip().lower())
    if not found:
        raise LocalError(f'the block\'s "{key}" must be 64 hex digits, not {value!r:.80}')
    return found[1]


def _word(key: str, value: object) -> int:
    """A number of 32 bits. Some programs print it with a sign."""
    number = _from_text(key, value.strip().lower()) if isinstance(value, str) else value
    number = plain_number(number)
    if isinstance(number, float) and number.is_integer():
        number = int(number)
    if type(number) is not int or not -(2**31) <= number < 2**32:
        unit = ", in seconds since 1970" if key in TIME.keys else ""
        raise LocalError(
            f'the block\'s "{key}" must be a whole number of 32 bits{unit}, not {value!r:.40}'
        )
    # As decimal numbers, these bits would ask for more than 200 zero bits.
    if key in BITS.keys and not isinstance(value, str) and 15_000_000 <= number < 21_000_000:
        raise LocalError(f'the block\'s "bits" look like hex digits: write "{number}" in quotes')
    return number % 2**32


def _from_text(key: str, text: str) -> int | None:
    is_eight = re.fullmatch("[0-9a-f]{8}", text)
    if re.fullmatch("0x[0-9a-f]{1,8}", text) or (is_eight and key in BITS.keys):
        return int(text, 16)
    if is_eight:
        raise LocalError(
            f'the block\'s "{key}" is the text "{text}": write "0x{text}" for hex digits, or a'
            " decimal number without quotes"
        )
    return int(text) if re.fullmatch("-?[0-9]{1,10}", text) else None
