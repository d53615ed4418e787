"""SHA-256 and SHA-224 (FIPS 180-4, sections 6.2 and 6.3).

The code for SHA instructions (`shaext.py`, `sha_assembly.py`) uses the constants and both halves.
"""

from __future__ import annotations

from nonsuch.search.trace.graph import WORD_BITS, WORD_MASK
from nonsuch.search.trace.hashes.sha2 import CUBE_ROOTS, SQUARE_ROOTS, Sha2

ROUNDS = 64

ROUND_CONSTANTS = tuple(root >> WORD_BITS for root in CUBE_ROOTS[:ROUNDS])
INITIAL_STATE = tuple(root >> WORD_BITS for root in SQUARE_ROOTS[:8])

_SHA2 = Sha2(ROUND_CONSTANTS, (2, 13, 22), (6, 11, 25), (7, 18, 3), (17, 19, 10))
sums, rounds = _SHA2.sums, _SHA2.rounds

SHA256 = _SHA2.algorithm("sha256", INITIAL_STATE, WORD_BITS)
SHA224 = SHA256.shortened("sha224", 28, [root & WORD_MASK for root in SQUARE_ROOTS[8:]])
