"""The text of a journal, format 3: one line for each record that was kept, replaced or removed.

    nonsuch journal 3 "pool" 5f0c31d2
    0b1d77aa.   replace   "life"    [0,1]
    91c5e04f,   add       "job 7"   [1,"job 7",...]
    c27a1b90.   add       "job 7"   base64   3q2+7w==

The first line names the program, the format and the kind of node. Each later line begins with a
CRC-32 that continues the one of the line before. So a line that has changed, moved, doubled or gone
does not fit, and neither does the line of another journal. After a comma the commit goes on, and a
full stop ends it. Tabs separate the fields; neither JSON nor printable text contains one. A record
that is no printable text is written in base64.

The second line of a chain's journal has the action `rules` and no record (`rules.py`). Earlier
releases skip it, because they read it as the removal of a subject that does not exist.

A crash can leave the last commit unfinished: lines are missing, or blocks that never reached the
disk are zeros. That commit was not acknowledged, so it is left out. Everything else that does not
fit is damage.

Editors and git may change the ends of lines, add a byte-order mark or empty lines, take the last
line feed away, or save UTF-16. The checksums are those of the text without these changes.
"""

from __future__ import annotations

import json
import os
import re
from binascii import a2b_base64, b2a_base64
from collections.abc import Iterator, Sequence
from functools import partial
from itertools import islice
from typing import BinaryIO, TextIO
from zlib import crc32

import msgspec

from nonsuch.errors import LocalError
from nonsuch.support.text.encodings import declared_encoding

FORMAT = 3
BEGINNING = b"nonsuch journal "

LINE_BYTES_MAX = 2**28
"""The longest line. The largest records, blocks, have some megabytes."""

FIRST_LINE_BYTES_MAX = 2**16
"""The first line names only the kind of node. So another kind of file is refused at once."""

_FIRST_LINE = re.compile(rb'nonsuch journal (\d+) ("(?:[^"\\]|\\.)*") ([0-9a-f]{8})\n')
_ENDING = re.compile(rb"[0-9a-f]{8}\.\t.*\n", re.DOTALL)
"""The last line of a commit."""
_SUM_CHARACTERS = 8
_MARK_BYTES_MAX = 3
_FULL_STOP, _LINE_FEED = b".\n"

json_string = msgspec.json.encode
"""A text as a JSON string."""


class Damaged(LocalError):
    """The contents of a journal have changed since they were written."""


class Unreadable(LocalError):
    """A file that this release cannot read as a journal, although it is undamaged."""


class JournalEntry(msgspec.Struct, frozen=True):
    """A line: a record of a subject. Without a record, the subject's records are removed."""

    subject: bytes
    """The subject as a JSON string, see `json_string`."""

    record: bytes | None
    replaces: bool = False


def header_line(owner: str) -> tuple[bytes, int]:
    """The first line of a journal, and its checksum."""
    text = b"%s%d %s " % (BEGINNING, FORMAT, json_string(owner))
    checksum = crc32(text)
    return b"%s%08x\n" % (text, checksum), checksum


def head_lines(owner: str, rules: str) -> tuple[bytes, int]:
    """The first line of a journal, the line of its rules if it has some, and the last checksum."""
    first, checksum = header_line(owner)
    if not rules:
        return first, checksum
    rest = b".\trules\t%s\n" % json.dumps(rules).encode()  # msgspec refuses lone surrogates.
    checksum = crc32(rest, checksum)
    return b"%s%08x%s" % (first, checksum, rest), checksum


def read_head(file: BinaryIO) -> Reader:
    """A reader that knows only a journal's `owner` and `rules`."""
    reader = Reader(file)
    reader.read(stops_at_damage=True, commits_max=1)
    return reader


def has_header(file: BinaryIO) -> bool:
    """Whether a file has more than a part of the first line, which a crash may have left."""
    first = _open_as_text(file).readline(FIRST_LINE_BYTES_MAX).encode()
    return first.endswith(b"\n") or not BEGINNING.startswith(first[: len(BEGINNING)])


def _open_as_text(file: BinaryIO) -> TextIO:
    """The text of an open file from its beginning. Each line ends with a line feed alone."""
    handle = file.fileno()
    os.lseek(handle, 0, os.SEEK_SET)
    encoding = declared_encoding(os.read(handle, _MARK_BYTES_MAX))
    os.lseek(handle, 0, os.SEEK_SET)
    return open(handle, buffering=2**20, encoding=encoding, errors="replace", closefd=False)


def commit_lines(entries: Sequence[JournalEntry], checksum: int) -> tuple[list[bytes], int]:
    """The lines of a commit after the line with this checksum, and the last checksum.

    Raises `LocalError` if a record is too long.
    """
    lines = []
    for left, entry in zip(range(len(entries) - 1, -1, -1), entries, strict=True):
        rest = (b",\t" if left else b".\t") + _encode_entry(entry) + b"\n"
        if len(rest) + _SUM_CHARACTERS > LINE_BYTES_MAX:
            raise LocalError(
                f"a record is too long ({len(rest):,} bytes, limit {LINE_BYTES_MAX:,})"
            )
        checksum = crc32(rest, checksum)
        lines.append(b"%08x%s" % (checksum, rest))
    return lines, checksum


def _encode_entry(entry: JournalEntry) -> bytes:
    record = entry.record
    if record is None:
        return b"remove\t" + entry.subject
    begin = (b"replace\t" if entry.replaces else b"add\t") + entry.subject
    if _is_printable(record):
        return begin + b"\t" + record
    return begin + b"\tbase64\t" + b2a_base64(record, newline=False)


