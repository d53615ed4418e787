"""Recordings: all observations in one compressed file.

The file is gzip with one JSON object on each line: first a header, then the observations in their
order. New observations are written every `WRITE_SECONDS`, each time as a gzip member with its own
checksum (RFC 1952, section 2.2). So a killed program loses the last second at most. An empty member
ends the file. A thread does the writing, since a slow disk must not stop the dashboard.

Recordings may come from other people, so all sizes are limited when a file is read. If a file is
damaged or ends too early, the part before that is used, and the reader says so.

A member that is cut, or does not fit its checksum, is left out with all that follows. The first
member is an exception: earlier releases wrote a whole recording as one, and then what comes before
the damage is used. A file whose first member is a single line must end with an empty one. Otherwise
it was cut there.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import gzip
import math
import os
import zlib
from array import array
from collections.abc import Callable, Iterator
from concurrent import futures  # Its executors cannot be imported after the main thread has ended.
from functools import partial
from io import BufferedReader, RawIOBase, TextIOWrapper
from pathlib import Path
from typing import BinaryIO

import msgspec

from nonsuch import registry
from nonsuch.errors import LocalError, as_local_error
from nonsuch.support.system.durable_files import discard
from nonsuch.support.system.files import sync, sync_folder
from nonsuch.support.system.permissions import create_private, ensure_private_folder
from nonsuch.support.text.encodings import declared_encoding
from nonsuch.web.observations import FACT_CHARACTERS_MAX, Observation

FORMAT = "nonsuch recording"
VERSION = 1

WRITE_SECONDS = 1.0

LINES_WAITING_MAX = 200_000
"""Observations that wait for the disk. If there are more, the recording ends."""

BYTES_MAX = 512 * 2**20
"""Limit before compression: some three million observations, which a replay holds in memory."""

LINE_BYTES_MAX = 4 * FACT_CHARACTERS_MAX

SKIPPED_LINES_MAX = 100_000
"""Empty or invalid lines, besides two for each observation. Reading ends after them."""

ZIP = b"PK\x03\x04"
GZIP = b"\x1f\x8b"

COMPRESSION = 6

LINE_OVERHEAD_BYTES = 64
"""Memory for a line besides its text: Python's object, its entry in a list, and its time."""


class RecordingHeader(msgspec.Struct, frozen=True):
    """The first line of a recording."""

    format: str
    version: int
    network: str
    title: str
    started: float
    virtual: bool = False


# Writing.


class Recorder:
    """Writes a recording. Use it in one event loop, and await `close` to write the rest.

    `failed` is called once with a sentence if the recording had to end. Raises `LocalError` if the
    file exists or cannot be created.
    """

    def __init__(
        self,
        path: Path,
        network: str,
        title: str,
        started: float,
        *,
        virtual: bool = False,
        failed: Callable[[str], object] = lambda _text: None,
    ) -> None:
        self.path = path
        self.observations = 0
        self._failed = failed
        self._encoder = msgspec.json.Encoder()
        self._lines: list[bytes] = []
        self._bytes = 0
        self._over = False
        self._writing: asyncio.Task[None] | None = None
        self._thread = futures.ThreadPoolExecutor(1, thread_name_prefix="nonsuch-recording")
        header = RecordingHeader(FORMAT, VERSION, network, title, started, virtual)
        self._file = _create_recording_file(path)
        try:
            self._write_gzip_member([self._encoder.encode(header)])
        except OSError as error:
            self._close_file()
            discard(path)  # Otherwise the next attempt would find a recording there.
            raise LocalError(f"cannot record to {path}: {error.strerror}") from None

    def add(self, observation: Observation) -> None:
        """Record an observation."""
        if self._over:
            return
        line = self._encoder.encode(observation)
        self._lines.append(line)
        self._bytes += len(line) + 1
        self.observations += 1
        if len(self._lines) > LINES_WAITING_MAX:
            self._abort_recording("the disk is too slow")
        elif self._bytes > BYTES_MAX:
            self._abort_recording("it has reached its largest size")
        elif self._writing is None:
            self._writing = asyncio.ensure_future(self._write_periodically())

    async def _write_periodically(self) -> None:
        """Write what is waiting each second, until nothing is."""
        try:
            while self._lines:
                await asyncio.sleep(WRITE_SECONDS)
                lines, self._lines = self._lines, []
                await self._run_in_writer_thread(partial(self._write_gzip_member, lines))
        except OSError as error:
            self._abort_recording(f"{error.strerror}")
        finally:
            self._writing = None

    async def _run_in_writer_thread(self, work: Callable[[], None]) -> None:
        await asyncio.get_running_loop().run_in_executor(self._thread, work)

    def _write_gzip_member(self, lines: list[bytes]) -> None:
        status = os.fstat(self._file.fileno())  # If it was only moved, it goes on there.
        if not status.st_nlink or status.st_size != self._file.tell():
            raise OSError(errno.ESTALE, "another program has deleted, replaced or changed the file")
        self._file.write(gzip.compress(b"".join(line + b"\n" for line in lines), COMPRESSION))
        self._file.flush()

    def _abort_recording(self, why: str) -> None:
        if not self._over:
            self._over = True
            self._lines = []
            self._failed(f"the recording {self.path} has ended: {why}")

    async def close(self) -> None:
        """Write what is waiting, and close the file."""
        was_over, self._over = self._over, True
        if self._writing is not None:
            self._writing.cancel()
        try:
            if self._lines and not was_over:
                await self._run_in_writer_thread(partial(self._write_gzip_member, self._lines))
        except OSError as error:
            self._failed(f"the end of the recording {self.path} was not written: {error.strerror}")
        finally:
            await self._run_in_writer_thread(self._close_file)
            self._thread.shutdown()

    def _close_file(self) -> None:
        with contextlib.suppress(OSError):  # The error was reported before.
            self._write_gzip_member([])
            sync(self._file.fileno())
            sync_folder(self.path.parent)
        with contextlib.suppress(OSError):
            self._file.close()


