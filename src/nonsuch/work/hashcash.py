"""Stamps of Hashcash, version 1: `1:BITS:DATE:RESOURCE:EXTENSION:RANDOM:COUNTER`.

SHA-1 of a stamp must begin with the BITS zero bits that the stamp itself names. The source is the
manual of hashcash 1.22, "stamp format (version 1)". A stamp without a counter is *unfinished*.
"""

from __future__ import annotations

import re
from dataclasses import astuple, dataclass, replace

from nonsuch.errors import LocalError
from nonsuch.work.nonce import NONCE_COUNT_MAX
from nonsuch.work.puzzle import BLOCK_SIZE, Proof, Puzzle, as_bytes
from nonsuch.work.target import Target

ZERO_BITS = 20
"""What the program `hashcash` makes by default."""

ZERO_BITS_MAX = 160

RESOURCE_CHARACTERS_MAX = 256
"""`hashcash -c -r RESOURCE` accepts no stamp for a longer one."""

STAMP_BYTES_MAX = 2**20
"""A stamp has about 60 bytes, and a line of a mail at most 1,000."""

_FORM = "1:BITS:DATE:RESOURCE:EXTENSION:RANDOM:COUNTER"
_NONCE_DIGITS = len(str(NONCE_COUNT_MAX))
_PADDING_SIZE = 9
"""What SHA-1 appends at least: one byte, and eight for the length."""

_BASE64 = "[A-Za-z0-9+/=]*", "letters, digits and the signs + / ="
_DAY = "(0[1-9]|[12][0-9]|3[01])"
_FIELDS = {
    "BITS": ("0{0,2}(1[0-5][0-9]|160|[0-9]{1,2})", f"a number from 0 to {ZERO_BITS_MAX}"),
    # The program also reads dates that end after the year, the month or the hour.
    "DATE": (
        f"([0-9]{{2}}((0[1-9]|1[0-2])({_DAY}(([01][0-9]|2[0-3])([0-5][0-9]){{0,2}})?)?)?)?",
        "YYMMDD, YYMMDDhhmm or YYMMDDhhmmss",
    ),
    "RANDOM": _BASE64,
    "COUNTER": _BASE64,
}


@dataclass(frozen=True, slots=True)
class Stamp:
    """The fields of a stamp as they are written; `str` gives the stamp."""

    bits: str
    date: str
    resource: str
    extension: str = ""
    random: str = ""
    counter: str = ""

    def __post_init__(self) -> None:
        for name, (form, description) in _FIELDS.items():
            if not re.fullmatch(form, value := getattr(self, name.lower())):
                raise LocalError(f"{name} of a stamp must be {description}, not {value!r:.40}")

    @classmethod
    def read(cls, message: bytes | str) -> Stamp:
        """Read a stamp, or a mail's header `X-Hashcash:` with one. Raises `LocalError`."""
        text = _unwrap_stamp(message)
        if "\n" in text or "\r" in text:
            raise LocalError("the message has several lines: give one stamp")
        version, *fields = text.split(":")
        if not fields:
            raise LocalError(
                f"{text!r:.80} is not a stamp, {_FORM}; `nonsuch solve --preset hashcash RESOURCE`"
                " and nonsuch.stamp(RESOURCE) make one"
            )
        if version != "1" or len(fields) != _FORM.count(":"):
            what = "a stamp of version 0, and not" if version == "0" else "not"
            raise LocalError(
                f"{text!r:.100} is {what} a stamp of version 1, which is {_FORM}; no field has a"
                " colon, not even the resource"
            )
        return cls(*fields)

    def __str__(self) -> str:
        return ":".join(("1", *astuple(self)))

    @property
    def target(self) -> Target:
        """The target that it names."""
        return Target.from_zero_bits(int(self.bits))

    @property
    def time(self) -> str:
        """Its date as ISO 8601 writes it, in UTC, as exact as the stamp has it."""
        pairs = re.findall("..", self.date)
        return "".join(map("".join, zip(("20", *"-- ::"), pairs, strict=False)))


def _unwrap_stamp(message: bytes | str) -> str:
    """The text without the name of a mail's header and its folds, or the program's own label."""
    if len(content := as_bytes(message)) > STAMP_BYTES_MAX:
        raise LocalError(f"the stamp has more than {STAMP_BYTES_MAX} bytes: give one stamp")
    try:
        text = content.decode().strip()
    except UnicodeDecodeError:
        raise LocalError("a stamp must be UTF-8 text, and this one is not") from None
    text = re.sub(r"(?i)\A(x-hashcash|hashcash stamp):\s*", "", text)
    first, *others = re.split(r"(?:\r\n?|\n)[ \t]", text)
    return "".join(line.strip(" \t") for line in (first, *others))


def unfinished_stamp(message: bytes | str, date: str, random: str) -> Stamp:
    """A stamp for a resource, or the given stamp; `date` and `random` fill its empty fields."""
    text = _unwrap_stamp(message)
    stamp = Stamp.read(text) if ":" in text else Stamp(str(ZERO_BITS), "", text)
    return replace(stamp, date=stamp.date or date, random=stamp.random or random, counter="")


def puzzle_of(message: bytes | str) -> Puzzle:
    """The puzzle whose nonce is the counter of this stamp. A counter that it has is disregarded."""
    stamp = Stamp.read(message)
    _validate_new_stamp(stamp)
    prefix = str(replace(stamp, counter=""))
    # Zeros move the nonce into the next block, if it and the padding might not fit into this one.
    room = -len(prefix) % BLOCK_SIZE
    zeros = "0" * room if room < _NONCE_DIGITS + _PADDING_SIZE else ""
    return Puzzle(prefix + zeros, hash="sha1")


def _validate_new_stamp(stamp: Stamp) -> None:
    """Only ASCII passes mail and all terminals unchanged."""
    if not stamp.date:
        raise LocalError(f"the stamp has no DATE: write it as YYMMDD in {_FORM}")
    if not re.fullmatch(f"[ -~]{{1,{RESOURCE_CHARACTERS_MAX}}}", stamp.resource):
        raise LocalError(
            f"RESOURCE of a new stamp must be 1 to {RESOURCE_CHARACTERS_MAX} characters of ASCII,"
            f" such as anna@example.org, not {stamp.resource!r:.80}"
        )
    if not re.fullmatch("[ -~]*", stamp.extension):
        raise LocalError(f"EXTENSION of a new stamp must be ASCII, not {stamp.extension!r:.80}")


def with_target(message: bytes | str, target: Target | None) -> bytes:
    """The stamp with the zero bits of this target; without one it names none."""
    bits = 0 if target is None else target.zero_bits
    return str(replace(Stamp.read(message), bits=str(bits))).encode()


def claim_of(message: bytes) -> tuple[str, str] | None:
    """The counter of a stamp, and an empty text for its hash; None if it is unfinished."""
    counter = Stamp.read(message).counter
    return (counter, "") if counter else None


def mined_text(_message: bytes, proof: Proof) -> str:
    """The finished stamp."""
    return proof.puzzle.preimage(proof.nonce).decode()
