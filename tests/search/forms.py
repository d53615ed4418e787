"""Nonces and leading words by Python's own means, to compare generated code with."""

import math
import random

from nonsuch import Alphabet, Decimal, Hex, Mask, Raw
from tests.search.edges import digest_of

LIMIT = 2**29


def alphabet(size):
    """Characters in a random order. The longest texts have many chunks."""
    length = next(n for n in range(64) if size**n > 10**9)
    # From length 1 on, so that the first nonce of a length is no multiple of a row.
    return Alphabet(bytes(random.Random(size).sample(range(256), size)), 1, length + 1)


def mask(*sizes):
    """Classes of these sizes, with characters in a random order."""
    rng = random.Random(sum(sizes))
    return Mask(bytes(rng.sample(range(256), size)) for size in sizes)


def text_of(encoding, nonce):
    if isinstance(encoding, Decimal):
        return format(nonce, f"0{encoding.width}d").encode()
    if isinstance(encoding, Hex):
        return format(nonce, f"0{encoding.width or 1}{'xX'[encoding.upper]}").encode()
    if isinstance(encoding, Raw):
        return nonce.to_bytes(encoding.size, encoding.order)
    if isinstance(encoding, Mask):
        sizes = [*map(len, encoding.classes)]
        units = (math.prod(sizes[n + 1 :]) for n in range(len(sizes)))
        places = zip(encoding.classes, units, strict=True)
        return bytes(each[nonce // unit % len(each)] for each, unit in places)
    size, length = len(encoding.characters), encoding.length
    while nonce >= size**length:
        nonce, length = nonce - size**length, length + 1
    return bytes(encoding.characters[nonce // size**n % size] for n in reversed(range(length)))


def hexdigest_of(puzzle, nonce):
    message = puzzle.prefix + text_of(puzzle.nonce, nonce) + puzzle.suffix
    digest = digest_of(puzzle.hash, message)
    return (digest if puzzle.order == "big" else digest[::-1]).hex()


def candidates(puzzle, nonces):
    """Those whose leading word is not above `LIMIT`."""
    step = -1 if puzzle.backwards else 1
    words = {n: int(hexdigest_of(puzzle, n)[::step][:8], 16) for n in nonces}
    words = {n: 2**32 - 1 - word for n, word in words.items()} if puzzle.highest else words
    return [n for n in nonces if (words[n] - (puzzle.origin >> 224)) % 2**32 <= LIMIT]


def borders(field, rng):
    """Some nonces around the ends of a field, of a row and of a chunk, and anywhere."""
    nonces = field.digits.nonces(field.width)
    anywhere = rng.randrange(nonces.start, nonces.stop)
    ends = nonces.start, nonces.stop, field.row_of(anywhere), field.chunk_of(anywhere), anywhere
    return [range(max(nonces.start, end - 70), min(nonces.stop, end + 70)) for end in ends]
