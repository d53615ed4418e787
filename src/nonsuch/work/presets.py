"""The puzzles that programs already agree on, each a preset of the same `Puzzle`.

| preset      | preimage                             | hash    | nonce             | rank          |
|-------------|--------------------------------------|---------|-------------------|---------------|
| plain       | message, nonce                       | sha256  | decimal           | big-endian    |
| liteminer   | message, one space, nonce            | sha256  | decimal           | first 64 bits |
| race        | transaction, nonce                   | sha256  | decimal           | big-endian    |
| gossip      | data, 32 bytes of parent hash, nonce | sha256  | 8 bytes, big      | big-endian    |
| coordinator | 108-byte header, nonce at 104        | sha256d | 4 bytes, little   | big-endian    |
| bitcoin     | 80-byte header, nonce at 76          | sha256d | 4 bytes, little   | little-endian |
| peer        | nonce**2 - previous proof**2         | sha256  | square difference | big-endian    |
| nostr       | event as JSON, nonce in a tag        | sha256  | decimal           | big-endian    |
| namechain   | parent's hash, name, nonce           | sha256  | decimal           | big-endian    |
| hashcash    | stamp, nonce as its counter          | sha1    | decimal           | big-endian    |
| litecoin    | 80-byte header, nonce at 76          | scrypt  | 4 bytes, little   | little-endian |

A `Preset` builds a puzzle from one message, as a command line or a job has it, and knows the target
that its network asks for. Text is taken as UTF-8. Sources: LiteMiner (a course project in Go),
COM-402 homework 9 (gossip), COMP3221 (peer), Bitcoin's protocol documentation ("Block Headers"),
NIP-01 and NIP-13 (nostr), problem set 2 of MAS.S62 (namechain), the manual of hashcash 1.22, and
Litecoin Core's tests of scrypt.

>>> nonsuch.presets.liteminer("hello").preimage(7)
b'hello 7'
>>> nonsuch.PRESETS["race"].summary
'transaction then decimal nonce; four zero digits'
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from types import MappingProxyType

from nonsuch.errors import LocalError
from nonsuch.work import bitcoin_header
from nonsuch.work import hashcash as stamps
from nonsuch.work import namechain as blocks
from nonsuch.work import nostr as events
from nonsuch.work.nonce import Raw, SquareDifference
from nonsuch.work.puzzle import Proof, Puzzle, as_bytes
from nonsuch.work.target import Target

__all__ = [
    "PRESETS",
    "Preset",
    "bitcoin",
    "coordinator",
    "gossip",
    "hashcash",
    "litecoin",
    "liteminer",
    "namechain",
    "nostr",
    "nostr_event",
    "peer",
    "plain",
    "race",
]

LITEMINER_RANK_BITS = 64
RACE_TARGET = Target.from_zero_digits(4)
GOSSIP_TARGET = Target(2**235)
PEER_TARGET = Target.from_zero_digits(2)
PEER_GENESIS_PROOF = 100

PARENT_SIZE = 32
PROOF_DIGITS_MAX = 20
HEADER_NONCE_SIZE = bitcoin_header.NONCE_SIZE
BITCOIN_HEADER_SIZE = bitcoin_header.SIZE
COORDINATOR_HEADER_SIZE = 108
COORDINATOR_TARGET_OFFSET = 72

_GOSSIP_NONCE = Raw(8, "big")


def plain(message: bytes | str) -> Puzzle:
    """Nonsuch's own: the message followed by the nonce in decimal, all 256 bits compared."""
    return Puzzle(message)


def liteminer(message: bytes | str) -> Puzzle:
    """The message, one space, the decimal nonce; the first 64 bits of the digest compared."""
    return Puzzle(prefix=as_bytes(message) + b" ", rank_bits=LITEMINER_RANK_BITS)


def race(transaction: bytes | str) -> Puzzle:
    """The transaction followed by the decimal nonce; the network asks for four zero digits."""
    return Puzzle(transaction)


def gossip(data: bytes | str, parent: bytes = bytes(PARENT_SIZE)) -> Puzzle:
    """Data of any length, the parent's 32-byte hash (zeros for genesis), eight nonce bytes.

    Raises `LocalError` if the parent is not 32 bytes.
    """
    parent = _require_bytes(parent, "a parent hash")
    if len(parent) != PARENT_SIZE:
        raise LocalError(f"a parent hash has {PARENT_SIZE} bytes, not {len(parent)}")
    return Puzzle(prefix=as_bytes(data) + parent, nonce=_GOSSIP_NONCE)


