"""SHA-512 and its shorter forms (FIPS 180-4, sections 6.4 to 6.7)."""

from __future__ import annotations

from nonsuch.search.trace.hashes.sha2 import CUBE_ROOTS, SQUARE_ROOTS, Sha2

_SHA2 = Sha2(CUBE_ROOTS, (28, 34, 39), (14, 18, 41), (1, 8, 7), (19, 61, 6))

# Section 5.3.6.
_INITIAL_224 = bytes.fromhex(
    "8c3d37c819544da2 73e1996689dcd4d6 1dfab7ae32ff9c82 679dd514582f9fcf"
    "0f6d2b697bd44da8 77e36f7304c48942 3f9d85a86a1d36c8 1112e6ad91d692a1"
)
_INITIAL_256 = bytes.fromhex(
    "22312194fc2bf72c 9f555fa3c84c64c2 2393b86b6f53b151 963877195940eabd"
    "96283ee2a88effe3 be5e1e2553863992 2b0199fc2c85b8aa 0eb72ddc81c52ca2"
)

SHA512 = _SHA2.algorithm("sha512", SQUARE_ROOTS[:8], 64)
SHA512_FORMS = (
    SHA512,
    SHA512.shortened("sha384", 48, SQUARE_ROOTS[8:]),
    SHA512.shortened("sha512_224", 28, SHA512.words_of(_INITIAL_224)),
    SHA512.shortened("sha512_256", 32, SHA512.words_of(_INITIAL_256)),
)
