"""Bitcoin's block header: its 80 bytes, read from what nodes and explorers print, and shown.

A header has each field with its lowest byte first. Nodes and explorers show each with its highest
byte first, also the two hashes. The names in JSON are those of Bitcoin Core (`getblockheader`,
`getblock`), of Esplora and mempool.space (`/block/HASH`), of blockchain.info and BlockCypher, and
of libraries. Capitals and underscores in a name do not count: `merkleRoot` is `merkle_root`.
"""

from __future__ import annotations

import re
import struct
from collections.abc import Mapping
from contextlib import suppress
from itertools import islice
from typing import NamedTuple

from nonsuch.errors import LocalError
from nonsuch.support.basics.hex_digits import joined_digits
from nonsuch.support.basics.plain_numbers import plain_number
from nonsuch.work.json_messages import parse_json
from nonsuch.work.puzzle import DIGEST_SIZE, as_bytes, sha256d
from nonsuch.work.target import Target

BlockInput = Mapping[str, object] | str | bytes
"""A header or a whole block: as bytes, as hex digits, as JSON, or as a dictionary."""

LAYOUT = struct.Struct("<I32s32sIII")
SIZE = LAYOUT.size
NONCE_SIZE = 4

TEXT_BYTES_MAX = 64 * 2**20
"""Sixteen times the largest block: JSON with all transactions is several times as long as they."""

KEYS_MAX = 1000
"""The names of a block's JSON among which other spellings are found. A block has about twenty."""

_JSON_START = re.compile(rb'(\xef\xbb\xbf)?\s*[{["]')


class HeaderField(NamedTuple):
    """A field's name, its bytes in the header, and its names in JSON."""

    name: str
    span: slice[int, int, None]
    keys: tuple[str, ...]


_PREVIOUS_KEYS = (
    "previousblockhash",
    "prev_block",
    "prev_block_hash",
    "previous_block",
    "previous_hash",
    "prev_hash",
    "hashPrevBlock",
)

FIELDS = VERSION, PREVIOUS, MERKLE_ROOT, TIME, BITS, NONCE = (
    HeaderField("version", slice(0, 4), ("version", "ver", "nVersion")),
    HeaderField("previous hash", slice(4, 36), _PREVIOUS_KEYS),
    HeaderField(
        "Merkle root", slice(36, 68), ("merkleroot", "merkle_root", "mrkl_root", "hashMerkleRoot")
    ),
    HeaderField("time", slice(68, 72), ("time", "timestamp", "nTime")),
    HeaderField("bits", slice(72, 76), ("bits", "nBits")),
    HeaderField("nonce", slice(76, 80), ("nonce", "nNonce")),
)

_ID_KEYS = ("hash", "id")

_WRAPPERS = ("data", "blocks", "block")
"""Where an explorer's answer has its blocks, from the outside to the inside."""

_DATE = r"[0-9]{4}-[0-9]{2}-[0-9]{2}[T ][0-9]{2}:[0-9]{2}:[0-9]{2}(?:\.0+)?"
_ZONE = r"Z|UTC|GMT|[+-][0-9]{2}(?::?[0-9]{2})?"

_FORMS = "give hex digits, or the JSON of `getblockheader`, `getblock` or an Esplora explorer"

_NOT_TEXT = bytes([*range(0x09), *range(0xF8, 0x100)])

_COINBASE = rb"(?s).{4,11}\x01\x00{32}\xff{4}"
"""What follows the header in a block: the number of transactions (not if it is merge-mined), and
the coinbase's version, its mark of BIP 144, and its one input, which spends nothing."""


def read(block: BlockInput) -> bytes:
    """The header's 80 bytes, or 76 if it has no nonce. Raises `LocalError` for anything else."""
    parsed = _parse_block(block)
    if not isinstance(parsed, bytes):
        return _header_from_json(parsed)
    if len(parsed) == DIGEST_SIZE:
        raise LocalError(
            f"a header has {SIZE} bytes, and {parsed.hex()[:24]}… is as long as a hash:"
            " `bitcoin-cli getblockheader HASH` prints the header of a block"
        )
    # A header with some bytes too many is a mistake, and must not pass as a block.
    if len(parsed) not in (SIZE, SIZE - NONCE_SIZE) and not re.match(_COINBASE, parsed[SIZE:]):
        raise LocalError(
            f"a header has {SIZE} bytes, or {SIZE - NONCE_SIZE} without its nonce; this one has"
            f" {len(parsed)}, and is not a whole block either: {_FORMS}"
        )
    return parsed[:SIZE]


def claimed_id(block: BlockInput) -> str | None:
    """The id that a block's JSON names; None if it names none."""
    parsed = _parse_block(block)
    return None if isinstance(parsed, bytes) else _read_claimed_id(parsed)