def coordinator(header: bytes) -> Puzzle:
    """A coordinator's header of 108 bytes (its nonce is disregarded) or its first 104."""
    prefix = _coordinator_prefix(header)
    return Puzzle(prefix=prefix, nonce=Raw(HEADER_NONCE_SIZE, "little"), hash="sha256d")


def bitcoin(header: bitcoin_header.BlockInput) -> Puzzle:
    """A Bitcoin block header of 80 bytes (its nonce is disregarded) or its first 76.

    It may also be a whole block, hex digits, or what a node or an explorer says about a block, as
    JSON or as a dictionary. Raises `LocalError` for anything else.
    """
    prefix = bitcoin_header.read(header)[: bitcoin_header.NONCE.span.start]
    nonce = Raw(HEADER_NONCE_SIZE, "little")
    return Puzzle(prefix=prefix, nonce=nonce, hash="sha256d", order="little")


def litecoin(header: bitcoin_header.BlockInput) -> Puzzle:
    """A Litecoin block header: like Bitcoin's, but its proof is scrypt; only its id is sha256d."""
    return replace(bitcoin(header), hash="scrypt:n=1024,r=1,p=1")


def peer(previous_proof: int) -> Puzzle:
    """COMP3221's rule over the previous block's proof; the network counts nonces from 1."""
    return Puzzle(nonce=SquareDifference(previous_proof))


def nostr(event: events.NostrEvent, zero_bits: int | None = None) -> Puzzle:
    """A Nostr event, as a dictionary or as JSON; its hashes are the event's ids (NIP-13).

    `zero_bits` is written into the nonce tag, so search for `Target.from_zero_bits(zero_bits)`.
    Without it, the tag keeps the number that it has. Raises `LocalError` for an invalid event.
    """
    if zero_bits is not None:
        event = events.with_target(event, Target.from_zero_bits(zero_bits))
    return events.puzzle_of(event)


def nostr_event(event: events.NostrEvent, proof: Proof) -> dict[str, object]:
    """The event with the `id` and the nonce tag of its proof. Sign it afterwards."""
    return events.mined_event(event, proof)


def namechain(message: bytes | str) -> Puzzle:
    """`PREVHASH NAME`, then a blank and the decimal nonce; the course asks for 33 zero bits."""
    return blocks.puzzle_of(as_bytes(message))


def hashcash(stamp: bytes | str, zero_bits: int | None = None) -> Puzzle:
    """A stamp up to its counter, "1:20:DATE:RESOURCE::RANDOM:"; a proof's preimage is the stamp.

    `zero_bits` replaces the number that it names. `nonsuch.stamp` needs only the resource.
    """
    if zero_bits is not None:
        stamp = stamps.with_target(stamp, Target.from_zero_bits(zero_bits))
    return stamps.puzzle_of(stamp)


@dataclass(frozen=True, slots=True)
class Document:
    """How a preset treats messages that contain their nonce, and that people send on afterwards.

    `write` makes the finished text of a message and its proof; `advice` is printed beside it.
    `claim` reads the nonce that a message has and its hash, if it has that too. If the format
    hashes its target, `commit` writes one into a message, or removes it.
    """

    write: Callable[[bytes, Proof], str]
    claim: Callable[[bytes], tuple[str, str] | None]
    commit: Callable[[bytes, Target | None], bytes] | None = None
    advice: str = ""


@dataclass(frozen=True, slots=True)
class Preset:
    """One row of the table above, as a command line needs it.

    `build` makes the puzzle of a message, `target` the threshold its network would ask of that
    message, or None if the network only wants the lowest hash. Both raise `LocalError` for
    a message that the network could not have sent. `first_nonce` is where its searches begin.
    `nonce_of` reads the nonce of a whole header. `id_of` gives the id of a block from its
    preimage, if the network names blocks by another hash than that of the proof. If it
    `takes_blocks`, its messages are headers like Bitcoin's, in any form of `BlockInput`.
    """

    name: str
    summary: str
    build: Callable[[bytes], Puzzle]
    target: Callable[[bytes], Target | None] | None = None
    first_nonce: int = 0
    document: Document | None = None
    nonce_of: Callable[[bytes], int | None] | None = None
    id_of: Callable[[bytes], str] | None = None
    takes_blocks: bool = False

    def puzzle_for(self, message: bytes, target: Target | None) -> Puzzle:
        """The puzzle of a message that is searched for this target, or without one."""
        if self.document is not None and self.document.commit is not None:
            message = self.document.commit(message, target)
        return self.build(message)


def preset_named(name: str) -> Preset:
    """The preset of this name. Raises `LocalError` for an unknown name."""
    if name not in PRESETS:
        raise LocalError(f"there is no preset {name!r}; choose from {', '.join(PRESETS)}")
    return PRESETS[name]


