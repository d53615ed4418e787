"""Which lines of a payload file a restarted miner skips, because its store has their blocks.

The record of each line has the file's path, and a hash of the file up to that line. Equal lines do
not make the same file: two days may begin with the same payment. So a file continues only

* under its own path, up to the first line that differs, or
* if it begins with *all* stored lines of a file that is no longer at its path.

Only later lines can show the second case, so known lines wait here. The store's size bounds them.
"""

from __future__ import annotations

import hashlib
import itertools
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from nonsuch.networks.gossip import facts
from nonsuch.networks.gossip.messages import ROOT, FileStart
from nonsuch.reporting import Fact
from nonsuch.support.text.encodings import is_utf_8_text


class Line(NamedTuple):
    """A payload, and where it comes from; see `OwnBlock`."""

    data: bytes
    file_hash: bytes | None = b""
    path: bytes = b""

    @property
    def text(self) -> str:
        """For people."""
        return self.data.decode(errors="replace")


def _hash_with(file_hash: bytes, data: bytes) -> bytes:
    return hashlib.sha256(file_hash + data).digest()


def _file_ends(lines: Iterable[Line]) -> set[tuple[bytes, bytes]]:
    """The hash and the path of each line that no later one continues."""
    ends: dict[tuple[bytes, bytes], None] = {}
    for data, file_hash, path in lines:
        if file_hash:
            # Usually it is a first line, or follows the latest end.
            candidates = itertools.chain([(ROOT, path)], reversed(ends))
            continued = (end for end in candidates if _hash_with(end[0], data) == file_hash)
            ends.pop(next(continued, (ROOT, path)), None)
            ends[file_hash, path] = None
    return {*ends}


class PayloadFiles:
    """Compares the file that is read now with the `stored` lines, which are in their order.

    `paths` are those of the earlier files.
    """

    def __init__(self, stored: Sequence[Line], emit: Callable[[Fact], None]) -> None:
        self._emit = emit
        self._stored = {(line.file_hash, line.path) for line in stored}
        self._hashes = {line.file_hash for line in stored}
        self._without_hash = Counter(line.data for line in stored if line.file_hash is None)
        self._ends = _file_ends(stored)
        self.paths = {path for _, path in self._ends if path}
        self._waiting: list[Line] = []
        self._skipped_count = 0
        self.start(FileStart())

    def start(self, file: FileStart) -> None:
        """The lines of this file follow."""
        self._path, self._hash = file.path, ROOT
        self._possible_ends = {end for end, path in self._ends if path not in file.others}

    def add(self, data: bytes) -> list[Line]:
        """Take the file's next line. Returns the lines that are now known to need a block.

        Records without a hash do not say where a file began. They match a line by its data alone,
        but only until the first text that none of them has: their release refused other lines.
        """
        self._hash = _hash_with(self._hash, data)
        line, is_stored = Line(data, self._hash, self._path), self._without_hash[data] > 0
        if is_stored:
            self._without_hash[data] -= 1
        elif is_utf_8_text(data):
            self._without_hash.clear()
        if not (is_stored or self._hash in self._hashes):
            return [*self.decide(), line]
        self._waiting.append(line)
        has_same_path = bool(self._path) and (self._hash, self._path) in self._stored
        if is_stored or has_same_path or self._hash in self._possible_ends:
            self._skipped_count = len(self._waiting)
        return []

    def decide(self) -> list[Line]:
        """No more known lines follow. Report those that wait, and return those that are new."""
        skipped, new = self._waiting[: self._skipped_count], self._waiting[self._skipped_count :]
        self._waiting, self._skipped_count = [], 0
        if skipped:
            is_certain = bool(self._path) and (skipped[-1].file_hash, self._path) in self._ends
            advice = "" if is_certain else "if this is a new file, add these lines again at its end"
            self._emit(facts.PayloadsSkipped(skipped[0].text, len(skipped), advice=advice))
        if new:
            why = "an earlier file began with the same lines, but this is another file"
            self._emit(facts.PayloadsRepeated(new[0].text, len(new), why))
        return new