def _create_recording_file(path: Path) -> BinaryIO:
    try:
        ensure_private_folder(path.parent)
        return create_private(path)
    except OSError as error:
        if path.is_file():
            raise LocalError(f"{path} exists already: record to another file") from None
        raise LocalError(f"cannot record to {path}: {error.strerror}") from None


# Reading.


class Recording:
    """A recording in memory: a sequence of observations from the time `begin`, of `size` bytes.

    `damage` is a sentence about what could not be read, or empty.
    """

    def __init__(self, header: RecordingHeader) -> None:
        self.header = header
        self.begin = header.started
        self.size = 0
        self.damage = ""
        self.times = array("d")
        self._lines: list[bytes] = []
        self._decoder = msgspec.json.Decoder(Observation)

    def __len__(self) -> int:
        return len(self._lines)

    def __getitem__(self, number: int) -> Observation:
        return self._decoder.decode(self._lines[number])

    @property
    def end(self) -> float:
        """The time at which it ends."""
        return self.times[-1] if self.times else self.begin

    def add(self, line: bytes) -> None:
        """Add an observation. Raises `ValueError` if the line is not one."""
        at = self._decoder.decode(line).at
        if not math.isfinite(at):
            raise ValueError("no valid time")
        self.append(at, line)

    def append(self, at: float, line: bytes) -> None:
        """Add a valid line. Times never go back, though the clocks of processes may differ."""
        self.times.append(max(self.end, at))
        self._lines.append(line)
        self.size += len(line) + LINE_OVERHEAD_BYTES

    def forget(self, count: int) -> int:
        """Remove the first `count` observations, at least one. Returns their size."""
        size = sum(map(len, self._lines[:count])) + count * LINE_OVERHEAD_BYTES
        self.begin, self.size = self.times[count - 1], self.size - size
        del self.times[:count], self._lines[:count]
        return size


def read_recording(path: Path, *, bytes_max: int = BYTES_MAX) -> Recording:
    """Read a recording as far as possible.

    Raises `LocalError` if the file cannot be opened, is not a recording, or needs a newer version.
    """
    with as_local_error(f"cannot read {path}", path), path.open("rb") as file:
        return _parse_recording(path, _Lines(file, bytes_max))


def _parse_recording(path: Path, source: _Lines) -> Recording:
    lines = iter(source)
    recording = Recording(_parse_header(path, next(lines, b"")))
    unreadable = 0
    for number, line in enumerate(lines):
        if number > 3 * len(recording) + SKIPPED_LINES_MAX:
            source.damage = f"has more than {SKIPPED_LINES_MAX} empty or invalid lines"
            break
        try:
            if not line.isspace():
                recording.add(line)
        except (ValueError, RecursionError):
            unreadable += 1
    damage = [source.damage] if source.damage else []
    if unreadable:
        damage.append(f"{unreadable} of its lines are not observations")
    if damage:
        problems = " and ".join(damage)
        recording.damage = f"{path} {problems}; the {len(recording):,} observations before are used"
        if unreadable and not source.damage:
            recording.damage = f"{path}: {problems}; the other {len(recording):,} are used"
    return recording


