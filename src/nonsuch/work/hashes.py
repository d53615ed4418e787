"""The hash functions that a puzzle can have, by their names.

A name is one of `hashlib` with a fixed length (`sha1`, `sha3_256` …), `sha256d`, `sha512d` or
`keccak256`. Some functions take parameters, which follow the name: `scrypt:n=16384,r=8`. Such a
text is all that a job says about its function, so a pool and its miners never get code.

Each function says how much memory and about how much time one hash takes. Both are computed from
the parameters, without hashing, so that a pool can refuse a job at once.
"""

from __future__ import annotations

import functools
import hashlib
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple, Protocol

from nonsuch.errors import LocalError, install_advice
from nonsuch.support.basics.numerals import whole_numeral

NAME_CHARACTERS_MAX = 400
"""Room for all parameters and the longest salt."""

SALT_SIZE_MAX = 128

SIZES = range(4, 1025)
"""Bytes of a digest. A search compares the first four."""

MEMORY_MAX = 2**31 - 1
"""Bytes that one hash may take: the most that `hashlib.scrypt` allows."""

FAST_SECONDS = 1e-6
"""About what a function of `hashlib` takes for a short message."""

TWICE = {"sha256d": "sha256", "sha512d": "sha512"}
"""The functions that apply one of `hashlib` to the message, and again to the digest."""

FUNCTIONS_KEPT_MAX = 1024
"""As many as a pool has jobs, unless it has uncommonly many."""

PREFIXES_KEPT_MAX = 16
"""Prefixes whose state is kept: a search has one, and a pool those of some jobs in turn."""

LONG_PREFIX_BYTES = 4096
KEY_BYTES = 64
"""The state of a longer prefix is looked up by its length and this many last bytes."""


class Hashed(Protocol):
    """What the functions of `hashlib` return."""

    def digest(self) -> bytes:
        """The hash."""


OwnFunction = Callable[[bytes], bytes | Hashed]
"""Gets a whole message. Its digests must all have the same length."""

Digests = Callable[[bytes, Sequence[bytes], bytes], list[bytes]]
"""Gets a prefix, some encoded nonces and a suffix; returns the digest of each message."""


class MissingHash(LocalError):
    """This Python lacks a hash function that others have."""


@dataclass(frozen=True, slots=True)
class HashFunction:
    """A function with its parameters. `name` has all of them, in one order and spelling.

    `size` is the length of a digest and `memory` what one hash needs, both in bytes. `seconds` is
    an estimate for a processor of 2020, which may be wrong by a factor of three; for a function of
    the program's own it says nothing. Each byte of a message adds `byte_seconds`, if that matters.
    """

    name: str
    size: int
    digest: Callable[[bytes], bytes]
    """The hash of one whole message."""
    digests: Digests
    memory: int = 0
    seconds: float = FAST_SECONDS
    byte_seconds: float = 0.0
    parameters: Mapping[str, int] = field(default_factory=dict, compare=False)
    """The numbers in the name of scrypt, which generated code needs, like its `salt`."""
    salt: bytes | None = None
    library: str = "hashlib"
    """The package that computes `digests`."""
    cheap: str = ""
    """If it is made to take time and memory: its name with parameters that take hardly any."""

    @property
    def is_slow(self) -> bool:
        """Whether it takes time and memory. A core leaves it to its driver."""
        return self.cheap not in ("", self.name)

    @property
    def family(self) -> str:
        """Its name without parameters, as `hash_names` has it."""
        return self.name.partition(":")[0]


def hash_name(choice: object) -> str | OwnFunction:
    """What a puzzle keeps: the full name of a function, or a function of the program's own.

    A function of `hashlib`, such as `hashlib.sha1`, becomes its name. Raises `LocalError`.
    """
    if isinstance(choice, str):
        return hash_function(choice).name
    if not callable(choice):
        raise LocalError(f'hash= must be a name such as "sha1", or a function, not {choice!r:.40}')
    for name in hashlib.algorithms_guaranteed | _FAMILIES.keys():
        if choice is getattr(hashlib, name, None):
            return hash_function(name).name
    own: OwnFunction = choice
    try:
        hash(own)
    except TypeError:  # Puzzles must be hashable.
        own = functools.partial(own)
    hash_function(own)
    return own


