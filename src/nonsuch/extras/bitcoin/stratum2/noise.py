"""The handshake and the encryption of Stratum V2 (section 4 of the specification).

    miner → pool    64 bytes   its key for this connection
    pool → miner   234 bytes   its key for this connection · its static key · a certificate

This is the pattern NX of the Noise framework, with the key exchange of BIP 324. Only a pool that
has the secret of the static key can read what follows. The certificate is a signature of that key
(BIP 340) by the pool's *authority key*, which people type into their miners.

libsecp256k1 and OpenSSL do the cryptography. coincurve has no public names for BIP 324, so this
file calls the library inside it.
"""

from __future__ import annotations

import hashlib
import hmac
import struct
from collections.abc import Callable

from coincurve import PrivateKey, PublicKey, PublicKeyXOnly
from coincurve._libsecp256k1 import ffi, lib
from coincurve.context import GLOBAL_CONTEXT
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305

from nonsuch.errors import RemoteProtocolError
from nonsuch.extras.bitcoin.stratum import KEY_BYTES
from nonsuch.extras.bitcoin.stratum2.keys import SECRET_BYTES, new_secret
from nonsuch.extras.bitcoin.stratum2.messages import NUMBER_MAX, KeyShown

type RandomBytes = Callable[[int], bytes]
"""`secrets.token_bytes`, or a function with a seed in a simulation."""

TAG_BYTES = 16
"""What encryption adds to each text."""

_DATES = struct.Struct("<HII")
"""What a certificate has before its signature: the version 0, and two Unix times."""

_SIGNATURE_BYTES = 64
_STATIC_END = 2 * KEY_BYTES + TAG_BYTES
ANSWER_BYTES = _STATIC_END + _DATES.size + _SIGNATURE_BYTES + TAG_BYTES

VALID_FROM, VALID_UNTIL = 2**16, NUMBER_MAX - 2**16
"""The pool's certificates are valid from 1970 to 2106. The pool has the authority key itself, so a
shorter time would protect nothing, and small computers often start with a wrong date. Miners add
some seconds to both ends, which must not overflow."""

SPARE_MAX = 10_000
"""Keys that a pool makes in advance: 2 MB. Each serves one handshake, and saves a quarter of it."""

_NAME = hashlib.sha256(b"Noise_NX_Secp256k1+EllSwift_ChaChaPoly_SHA256").digest()

_NONCE = struct.Struct("<4xQ")


# Keys.


def public_key(secret: bytes) -> bytes:
    """The x coordinate of a secret's point: a public key of BIP 340."""
    return bytes(PublicKeyXOnly.from_secret(secret).format())


def sign_digest(secret: bytes, digest: bytes, randomness: bytes) -> bytes:
    """The signature of a hash, as in BIP 340."""
    return bytes(PrivateKey(secret).sign_schnorr(digest, randomness))


def is_signed(key: bytes, digest: bytes, signature: bytes) -> bool:
    """Whether a signature is by the secret of this public key."""
    try:
        return bool(PublicKeyXOnly(key).verify(signature, digest))
    except ValueError:  # The key is not a point of the curve.
        return False


def encoded_key(secret: bytes, randomness: bytes) -> bytes:
    """The public key of a secret in the form ElligatorSwift, which looks like random bytes."""
    key = ffi.new("unsigned char[]", KEY_BYTES)
    is_done = lib.secp256k1_ellswift_create(GLOBAL_CONTEXT.ctx, key, secret, randomness)
    assert is_done, "an invalid secret"
    return bytes(ffi.buffer(key))


def new_pair(random: RandomBytes) -> tuple[bytes, bytes]:
    """A new secret and its encoded key."""
    secret = new_secret(random)
    return secret, encoded_key(secret, random(SECRET_BYTES))


def decoded_key(encoded: bytes) -> bytes:
    """The public key of BIP 340 for one in the form ElligatorSwift. Any 64 bytes are valid."""
    assert len(encoded) == KEY_BYTES  # The library would read beyond them.
    point = ffi.new("secp256k1_pubkey *")
    lib.secp256k1_ellswift_decode(GLOBAL_CONTEXT.ctx, point, encoded)
    return bytes(PublicKey(point).format()[1:])


def shared_secret(callers: bytes, answerers: bytes, secret: bytes, *, is_caller: bool) -> bytes:
    """What two ends with these encoded keys both compute, each with its own secret (BIP 324)."""
    assert len(callers) == len(answerers) == KEY_BYTES
    shared = ffi.new("unsigned char[]", SECRET_BYTES)
    hashing = lib.secp256k1_ellswift_xdh_hash_function_bip324
    is_done = lib.secp256k1_ellswift_xdh(
        GLOBAL_CONTEXT.ctx, shared, callers, answerers, secret, not is_caller, hashing, ffi.NULL
    )
    assert is_done, "an invalid secret"
    return bytes(ffi.buffer(shared))


def _digest_to_sign(dates: bytes, static_key: bytes) -> bytes:
    """The hash that the authority key signs (section 4.5.3)."""
    return hashlib.sha256(dates + decoded_key(static_key)).digest()


