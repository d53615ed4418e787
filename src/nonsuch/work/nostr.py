"""Proof of work for Nostr events (NIP-13): the id of an event must begin with zero bits.

The id is SHA-256 of `[0, pubkey, created_at, kind, tags, content]` as compact JSON (NIP-01). One of
the tags is `["nonce", "776797", "20"]`: the nonce, and the zero bits that the author has aimed at.
So the content stands after the nonce, and the target is part of what is hashed.

The signature is made of the id, afterwards. Nothing here needs a secret key.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace

from nonsuch.errors import LocalError
from nonsuch.support.basics.plain_numbers import plain_number
from nonsuch.work.json_messages import parse_json
from nonsuch.work.puzzle import Proof, Puzzle
from nonsuch.work.target import ZERO_BITS_MAX, Target

NostrEvent = Mapping[str, object] | str | bytes
"""An event as a dictionary, or as JSON, also in a message `["EVENT", …]`."""

KIND_MAX = 65_535
TIME_MAX = 10**11
"""The year 5138. A higher number counts milliseconds: relays would refuse the event after all the
work."""

_TAG = "nonce"
_HEX_64 = re.compile("[0-9a-f]{64}")
_FORMS = {
    "pubkey": "the author's public key, 64 lower-case hex digits (not npub1…)",
    "created_at": "the time since 1970 in whole seconds, not milliseconds: see `date +%s`",
    "kind": f"a whole number from 0 to {KIND_MAX}; a note has 1",
    "tags": 'a list of lists of texts, such as [["t", "pow"]]',
    "content": "a text",
}


@dataclass(frozen=True)
class _ParsedEvent:
    """A valid event: all its `fields`, also unknown ones, and its tags around the nonce tag.

    `values` follow the name in that tag: the nonce and the zero bits, as far as it has them.
    """

    fields: Mapping[str, object]
    before: list[list[str]]
    values: list[str]
    after: list[list[str]]

    def with_nonce(self, nonce: str) -> dict[str, object]:
        """All fields, with this nonce in the tag."""
        return {**self.fields, "tags": [*self.before, [_TAG, nonce, *self.values[1:]], *self.after]}

    def preimage(self, nonce: str) -> bytes:
        """What the id is the hash of."""
        fields = self.with_nonce(nonce)
        return _compact_json([0, *(fields[name] for name in _FORMS)])


def puzzle_of(event: NostrEvent) -> Puzzle:
    """The puzzle whose hashes are the ids of this event. Raises `LocalError` for an invalid one."""
    parsed = _parse_event(event)
    # Any text may occur in other tags too, so the nonce's offset is found by changing it.
    first, second = parsed.preimage("0"), parsed.preimage("1")
    offset = next(offset for offset, byte in enumerate(first) if byte != second[offset])
    return Puzzle(prefix=first[:offset], suffix=first[offset + 1 :])


def target_of(event: NostrEvent) -> Target | None:
    """The target that the nonce tag names; None if there is no such tag, or it names no target."""
    values = _parse_event(event).values
    if len(values) < 2:
        return None
    if not re.fullmatch("[0-9]{1,3}", values[1]) or int(values[1]) > ZERO_BITS_MAX:
        raise LocalError(
            f'the third entry of the nonce tag must be a number of zero bits such as "20",'
            f" not {values[1][:40]!r}"
        )
    return Target.from_zero_bits(int(values[1]))


def with_target(event: NostrEvent, target: Target | None) -> bytes:
    """The event as JSON, with the zero bits of this target in its nonce tag, or with none."""
    parsed = _parse_event(event)
    values = ["0"] if target is None else ["0", str(target.zero_bits), *parsed.values[2:]]
    return _compact_json(replace(parsed, values=values).with_nonce("0"))


def claim_of(event: NostrEvent) -> tuple[str, str] | None:
    """The event's nonce as it is hashed, and its id or an empty text; None without a nonce."""
    parsed = _parse_event(event)
    claimed = str(parsed.fields.get("id") or "")
    if claimed and not _HEX_64.fullmatch(claimed):
        raise LocalError(
            f'the event\'s "id" must be 64 lower-case hex digits, not {claimed[:80]!r}'
        )
    return (_compact_json(parsed.values[0])[1:-1].decode(), claimed) if parsed.values else None