@functools.lru_cache(FUNCTIONS_KEPT_MAX)
def hash_function(function: str | OwnFunction) -> HashFunction:
    """The function of this name. Raises `LocalError`; `MissingHash` if it is not installed."""
    if not isinstance(function, str):
        return _wrap_own_function(function)
    if len(function) > NAME_CHARACTERS_MAX:
        raise LocalError(
            f"the name of a hash function has at most {NAME_CHARACTERS_MAX} characters, not"
            f" {len(function):,}"
        )
    typed, _, parameters = function.partition(":")
    name = _canonical_name(typed)
    if name in _FAMILIES:
        family = _FAMILIES[name]
        return family.make(name, _parse_parameters(name, parameters, family.defaults))
    if parameters:
        raise LocalError(f"{name} has no parameters, but {parameters!r:.40} follows its name")
    if name in TWICE:
        return _double_hash_function(name)
    return _make_keccak256() if name == "keccak256" else _hashlib_function(name)


@functools.cache
def hash_names() -> tuple[str, ...]:
    """The names that this Python has a function for, without parameters, sorted."""
    families = []
    for name in sorted(_candidate_names()):
        try:
            families.append(hash_function(name).family)
        except LocalError:
            continue
    return tuple(families)


def _candidate_names() -> set[str]:
    """Some builds of OpenSSL lack the last four."""
    listed = {name.lower() for name in hashlib.algorithms_available}
    return {*listed, *_FAMILIES, *TWICE, "keccak256", "md4", "ripemd160", "sm3", "whirlpool"}


def _canonical_name(typed: str) -> str:
    """The name as `hashlib` spells it: people also write SHA-1, SHA3-256 and SHA-512/256."""
    separators = re.compile("[-_/ ]")
    for name in sorted(_candidate_names(), reverse=True):
        if separators.sub("", name) == separators.sub("", typed.lower()):
            return name
    if "keccak" in typed.lower():  # The list would suggest SHA-3, which gives other hashes.
        advice = "write keccak256 for Ethereum's Keccak; other sizes are not supported"
    else:
        advice = f"choose from {', '.join(hash_names())}"
    raise LocalError(f"there is no hash function {typed!r:.40}: {advice}")


# The functions of hashlib.


class HashState(Hashed, Protocol):
    """A hash of `hashlib` that can be continued."""

    def copy(self) -> HashState:
        """An independent state with the same input so far."""

    def update(self, data: bytes, /) -> None:
        """Append to the message."""


@dataclass(frozen=True, slots=True)
class _LongPrefix:
    """A key of a cache. Python's `hash` of all bytes would take half as long as SHA-256."""

    text: bytes

    def __hash__(self) -> int:
        return hash((len(self.text), self.text[-KEY_BYTES:]))


@functools.lru_cache(PREFIXES_KEPT_MAX)
def _state_after_prefix(name: str, size: int | None, prefix: bytes | _LongPrefix) -> HashState:
    """Copying this state is faster than hashing even a short prefix again."""
    text = prefix if isinstance(prefix, bytes) else prefix.text
    if size is None:
        return hashlib.new(name, text, usedforsecurity=False)
    return (hashlib.blake2b if name == "blake2b" else hashlib.blake2s)(text, digest_size=size)


def _message_hasher(name: str, size: int | None) -> Callable[[bytes], bytes]:
    """To copy an empty state is faster than to make one."""
    copy = _state_after_prefix(name, size, b"").copy

    def digest(message: bytes) -> bytes:
        state = copy()
        state.update(message)
        return state.digest()

    return digest


def _hash_nonces(
    name: str, size: int | None, prefix: bytes, nonces: Sequence[bytes], suffix: bytes
) -> list[bytes]:
    key = prefix if len(prefix) <= LONG_PREFIX_BYTES else _LongPrefix(prefix)
    copy, digests = _state_after_prefix(name, size, key).copy, []
    for nonce in nonces:
        state = copy()
        state.update(nonce + suffix)
        digests.append(state.digest())
    return digests


def _double_hash_function(name: str) -> HashFunction:
    once, again = _hashlib_function(TWICE[name]), getattr(hashlib, TWICE[name])

    def digest(message: bytes) -> bytes:
        return once.digest(once.digest(message))

    def digests(prefix: bytes, nonces: Sequence[bytes], suffix: bytes) -> list[bytes]:
        return [again(first).digest() for first in once.digests(prefix, nonces, suffix)]

    return HashFunction(name, once.size, digest, digests)


def _hashlib_function(name: str) -> HashFunction:
    try:
        size = hashlib.new(name, usedforsecurity=False).digest_size
    except ValueError:
        raise MissingHash(
            f"the hashlib of this Python lacks {name}: use a Python whose OpenSSL has it"
        ) from None
    if size not in SIZES or name.startswith("shake"):
        raise LocalError(f"{name} has no fixed length: choose another function, such as sha3_256")
    digests = functools.partial(_hash_nonces, name, None)
    return HashFunction(name, size, _message_hasher(name, None), digests)