def select_block(message: bytes, claimed: str | None) -> tuple[bytes, str]:
    """The block to check if the message has several, and a remark; else the message itself.

    It is the block with the `claimed` id, or else the one of the main chain.
    """
    blocks = _list_blocks(message)
    if len(blocks) == 1:
        return message, ""
    wanted = claimed and joined_digits(claimed).lower()
    matches = (block for block in blocks if wanted and _claimed_id_or_none(block) == wanted)
    if block := next(matches, None):
        import json

        return json.dumps(block).encode(), ""
    _parse_block(message)  # It fails if no single block is in the main chain.
    return message, (
        f"the JSON has {len(blocks)} blocks, and only the one of the main chain is checked:"
        " --hash ID chooses another one"
    )


def is_json_of_block(message: bytes) -> bool:
    """Whether this message is JSON with all fields of a header."""
    try:
        has_bits = _is_json(message) and (b'bits"' in message or b'Bits"' in message)
        return has_bits and bool(read(message))
    except LocalError:
        return False


def number_of(field: HeaderField, header: bytes) -> int:
    """The value of a field."""
    return int.from_bytes(header[field.span], "little")


def target_of(header: bytes) -> Target:
    """The target that a header names. Raises `LocalError` if its bits are invalid."""
    return Target.from_bits(number_of(BITS, read(header)))


def id_of(header: bytes) -> str:
    """The id of a whole header, as explorers show it."""
    return sha256d(header)[::-1].hex()


def value_of(field: HeaderField, header: bytes) -> int | str:
    """A field as `getblockheader` shows it."""
    if field in (PREVIOUS, MERKLE_ROOT, BITS):
        return header[field.span][::-1].hex()
    return int.from_bytes(header[field.span], "little", signed=field is VERSION)


def format_fields(header: bytes) -> list[str]:
    """A whole header field by field, in lines of less than 80 characters."""
    from datetime import UTC, datetime

    time = datetime.fromtimestamp(number_of(TIME, header), UTC)
    notes = {
        VERSION.name: f" (0x{number_of(VERSION, header):08x})",
        TIME.name: f" ({time:%Y-%m-%d %H:%M:%S} UTC)",
        BITS.name: f" ({number_of(BITS, header)})",
    }
    lines = ["header   bytes as they are hashed = value as explorers show it"]
    for field in FIELDS:
        hashed = f"  {field.name.split()[0].lower() + ':':10}{header[field.span].hex()}"
        value = f"= {value_of(field, header)}{notes.get(field.name, '')}"
        is_long = field in (PREVIOUS, MERKLE_ROOT)
        lines += [hashed, f"{'':10}{value}"] if is_long else [f"{hashed} {value}"]
    return lines


def _parse_block(block: BlockInput) -> Mapping[str, object] | bytes:
    """The fields of JSON, or the bytes of all other forms."""
    blocks = _list_blocks(block)
    # For a height, blockchain.info also lists the stale blocks.
    objects = (listed for listed in blocks if isinstance(listed, Mapping))
    main = [listed for listed in objects if listed.get("main_chain") is True]
    if len(main or blocks) != 1:
        raise LocalError(
            f"the JSON is a list of {len(blocks)} entries: give one block"
            + ", or choose one with `verify --hash ID`" * bool(blocks)
        )
    (selected,) = main or blocks
    if isinstance(selected, Mapping | bytes):
        return selected
    if isinstance(selected, str):
        return _parse_hex(selected)
    raise LocalError(f"the JSON has {selected!r:.40} in place of a block: {_FORMS}")


def _list_blocks(block: BlockInput) -> list[object]:
    """The values that should be blocks. Only JSON can have several."""
    if isinstance(block, Mapping):
        return _unwrap_blocks(block)
    data = as_bytes(block, "a header")
    if len(data) > TEXT_BYTES_MAX:
        raise LocalError(f"the block has more than {TEXT_BYTES_MAX} bytes: give only its header")
    # A node's answer for an unknown block may have 80 characters too.
    is_raw = len(data) in (SIZE, SIZE - NONCE_SIZE) and not isinstance(block, str)
    is_binary = any(byte in data for byte in _NOT_TEXT)
    if is_binary or (is_raw and not re.fullmatch(rb'\{"[ -~]*\}\s*', data)):
        return [data]
    if _is_json(data):
        return _unwrap_blocks(parse_json(data, "the block", "give the whole output for one block"))
    return [data.decode("utf-8-sig", "replace")]


def _is_json(data: bytes) -> bool:
    return _JSON_START.match(data) is not None


def _unwrap_blocks(value: object) -> list[object]:
    """The blocks in a list, or in an answer of JSON-RPC or of an explorer."""
    if isinstance(value, list) and len(value) == 1:
        value = value[0]
    if isinstance(value, Mapping) and value.get("error"):
        raise LocalError(f"the JSON has an error in place of a block: {value['error']!r:.100}")
    if isinstance(value, Mapping):
        value = value.get("result", value)
    for wrapper in _WRAPPERS:
        if not isinstance(value, Mapping) or _find_json_key(value, MERKLE_ROOT.keys):
            break
        if isinstance(inner := value.get(wrapper), Mapping | list):
            value = inner
    return value if isinstance(value, list) else [value]