# Encryption.


class Cipher:
    """One direction of a connection. Each text has the next nonce."""

    __slots__ = ("_cipher", "_count")

    def __init__(self, key: bytes) -> None:
        self._cipher = ChaCha20Poly1305(key)
        self._count = -1

    def encrypt(self, text: bytes, associated: bytes | None = None) -> bytes:
        """The encrypted text and its tag."""
        self._count += 1
        return self._cipher.encrypt(_NONCE.pack(self._count), text, associated)

    def decrypt(self, data: bytes, associated: bytes | None = None) -> bytes:
        """The text. Raises `RemoteProtocolError` if its tag does not fit."""
        self._count += 1
        try:
            return self._cipher.decrypt(_NONCE.pack(self._count), data, associated)
        except InvalidTag:
            raise RemoteProtocolError("an encrypted message that was changed on its way") from None


class _Transcript:
    """What both ends derive from the handshake so far: `h` and `ck` of section 4.4.1."""

    def __init__(self, hello: bytes, answerers: bytes) -> None:
        self._hash = self._chain = _NAME
        for data in (b"", hello, b"", answerers):  # The prologue and the first payload are empty.
            self._mix_hash(data)

    def _mix_hash(self, data: bytes) -> None:
        self._hash = hashlib.sha256(self._hash + data).digest()

    def _derive_key(self, secret: bytes) -> bytes:
        """HKDF with two results: the next chaining key, and a key for a cipher."""
        inner = hmac.digest(self._chain, secret, "sha256")
        self._chain = hmac.digest(inner, b"\x01", "sha256")
        return hmac.digest(inner, self._chain + b"\x02", "sha256")

    def encrypt(self, secret: bytes, text: bytes) -> bytes:
        data = Cipher(self._derive_key(secret)).encrypt(text, self._hash)
        self._mix_hash(data)
        return data

    def decrypt(self, secret: bytes, data: bytes) -> bytes:
        text = Cipher(self._derive_key(secret)).decrypt(data, self._hash)
        self._mix_hash(data)
        return text

    def ciphers(self) -> tuple[Cipher, Cipher]:
        """The ciphers of the miner's messages and of the pool's."""
        second = self._derive_key(b"")
        return Cipher(self._chain), Cipher(second)


# The handshake.


class Responder:
    """The pool's side of all handshakes. It makes a static key, and signs it with `authority`."""

    def __init__(self, authority: bytes, random: RandomBytes) -> None:
        self._random = random
        self._secret, self._static = new_pair(random)
        self._spare: list[tuple[bytes, bytes]] = []
        self._handshakes = self._seen = 0
        dates = _DATES.pack(0, VALID_FROM, VALID_UNTIL)
        signature = sign_digest(
            authority, _digest_to_sign(dates, self._static), random(SECRET_BYTES)
        )
        self._certificate = dates + signature

    def prepare(self, count: int) -> bool:
        """Make up to `count` keys for later handshakes, unless one came since the last call.

        Returns whether more are wanted: one for each miner so far, since all may return at once.
        """
        missing = min(self._handshakes, SPARE_MAX) - len(self._spare)
        if self._seen == self._handshakes:
            self._spare += (new_pair(self._random) for _ in range(min(count, missing)))
        self._seen = self._handshakes
        return missing > 0

    def answer(self, hello: bytes) -> tuple[bytes, Cipher, Cipher]:
        """The answer to a miner's key, and the ciphers of its messages and of the pool's."""
        self._handshakes += 1
        secret, key = self._spare.pop() if self._spare else new_pair(self._random)
        state = _Transcript(hello, key)
        static = state.encrypt(shared_secret(hello, key, secret, is_caller=False), self._static)
        shared = shared_secret(hello, self._static, self._secret, is_caller=False)
        return key + static + state.encrypt(shared, self._certificate), *state.ciphers()


class Initiator:
    """A miner's side of one handshake: it sends `hello`, the encoded key of `secret`."""

    def __init__(self, secret: bytes, hello: bytes) -> None:
        self._secret = secret
        self.hello = hello

    def finish(self, answer: bytes, authority: bytes) -> tuple[KeyShown, Cipher, Cipher]:
        """The pool's certificate, and the ciphers of the miner's messages and of the pool's.

        `authority` is the public key that must have signed it; if it is empty, any will do. Raises
        `RemoteProtocolError` if the answer cannot be decrypted.
        """
        key = answer[:KEY_BYTES]
        state = _Transcript(self.hello, key)
        static = state.decrypt(self._shared_secret_with(key), answer[KEY_BYTES:_STATIC_END])
        certificate = state.decrypt(self._shared_secret_with(static), answer[_STATIC_END:])
        dates, signature = certificate[: _DATES.size], certificate[_DATES.size :]
        is_right = not authority or is_signed(authority, _digest_to_sign(dates, static), signature)
        return KeyShown(is_right, *_DATES.unpack(dates)[1:]), *state.ciphers()

    def _shared_secret_with(self, key: bytes) -> bytes:
        return shared_secret(self.hello, key, self._secret, is_caller=True)