# Functions that take only whole messages.


def _make_keccak256() -> HashFunction:
    """Ethereum's function. SHA-3 has another padding, so all its hashes differ."""
    try:
        from Crypto.Hash.keccak import new
    except ImportError:
        raise MissingHash(f"keccak256 needs pycryptodome: {install_advice('keccak')}") from None

    def digest(message: bytes) -> bytes:
        return new(data=message, digest_bits=256).digest()

    # A call passes several layers of Python. It also hashes the prefix: a state cannot be copied.
    digests = _batch_hasher(digest)
    return HashFunction(
        "keccak256", 32, digest, digests, library="pycryptodome", seconds=6e-6, byte_seconds=4e-9
    )


def _wrap_own_function(function: OwnFunction) -> HashFunction:
    inner = function.func if isinstance(function, functools.partial) else function
    name = getattr(inner, "__name__", type(inner).__name__)

    def digest(message: bytes) -> bytes:
        result = function(message)
        result = result.digest() if hasattr(result, "digest") else result
        if not isinstance(result, bytes | bytearray) or len(result) not in sizes:
            wanted = f"{SIZES[0]} to {SIZES[-1]}" if sizes is SIZES else f"always {sizes[0]}"
            raise LocalError(f"the function {name} must return {wanted} bytes, not {result!r:.80}")
        return bytes(result)

    sizes: Sequence[int] = SIZES
    sizes = [len(digest(b"one message, to learn the length of a digest"))]
    return HashFunction(name, sizes[0], digest, _batch_hasher(digest))


def _batch_hasher(digest: Callable[[bytes], bytes]) -> Digests:
    return lambda prefix, nonces, suffix: [digest(prefix + nonce + suffix) for nonce in nonces]


# Functions with parameters.


class _Parameters(NamedTuple):
    """The parameters of a function: whole numbers by name, and the salt if one was given."""

    numbers: Mapping[str, int]
    salt: bytes | None

    def full_name(self, name: str, **others: int) -> str:
        """The full name, with these numbers in place of its own."""
        parts = [f"{key}={value}" for key, value in {**self.numbers, **others}.items()]
        salt = [] if self.salt is None else [f"salt={self.salt.hex()}"]
        return f"{name}:{','.join(parts + salt)}"

    def number_within(self, name: str, key: str, least: int, most: int) -> int:
        """One number. Raises `LocalError` if it is outside these ends."""
        if not least <= (value := self.numbers[key]) <= most:
            raise LocalError(
                f"{key} of {name} must lie between {least:,} and {most:,}; {value:,} does not"
            )
        return value


def _parse_parameters(name: str, text: str, defaults: Mapping[str, int | None]) -> _Parameters:
    """Read `n=1024,r=1`. `defaults` has the names; that of the salt has None."""
    texts: dict[str, str] = {}
    compact = re.sub(r"[ _]|(?<=\d),(?=\d{3}\b)", "", text.lower())  # A comma as in 16,384.
    for part in filter(None, compact.split(",")):
        key, _, value = part.partition("=")
        if key not in defaults or key in texts:
            raise LocalError(
                f"{name} takes the parameters {', '.join(defaults)}, each at most once and written"
                f" as NAME=VALUE; {part!r:.40} is not one of them"
            )
        texts[key] = value
    texts = {key: str(value) for key, value in defaults.items() if value is not None} | texts
    salt = _parse_salt(name, texts.pop("salt")) if "salt" in texts else None
    return _Parameters({key: _parse_number(name, key, texts[key]) for key in texts}, salt)


def _parse_number(name: str, key: str, text: str) -> int:
    number = whole_numeral(text) if text.isascii() else None
    if number is None or not 0 <= number < 2**64:
        raise LocalError(
            f"{key} of {name} must be a number such as 16384 or 2**14, not {text!r:.40}"
        )
    return number


def _parse_salt(name: str, text: str) -> bytes:
    digits = text.removeprefix("0x")
    if not re.fullmatch(f"([0-9a-f]{{2}}){{0,{SALT_SIZE_MAX}}}", digits):
        raise LocalError(
            f"salt of {name} must be up to {SALT_SIZE_MAX} bytes as hex digits, not {text!r:.40}"
        )
    return bytes.fromhex(digits)


def _make_blake2(name: str, values: _Parameters) -> HashFunction:
    """Its size is a parameter: a shorter digest is not the beginning of a longer one."""
    whole = _hashlib_function(name)
    size = values.number_within(name, "size", SIZES[0], whole.size)
    if size == whole.size:
        return whole
    digests = functools.partial(_hash_nonces, name, size)
    return HashFunction(values.full_name(name), size, _message_hasher(name, size), digests)