def _parse_hex(text: str) -> bytes:
    digits = joined_digits(text)
    if wrong := re.search("[^0-9a-fA-F]", digits):
        raise LocalError(
            f"a header has {SIZE} bytes; this message is not JSON, and its {wrong[0]!a} is not a"
            f" hex digit: {_FORMS}"
        )
    if len(digits) % 2:
        raise LocalError(f"a header has {2 * SIZE} hex digits, not {len(digits)}: copy it again")
    return bytes.fromhex(digits)


def _find_json_key(block: Mapping[str, object], keys: tuple[str, ...]) -> str | None:
    """The first of these names that the block has, as the block spells it."""
    if exact := next((key for key in keys if key in block), None):
        return exact
    wanted, present = set(map(_normalize_key, keys)), islice(block, KEYS_MAX)
    return next((key for key in present if _normalize_key(str(key)) in wanted), None)


def _normalize_key(key: str) -> str:
    return key.lower().replace("_", "")


def _read_claimed_id(block: Mapping[str, object]) -> str | None:
    for name in _ID_KEYS:
        if (key := _find_json_key(block, (name,))) and block[key] is not None:
            return _validate_hash_hex(key, block[key])
    return None


def _claimed_id_or_none(block: object) -> str | None:
    with suppress(LocalError):
        return _read_claimed_id(block) if isinstance(block, Mapping) else None
    return None


def _header_from_json(block: Mapping[str, object]) -> bytes:
    has_nonce = block.get(_find_json_key(block, NONCE.keys) or "nonce") is not None
    fields = FIELDS if has_nonce else FIELDS[:-1]
    header = b"".join(_encode_field(field, block) for field in fields)
    # Some explorers mean UTC, and others local time. Only the id can prove that it is UTC.
    time = str(block[_find_json_key(block, TIME.keys) or "time"]).strip()
    if re.fullmatch(_DATE, time, re.IGNORECASE) and _claimed_id_or_none(block) != id_of(header):
        raise LocalError(
            f'the block\'s time "{time[:40]}" has no time zone: add Z for UTC, or the difference'
            " such as +02:00"
        )
    return header


def _encode_field(field: HeaderField, block: Mapping[str, object]) -> bytes:
    key = _find_json_key(block, field.keys)
    # The first block has no previous hash: Bitcoin Core leaves it out, and Esplora writes null.
    if field is PREVIOUS and (block[key] is None if key else block.get("height") in (0, "0")):
        return bytes(DIGEST_SIZE)
    if key is None:
        raise LocalError(f'the block has no "{field.keys[0]}": add it, or {_FORMS}')
    if field in (PREVIOUS, MERKLE_ROOT):
        return bytes.fromhex(_validate_hash_hex(key, block[key]))[::-1]
    return _parse_uint32(field, key, block[key]).to_bytes(4, "little")


def _validate_hash_hex(key: str, value: object) -> str:
    match = isinstance(value, str) and re.fullmatch("(?:0x)?([0-9a-f]{64})", value.strip().lower())
    if not match:
        raise LocalError(f'the block\'s "{key}" must be 64 hex digits, not {value!r:.80}')
    return match[1]


def _parse_uint32(field: HeaderField, key: str, value: object) -> int:
    """A number of 32 bits. Some programs print it with a sign."""
    if field is TIME and (seconds := _parse_iso_time(value)) is not None:
        return seconds
    number = _parse_number(field, key, value.strip().lower()) if isinstance(value, str) else value
    number = plain_number(number)
    if isinstance(number, float) and number.is_integer():
        number = int(number)
    if type(number) is not int or not -(2**31) <= number < 2**32:
        unit = ", in seconds since 1970, or a time like 2009-01-03T18:15:05Z" * (field is TIME)
        raise LocalError(
            f'the block\'s "{key}" must be a whole number of 32 bits{unit}, not {value!r:.40}'
        )
    # As decimal numbers, these bits would ask for more than 200 zero bits.
    if field is BITS and not isinstance(value, str) and 15_000_000 <= number < 21_000_000:
        raise LocalError(f'the block\'s "bits" look like hex digits: write "{number}" in quotes')
    return number % 2**32


def _parse_iso_time(value: object) -> int | None:
    """The seconds of a time as ISO 8601 writes it; None if it is not one that a header can have."""
    from datetime import datetime

    text = str(value).strip().upper() if isinstance(value, str | datetime) else ""
    if match := re.fullmatch(f"({_DATE}) ?({_ZONE})?", text):
        zone = "Z" if match[2] in (None, "UTC", "GMT") else match[2]
        with suppress(ValueError):
            seconds = int(datetime.fromisoformat(match[1] + zone).timestamp())
            return seconds if 0 <= seconds < 2**32 else None
    return None


def _parse_number(field: HeaderField, key: str, text: str) -> int | None:
    is_eight = re.fullmatch("[0-9a-f]{8}", text)
    if re.fullmatch("0x[0-9a-f]{1,8}", text) or (is_eight and field is BITS):
        return int(text, 16)
    if is_eight:
        raise LocalError(
            f'the block\'s "{key}" is the text "{text}": write "0x{text}" for hex digits, or a'
            " decimal number without quotes"
        )
    return int(text) if re.fullmatch("-?[0-9]{1,10}", text) else None