def _require_bytes(value: object, what: str) -> bytes:
    """Text is refused: it is most likely hex digits, which must not be hashed as letters."""
    if isinstance(value, str):
        raise LocalError(f"{what} must be bytes, not text ({value[:20]!r}): write bytes.fromhex(…)")
    return as_bytes(value, what)


def _coordinator_prefix(header: bytes) -> bytes:
    header, size = _require_bytes(header, "a header"), COORDINATOR_HEADER_SIZE
    if len(header) not in (size, size - HEADER_NONCE_SIZE):
        raise LocalError(
            f"a header has {size} bytes, or {size - HEADER_NONCE_SIZE} without its nonce;"
            f" this one has {len(header)} (give hex digits with --hex, or a binary file)"
        )
    return header[: size - HEADER_NONCE_SIZE]


def _header_nonce(header: bytes) -> int | None:
    is_whole = len(header) in (BITCOIN_HEADER_SIZE, COORDINATOR_HEADER_SIZE)
    return int.from_bytes(header[-HEADER_NONCE_SIZE:], "little") if is_whole else None


def _coordinator_target(header: bytes) -> Target:
    prefix = _coordinator_prefix(header)
    return Target(int.from_bytes(prefix[COORDINATOR_TARGET_OFFSET:], "big"))


def _peer_puzzle_from_text(message: bytes) -> Puzzle:
    if not message.isdigit() or len(message) > PROOF_DIGITS_MAX:
        raise LocalError(
            f"the peer preset's message is the previous proof, a whole number such as"
            f" {PEER_GENESIS_PROOF}; {message[:40]!r} is not"
        )
    return peer(int(message))


def _gossip_puzzle_of(message: bytes) -> Puzzle:
    if len(message) < PARENT_SIZE:
        raise LocalError(
            f"the gossip preset's message is the data followed by the parent's {PARENT_SIZE}-byte"
            f" hash (zeros for genesis); this one has {len(message)} bytes (try --hex)"
        )
    return gossip(message[:-PARENT_SIZE], message[-PARENT_SIZE:])


_ALL = (
    Preset("plain", "message then decimal nonce; all 256 bits compared", plain),
    Preset("liteminer", "message, a space, decimal nonce; first 64 bits compared", liteminer),
    Preset("race", "transaction then decimal nonce; four zero digits", race, lambda _: RACE_TARGET),
    Preset(
        "gossip",
        "data and 32-byte parent, then 8 big-endian nonce bytes; target 2**235",
        _gossip_puzzle_of,
        lambda _: GOSSIP_TARGET,
    ),
    Preset(
        "coordinator",
        "108-byte header hashed twice; the target is in the header",
        coordinator,
        _coordinator_target,
        nonce_of=_header_nonce,
    ),
    Preset(
        "bitcoin",
        "80-byte block header hashed twice; the target is in its bits",
        bitcoin,
        bitcoin_header.target_of,
        takes_blocks=True,
        nonce_of=_header_nonce,
    ),
    Preset(
        "peer",
        "square of the nonce minus square of the previous proof; two zero digits",
        _peer_puzzle_from_text,
        lambda _: PEER_TARGET,
        first_nonce=1,
    ),
    Preset(
        "nostr",
        "Nostr event as JSON (NIP-13); prints it with its nonce tag and id",
        nostr,
        events.target_of,
        document=Document(
            events.mined_text,
            events.claim_of,
            events.with_target,
            "sign the event; a signature for another id was removed, if it had one",
        ),
    ),
    Preset(
        "namechain",
        "PREVHASH NAME of MIT's NameChain; 33 zero bits; prints the block",
        namechain,
        lambda _: Target.from_zero_bits(blocks.ZERO_BITS),
        document=Document(blocks.mined_text, blocks.claim_of),
    ),
    Preset(
        "hashcash",
        "address or other resource; SHA-1, 20 zero bits; prints the stamp",
        hashcash,
        lambda message: stamps.Stamp.read(message).target,
        document=Document(stamps.mined_text, stamps.claim_of, stamps.with_target),
    ),
    Preset(
        "litecoin",
        "like bitcoin, but hashed with scrypt",
        litecoin,
        bitcoin_header.target_of,
        takes_blocks=True,
        nonce_of=_header_nonce,
        id_of=bitcoin_header.id_of,
    ),
)

PRESETS: Mapping[str, Preset] = MappingProxyType({preset.name: preset for preset in _ALL})
"""All presets, by the name that `preset=` and `--preset` take."""