def _parse_header(path: Path, line: bytes) -> RecordingHeader:
    try:
        header = msgspec.json.decode(line, type=RecordingHeader)
    except (ValueError, RecursionError):
        advice = ": it is a zip archive, so unpack it first" if line.startswith(ZIP) else ""
        raise LocalError(f"{path} is not a recording of nonsuch{advice}") from None
    if header.format != FORMAT or not math.isfinite(header.started):
        raise LocalError(f"{path} is not a recording of nonsuch")
    if header.version > VERSION:
        raise LocalError(f"{path} was made by a newer version of nonsuch: use that version")
    try:
        registry.find(header.network)
    except LocalError:
        name = header.network[:80]
        raise LocalError(f"{path} shows the network {name!r}: install its plug-in") from None
    return header


class _Lines:
    """The lines of a recording. If they end too early, `damage` says why.

    A browser or a person may have unpacked the file and saved it as text, in any encoding.
    """

    def __init__(self, file: BufferedReader, bytes_max: int) -> None:
        self._file = file
        self._left = bytes_max
        self.damage = ""

    def __iter__(self) -> Iterator[bytes]:
        try:
            for line in self._read_raw_lines():
                self._left -= len(line)  # The limit does not depend on the compression.
                if self._left < 0:
                    self.damage = "is larger than the limit for recordings"
                elif len(line) >= LINE_BYTES_MAX:
                    self.damage = "has a line that is too long"
                else:
                    yield line
                    continue
                return
        except EOFError:
            self.damage = "ends too early"
        except zlib.error:
            self.damage = "has a damaged part"

    def _read_raw_lines(self) -> Iterator[bytes]:
        """The lines in UTF-8. One that is too long is cut."""
        begin = self._file.peek(len(GZIP))
        if begin.startswith(GZIP):
            unpacked = BufferedReader(_GzipReader(self._file))
            yield from iter(partial(unpacked.readline, LINE_BYTES_MAX), b"")
            return
        with TextIOWrapper(self._file, declared_encoding(begin), "replace", newline="\n") as text:
            yield from map(str.encode, iter(partial(text.readline, LINE_BYTES_MAX), ""))


# Unpacking.

PIECE_BYTES = 2**12
"""Unpacked at once; it becomes 4 MiB at most."""

UNCHECKED_BYTES_MAX = 2**26
"""The part of a member that waits for its checksum. A recorder's members are far shorter."""

_GZIP_WINDOW_BITS = 16 + zlib.MAX_WBITS


class _GzipReader(RawIOBase):
    """The unpacked text of a gzip file.

    Where the file is damaged, `readinto` raises `zlib.error`; where it is cut, `EOFError`.
    """

    def __init__(self, file: BinaryIO) -> None:
        self._texts = _decompress_gzip(file)
        self._text = memoryview(b"")

    def readable(self) -> bool:
        """It is."""
        return True

    def readinto(self, buffer: memoryview) -> int:  # type: ignore[override]
        """Fill the buffer as far as there is text; 0 at the end."""
        while not self._text:
            text = next(self._texts, None)
            if text is None:
                return 0
            self._text = memoryview(text)
        taken, self._text = self._text[: len(buffer)], self._text[len(buffer) :]
        buffer[: len(taken)] = taken
        return len(taken)


def _decompress_gzip(file: BinaryIO) -> Iterator[bytes]:
    members, lines, size, rest = 0, 0, 0, b""
    while rest := (rest or file.read(PIECE_BYTES)).lstrip(b"\0"):  # A crash can leave zeros.
        members, size, waiting = members + 1, 0, []
        unpacker = zlib.decompressobj(_GZIP_WINDOW_BITS)
        while not unpacker.eof:
            piece, rest = rest or file.read(PIECE_BYTES), b""
            text, damage = _decompress_piece(unpacker, piece)
            size += len(text)
            waiting.append(text)
            if members == 1:
                lines += text.count(b"\n")
            if members == 1 or size > UNCHECKED_BYTES_MAX:
                yield from waiting
                waiting.clear()
            if damage is not None:
                raise damage
            if not piece:
                raise EOFError
        yield from waiting
        rest = unpacker.unused_data
    if lines == 1 and size:
        raise EOFError


def _decompress_piece(unpacker: zlib._Decompress, piece: bytes) -> tuple[bytes, zlib.error | None]:
    """What this piece has, up to the damage if there is one."""
    again = unpacker.copy()
    try:
        return unpacker.decompress(piece), None
    except zlib.error as error:
        damage = error
    text = b""
    with contextlib.suppress(zlib.error):
        for byte in piece:
            text += again.decompress(bytes((byte,)))
    return text, damage
