"""Which lines of a payload file a restarted miner skips, because its store has their blocks.

The record of each line has the file's path, and a hash of the file up to that line. Equal lines do
not make the same file: two days may begin with the same payment. So a file continues only

* under its own path, up to the first line that differs, or
* if it begins with *all* stored lines of a file that is no longer at its path. If another
  file is there now, only the inode can show the move.

Only later lines can show the second case, so known lines wait here. The store's size bounds them.
"""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Callable, Sequence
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
    inode: int | None = None

    @property
    def text(self) -> str:
        """For people."""
        return self.data.decode(errors="replace")


def _hash_with(file_hash: bytes, data: bytes) -> bytes:
    return hashlib.sha256(file_hash + data).digest()


class PayloadFiles:
    """Compares the file that is read now with the `stored` lines, which are in their order.

    `paths` has the path of each earlier file, with all paths that this file has had.
    """

    def __init__(self, stored: Sequence[Line], emit: Callable[[Fact], None]) -> None:
        self._emit = emit
        self._stored = {(line.file_hash, line.path) for line in stored}
        self._hashes = {line.file_hash for line in stored}
        self._without_hash = Counter(line.data for line in stored if line.file_hash is None)
        self._ends: dict[Line, None] = {}  # The lines that no later one continues, oldest first.
        self.paths: dict[bytes, set[bytes]] = {}
        for line in stored:
            self._note_stored(line)
        self._waiting: list[Line] = []
        self._skipped_count = 0
        self.start(FileStart())

    def _note_stored(self, line: Line) -> None:
        if not line.file_hash:
            return
        paths = self.paths.setdefault(line.path, {line.path})
        if line.file_hash != _hash_with(ROOT, line.data):
            for end in reversed(self._ends):  # Usually the line follows the latest one.
                if line.file_hash == _hash_with(end.file_hash or ROOT, line.data):
                    del self._ends[end]
                    paths |= self.paths[end.path]
                    break
        self._ends[line] = None

    def start(self, file: FileStart) -> None:
        """The lines of this file follow."""
        self._file, self._hash = file, ROOT
        self._own_paths = self.paths.get(file.path, set()) - {b""} if file.path else set()
        renamed = (end for end in self._ends if end.inode and end.inode == file.inode)
        gone = (end for end in self._ends if end.path not in file.others)
        self._possible_ends = {end.file_hash for end in (*renamed, *gone)}

    def add(self, data: bytes) -> list[Line]:
        """Take the file's next line. Returns the lines that are now known to need a block.

        Records without a hash do not say where a file began. They match a line by its data alone,
        but only until the first text that none of them has: their release refused other lines.
        """
        self._hash = _hash_with(self._hash, data)
        line = Line(data, self._hash, self._file.path, self._file.inode)
        if is_stored := self._without_hash[data] > 0:
            self._without_hash[data] -= 1
        elif is_utf_8_text(data):
            self._without_hash.clear()
        if not (is_stored or self._hash in self._hashes):
            return [*self.decide(), line]
        self._waiting.append(line)
        has_same_path = any((self._hash, path) in self._stored for path in self._own_paths)
        if is_stored or has_same_path or self._hash in self._possible_ends:
            self._skipped_count = len(self._waiting)
        return []

    def decide(self) -> list[Line]:
        """No more known lines follow. Report those that wait, and return those that are new."""
        skipped, new = self._waiting[: self._skipped_count], self._waiting[self._skipped_count :]
        self._waiting, self._skipped_count = [], 0
        if skipped:
            ends = (end.file_hash for end in self._ends if end.path in self._own_paths)
            is_certain = skipped[-1].file_hash in ends
            advice = "" if is_certain else "if this is a new file, add these lines again at its end"
            self._emit(facts.PayloadsSkipped(skipped[0].text, len(skipped), advice=advice))
        if new:
            why = "an earlier file began with the same lines, but this is another file"
            self._emit(facts.PayloadsRepeated(new[0].text, len(new), why))
        return new