def mined_event(event: NostrEvent, proof: Proof) -> dict[str, object]:
    """The event with the id and the nonce tag of its proof.

    A signature is dropped unless the id stays the same. Raises `LocalError` if the proof is one of
    another event, or has fewer zero bits than the tag names.
    """
    parsed, nonce = _parse_event(event), proof.puzzle.nonce.encode(proof.nonce).decode("latin-1")
    # `with_target` may have changed the tag for the search.
    named = re.match(rb'","([0-9]{1,3})"', proof.puzzle.suffix)
    if named is not None:
        parsed = replace(parsed, values=[nonce, named[1].decode(), *parsed.values[2:]])
    elif proof.puzzle.suffix.startswith(b'"]'):
        parsed = replace(parsed, values=[nonce])
    if parsed.preimage(nonce) != proof.puzzle.preimage(proof.nonce):
        raise LocalError("this proof is one of another event: pass the event that was searched")
    if named and not Target.from_zero_bits(int(named[1])).admits(int(proof.hexdigest, 16)):
        raise LocalError(
            f"the nonce tag names {int(named[1])} zero bits, but the id {proof.hexdigest[:16]}… has"
            f" fewer: search for Target.from_zero_bits({int(named[1])})"
        )
    fields = parsed.with_nonce(nonce)
    if fields.pop("id", None) != proof.hexdigest:
        fields.pop("sig", None)
    return {"id": proof.hexdigest, **fields}


def mined_text(event: NostrEvent, proof: Proof) -> str:
    """The same as one line of JSON."""
    return _compact_json(mined_event(event, proof)).decode()


def _compact_json(value: object) -> bytes:
    """JSON without blanks, in UTF-8.

    NIP-01 would leave rare control characters unescaped. Programs escape them, as JSON demands.
    """
    import json

    try:
        text = json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":"))
        return text.encode()
    except UnicodeEncodeError as error:
        half = ascii(error.object[error.start])
        raise LocalError(f"the event has half of a character, {half}: remove it") from None
    except (TypeError, ValueError, RecursionError) as error:
        raise LocalError(f"the event cannot be written as JSON: {error}") from None


def _parse_event(event: NostrEvent) -> _ParsedEvent:
    advice = 'give one object, {"pubkey": …}, in a file or as text'
    fields: object = event
    if isinstance(event, str | bytes):
        fields = _unwrap_event(parse_json(event, "the event", advice))
    if not isinstance(fields, Mapping):
        raise LocalError(
            f"a Nostr event is one JSON object with {', '.join(_FORMS)}, not {fields!r:.40}"
        )
    fields = {**fields, "tags": fields.get("tags", [])}
    if not isinstance(event, str | bytes):  # In JSON, a relay may refuse `1.0` for 1.
        numbers = fields.keys() & {"created_at", "kind"}
        fields |= {name: _as_int_if_whole(fields[name]) for name in numbers}
    for name, form in _FORMS.items():
        if name not in fields:
            raise LocalError(f'the event has no "{name}": add {form}')
        if not _is_valid_field(name, fields[name]):
            raise LocalError(f'the event\'s "{name}" must be {form}, not {fields[name]!r:.80}')
    tags = [list(tag) for tag in fields["tags"]]
    index = next((index for index, tag in enumerate(tags) if tag[:1] == [_TAG]), len(tags))
    values = tags[index][1:] if index < len(tags) else []
    return _ParsedEvent(fields, tags[:index], values, tags[index + 1 :])


def _as_int_if_whole(value: object) -> object:
    """`_is_valid_field` refuses all that is not a whole number, with the field's own advice."""
    number = plain_number(value)
    return int(number) if isinstance(number, float) and number.is_integer() else number


def _unwrap_event(message: object) -> object:
    """The event in a message of a client or of a relay (NIP-01); anything else as it is."""
    match message:
        case ["EVENT", dict() as event] | ["EVENT", str(), dict() as event]:
            return event
        case _:
            return message


def _is_valid_field(name: str, value: object) -> bool:
    match name:
        case "pubkey":
            return isinstance(value, str) and _HEX_64.fullmatch(value) is not None
        case "created_at" | "kind":
            return type(value) is int and 0 <= value <= (KIND_MAX if name == "kind" else TIME_MAX)
        case "tags":
            return isinstance(value, list | tuple) and all(map(_is_tag, value))
        case _:
            return isinstance(value, str)


def _is_tag(tag: object) -> bool:
    return isinstance(tag, list | tuple) and all(isinstance(item, str) for item in tag)
