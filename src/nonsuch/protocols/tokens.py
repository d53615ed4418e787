"""Tokens, the keys that are computed from them, and what each of them allows.

A server has one token, and the person who started it has all rights with it. The *key* is for a
class or for guests: a short text that people can type. With it they may mine, take part in a race,
submit jobs and look at them. They can only cancel jobs of their own.

People copy both from a screen, a chat or a file. So blanks and quotes around them do not count, nor
do capitals in a key.
"""

from __future__ import annotations

import base64
import functools
import hashlib
import hmac
import secrets
from typing import Literal, Protocol, runtime_checkable

TOKEN_VARIABLE = "NONSUCH_TOKEN"  # the name of the variable, not a secret
UPSTREAM_TOKEN_VARIABLE = "NONSUCH_UPSTREAM_TOKEN"
"""For the pool of a relay, or of a node with `--pool`. These may have their own token too."""

USER_VARIABLE = "NONSUCH_USER"
"""A secret text by which a pool knows whose jobs these are, instead of the state folder's."""

OFFER_VARIABLE = "NONSUCH_OFFER_TOKEN"
"""Set for a fleet's pool if the fleet has made its token: the owner's commands need that too."""

TOKEN_BYTES = 16

KEY_BYTES = 5
"""Eight characters, which people can type. Guessing it takes years, even at a thousand attempts a
second."""

KEY_ROUNDS = 100_000
"""PBKDF2 rounds, some 50 ms: a person with the key must not find a short token by trying words."""

_KEY_CHARACTERS = 8 * KEY_BYTES // 5

_AROUND = " \t\r\n\"'`\u201c\u201d\u201e\u2018\u2019\u201a\u00ab\u00bb\u00a0\u200b\ufeff"
"""Blanks and quotes, also those of word processors, and invisible characters."""

Right = Literal["all", "own", ""]
"""What a text allows: everything, everything but to cancel jobs of others, or nothing."""


@runtime_checkable
class SendsToken(Protocol):
    """A wire whose hello has a token."""

    def use_token(self, token: str) -> None:
        """Send this token in place of the one in the core's hello."""


def random_token() -> str:
    """A new token for a server."""
    return secrets.token_hex(TOKEN_BYTES)


def strip_token(text: str) -> str:
    """A token or key without what is around it."""
    return text.strip(_AROUND) or text.strip()


def is_token(offered: str, token: str) -> bool:
    """Whether this is the token. The comparison takes the same time for every wrong one."""
    return _is_same_secret(strip_token(offered), strip_token(token))


def is_key(offered: str, token: str) -> bool:
    """Whether this is the key of the token. False if the server has no token."""
    typed = strip_token(offered).lower()
    return len(typed) == _KEY_CHARACTERS and _is_same_secret(typed, key_of(token))


def right_of(offered: str, token: str) -> Right:
    """What a caller may do that has `offered` this text to a server with this token."""
    if is_token(offered, token):
        return "all"
    return "own" if is_key(offered, token) else ""


def key_of(token: str) -> str:
    """The key of a token; empty without one."""
    return _derive_key(strip_token(token)) if token else ""


@functools.lru_cache(maxsize=8)
def _derive_key(token: str) -> str:
    salt = b"nonsuch mining"
    key = hashlib.pbkdf2_hmac("sha256", token.encode(errors="replace"), salt, KEY_ROUNDS, KEY_BYTES)
    return base64.b32encode(key).decode().lower()


def _is_same_secret(offered: str, wanted: str) -> bool:
    return hmac.compare_digest(offered.encode(errors="replace"), wanted.encode(errors="replace"))
