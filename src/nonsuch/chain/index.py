"""A compact map from keys to the numbers of blocks that may have them: ten bytes for each pair.

A ledger must know which of its blocks have a transaction. A dictionary of a million keys takes a
quarter of a gigabyte. But the blocks are in memory and have the keys, so it is enough to know which
few blocks to search. Only the first eight bytes of a key count. They choose a bucket; the bucket
stores four of them, followed by a number of four bytes. A bucket is one `bytearray`, searched with
`find`.

**An answer is a candidate.** Two keys may begin with the same bytes. So the caller must look for
the whole key in the block that the number stands for.

**An attacker cannot fill one bucket.** The bucket of a key is secret: it comes from Python's `hash`
of the eight bytes, which differs in each process. Of keys that were made to have four bytes in
common, one in 4,096 shares a bucket with another. Two keys with eight bytes in common cost 2**32
hashes, three cost 2**43; the only effect is that one or two more blocks are searched.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from nonsuch.errors import LocalError
from nonsuch.support.basics.plain_numbers import whole_number

__all__ = ["BUCKETS", "KEY_BYTES", "NUMBER_MAX", "CandidateIndex", "Candidates"]

BUCKETS = 2**12
"""Number of buckets; each is created when it is first needed. With a million keys a bucket has 244
of them in two kilobytes, and a search takes half a microsecond. The ends of all buckets, where new
keys are written, fit a processor's cache together."""

KEY_BYTES = 8
"""Bytes at the beginning of a key that count."""

SHORT_BYTES = 4
"""Bytes of a key that are stored. Together with the bucket's number they distinguish a key from all
but one in 2**44 others."""

NUMBER_BYTES = 4
NUMBER_MAX = 2 ** (8 * NUMBER_BYTES) - 1
RECORD_BYTES = SHORT_BYTES + NUMBER_BYTES

type Candidates = list[tuple[bytes, int]]
"""Keys, each with a number at which it may be found."""


class CandidateIndex:
    """Keys and the numbers that were added with them.

    Only the first `KEY_BYTES` of a key count. A key has `SHORT_BYTES` or more.
    """

    __slots__ = ("_buckets", "_count")

    def __init__(self) -> None:
        self._buckets: list[bytearray | None] = [None] * BUCKETS
        self._count = 0

    def __len__(self) -> int:
        """The number of pairs of a key and a number."""
        return self._count

    def __eq__(self, other: object) -> bool:
        """Whether another index has the same pairs, added in the same order."""
        return isinstance(other, CandidateIndex) and self._buckets == other._buckets

    def add(self, keys: Collection[bytes], number: int) -> None:
        """Add these keys with a number. Raises `LocalError` if it is above `NUMBER_MAX`."""
        number = whole_number(number, "number")
        if not 0 <= number <= NUMBER_MAX:
            raise LocalError(f"an index holds numbers from 0 to {NUMBER_MAX}, not {number}")
        buckets = self._buckets
        self._count += len(keys)
        tail = number.to_bytes(NUMBER_BYTES, "big")
        for key in keys:
            index = hash(key[:KEY_BYTES]) % BUCKETS
            bucket = buckets[index]
            if bucket is None:
                bucket = buckets[index] = bytearray()
            bucket += key[:SHORT_BYTES] + tail

    def remove(self, keys: Iterable[bytes], number: int) -> None:
        """Remove these keys with this number. Pairs that were never added are ignored."""
        tail = whole_number(number, "number").to_bytes(NUMBER_BYTES, "big")
        for key in keys:
            index = hash(key[:KEY_BYTES]) % BUCKETS
            bucket = self._buckets[index]
            position = -1 if bucket is None else _find_record(bucket, key[:SHORT_BYTES] + tail, 0)
            if bucket is not None and position >= 0:
                del bucket[position : position + RECORD_BYTES]
                self._count -= 1
                if not bucket:
                    self._buckets[index] = None

    def candidates(self, keys: Iterable[bytes]) -> Candidates:
        """Each key with each number where it may be found, in the order of `add`."""
        candidates: Candidates = []
        buckets = self._buckets
        for key in keys:
            bucket = buckets[hash(key[:KEY_BYTES]) % BUCKETS]
            prefix = key[:SHORT_BYTES]
            if bucket is not None and bucket.find(prefix) >= 0:
                candidates += [(key, number) for number in _block_numbers_in(bucket, prefix)]
        return candidates


def _find_record(bucket: bytearray, prefix: bytes, start: int) -> int:
    """The position of the first record from `start` on that begins with `prefix`, or -1."""
    position = bucket.find(prefix, start)
    while position > 0 and position % RECORD_BYTES:
        # This match begins inside a record. A real one may overlap it, so go on one byte later.
        position = bucket.find(prefix, position + 1)
    return position


def _block_numbers_in(bucket: bytearray, prefix: bytes) -> list[int]:
    numbers = []
    position = _find_record(bucket, prefix, 0)
    while position >= 0:
        record_end = position + RECORD_BYTES
        numbers.append(int.from_bytes(bucket[position + SHORT_BYTES : record_end], "big"))
        position = _find_record(bucket, prefix, record_end)
    return numbers