def _is_printable(record: bytes) -> bool:
    try:
        return record.decode().isprintable()
    except UnicodeDecodeError:
        return False


KeptLine = tuple[int, bytes, bytes]
"""A line's number, subject and record. A plain tuple, because a long journal has a million."""


class Reader:
    """Reads a journal from its beginning. Raises `Damaged` if it is damaged.

    `checksum` is that of the last whole commit, and `unfinished` the number of bytes behind it.
    `end` is the offset behind that commit, unless the file `is_edited`. `lengths` has the length of
    each subject's lines that are still needed.

    A journal may be larger than the memory, so a reader holds no records. `read` finds out which
    lines are still needed, and `kept` reads these again.
    """

    def __init__(self, file: BinaryIO) -> None:
        self._file = file
        self._text = _open_as_text(file)
        self._lines = map(str.encode, iter(partial(self._text.readline, LINE_BYTES_MAX), ""))
        self._has_empty_lines = False
        first = self._text.readline(FIRST_LINE_BYTES_MAX).encode()
        match = _FIRST_LINE.fullmatch(first)
        if match is None or int(match[3], 16) != crc32(first[: match.start(3)]):
            is_ours = first.startswith(BEGINNING)
            raise Damaged("line 1 has changed" if is_ours else "it is not a journal")
        if int(match[1]) != FORMAT:
            raise Unreadable("a newer nonsuch made it: update this one")
        self.owner: str = msgspec.json.decode(match[2], type=str)
        self.rules = ""
        self.checksum = int(match[3], 16)
        self.end = len(first)
        self.unfinished = 0
        self.lacks_line_feed = False
        self.lengths: dict[bytes, int] = {}
        self._first_kept: dict[bytes, int] = {}
        """The number of each subject's first line that is still needed."""
        self._commit_count = 0

    @property
    def is_edited(self) -> bool:
        """Whether another program has saved the same text as other bytes."""
        is_plain = self._text.encoding == "utf-8" and self._text.newlines == "\n"
        return self._has_empty_lines or self.lacks_line_feed or not is_plain

    def read(
        self, *, stops_at_damage: bool = False, commits_max: int | None = None
    ) -> Damaged | None:
        """Read all commits, or those before the damage, which is returned then."""
        try:
            for first, commit in islice(self._commits(), commits_max):
                self._apply_commit(commit, first)
        except Damaged as damage:
            if not stops_at_damage:
                raise
            return damage
        return None

    def _commits(self) -> Iterator[tuple[int, list[bytes]]]:
        """The number of the first line of each whole commit, and its lines."""
        commit: list[bytes] = []
        checksum, number = self.checksum, 1
        for raw_line in self._lines:
            if raw_line.isspace():
                self._has_empty_lines = True
                number += 1
                continue
            line = raw_line if raw_line[-1] == _LINE_FEED else raw_line + b"\n"
            checksum = crc32(line[_SUM_CHARACTERS:], checksum)
            if line[:_SUM_CHARACTERS] != b"%08x" % checksum:
                self.unfinished = sum(map(len, commit))
                if damage := self._diagnose_bad_line(raw_line, number + len(commit) + 1):
                    raise damage
                return
            self.lacks_line_feed = line is not raw_line
            commit.append(line)
            if line[_SUM_CHARACTERS] == _FULL_STOP:
                self.checksum = checksum
                yield number + 1, commit
                number += len(commit)
                commit = []
        self.unfinished = sum(map(len, commit))

    def _apply_commit(self, commit: list[bytes], first: int) -> None:
        """Take the lines of a commit; `first` is the number of its first line."""
        first_kept, lengths = self._first_kept, self.lengths
        for number, line in enumerate(commit, first):
            _, verb, subject, *record = line[:-1].split(b"\t")
            if verb != b"add":
                first_kept.pop(subject, None)
                lengths.pop(subject, None)
                if verb == b"rules":
                    self.rules = str(json.loads(subject))
            if record:
                first_kept.setdefault(subject, number)
                lengths[subject] = lengths.get(subject, 0) + len(line)
        self.end += sum(map(len, commit))
        self._commit_count += 1

    def kept(self) -> Iterator[KeptLine]:
        """What was read and not replaced, in its order.

        The file must be open until the end, and this process must not use it meanwhile.
        """
        again, first_kept = Reader(self._file), self._first_kept
        for first, commit in islice(again._commits(), self._commit_count):
            for number, line in enumerate(commit, first):
                _, _, subject, *record = line[:-1].split(b"\t")
                if number >= first_kept.get(subject, number + 1):
                    yield number, subject, record[0] if len(record) == 1 else a2b_base64(record[1])
        if again.checksum != self.checksum:
            raise Damaged("another program has changed it while it was read")

    def _diagnose_bad_line(self, line: bytes, number: int) -> Damaged | None:
        """Why this line does not fit; None if a crash has interrupted its commit.

        A crash interrupts only the last commit, so nothing follows the line that ends it.
        """
        is_crash, is_over = b"\0" in line or not line.endswith(b"\n"), False
        while is_crash and line:
            is_crash = not (is_over and line.strip(b"\0"))
            is_over = is_over or _ENDING.fullmatch(line) is not None
            self.unfinished += len(line)
            line = next(self._lines, b"")
        if is_crash:
            return None
        return Damaged(f"line {number} has changed, or a line before it is missing")