def _make_scrypt(name: str, values: _Parameters) -> HashFunction:
    """RFC 7914. Without a salt the message is its own salt, as in Litecoin."""
    if not hasattr(hashlib, "scrypt"):
        raise MissingHash("the hashlib of this Python lacks scrypt: use a Python with OpenSSL")
    r, p = (values.number_within(name, key, 1, 2**20) for key in "rp")
    n = values.number_within(name, "n", 2, 2**31)
    if r == 1 and n >= 2**16:  # RFC 7914, section 2: n is less than 2 ** (16 r).
        raise LocalError(f"with r=1, n of scrypt is at most 32,768, not {n:,}: add r=2 or more")
    if n & n - 1:
        raise LocalError(f"n of scrypt must be a power of two, such as 1024; {n} is not")
    size = values.number_within(name, "size", SIZES[0], SIZES[-1])
    memory = _validate_memory(name, 128 * r * (n + p + 2))

    def digest(message: bytes) -> bytes:
        salt = message if values.salt is None else values.salt
        try:
            return hashlib.scrypt(message, salt=salt, n=n, r=r, p=p, maxmem=MEMORY_MAX, dklen=size)
        except ValueError as error:
            raise _hash_failure(name, memory, error) from None

    # For each 128 bytes: 2 n mixes, and what PBKDF2 takes before and after them.
    seconds = r * p * (n * 3e-7 + 3e-6) + size * 3e-8 + 1e-5
    # PBKDF2 hashes the salt again for each 32 of these bytes.
    byte_seconds = 2e-9 * (4 * r * p if values.salt is None else 2)
    parts = values.full_name(name), size, digest, _batch_hasher(digest), memory, seconds
    return HashFunction(*parts, byte_seconds, *values, cheap=values.full_name(name, n=8, r=1, p=1))


def _make_argon2id(name: str, values: _Parameters) -> HashFunction:
    """RFC 9106, version 0x13. `m` is in KiB. Without a salt, 16 zero bytes are the salt."""
    p, t = values.number_within(name, "p", 1, 64), values.number_within(name, "t", 1, 2**32 - 1)
    m = values.number_within(name, "m", 8 * p, 2**32 - 1)
    size = values.number_within(name, "size", SIZES[0], SIZES[-1])
    memory = _validate_memory(name, 1024 * m)
    salt = bytes(16) if values.salt is None else values.salt
    if len(salt) < 8:
        raise LocalError(f"salt of argon2id must have at least 8 bytes, not {len(salt)}")
    try:
        from argon2.exceptions import HashingError
        from argon2.low_level import Type, hash_secret_raw
    except ImportError:
        raise MissingHash(f"argon2id needs argon2-cffi: {install_advice('argon2')}") from None

    def digest(message: bytes) -> bytes:
        try:
            return hash_secret_raw(message, salt, t, m, p, size, Type.ID)
        except HashingError as error:
            raise _hash_failure(name, memory, error) from None

    # For each KiB and pass. With several lanes, the library starts four threads a lane and pass.
    seconds = (t + 1) * m * 5e-7 + (p > 1) * t * p * 2e-4 + size * 1e-8 + 2e-5
    parts = values.full_name(name), size, digest, _batch_hasher(digest), memory, seconds
    return HashFunction(*parts, library="argon2-cffi", cheap=values.full_name(name, m=16, t=1, p=1))


def _validate_memory(name: str, memory: int) -> int:
    if memory > MEMORY_MAX:
        raise LocalError(
            f"{name} with these parameters needs {memory / 2**20:,.0f} MiB for each hash, and less"
            f" than {(MEMORY_MAX + 1) >> 20:,} MiB are allowed: choose smaller ones"
        )
    return memory


def _hash_failure(name: str, memory: int, error: Exception) -> LocalError:
    return LocalError(
        f"{name} has failed ({error}): see that {memory / 2**20:,.0f} MiB of memory are free"
    )


class _Family(NamedTuple):
    make: Callable[[str, _Parameters], HashFunction]
    defaults: Mapping[str, int | None]


_FAMILIES = {
    "blake2b": _Family(_make_blake2, {"size": 64}),
    "blake2s": _Family(_make_blake2, {"size": 32}),
    "scrypt": _Family(_make_scrypt, {"n": 1024, "r": 1, "p": 1, "size": 32, "salt": None}),
    "argon2id": _Family(_make_argon2id, {"m": 19_456, "t": 2, "p": 1, "size": 32, "salt": None}),
}
"""The defaults of scrypt are Litecoin's, and those of argon2id are OWASP's for passwords."""
