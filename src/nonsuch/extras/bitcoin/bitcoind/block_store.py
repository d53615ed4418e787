"""The blocks of a regtest chain that are kept in a folder.

They are in a journal, so damage is noticed, and `nonsuch journal` makes copies. Earlier releases
left the blocks in the files of Bitcoin Core's code, which this module still reads: `blocks/` with
one file for each 128 MiB, or `replay.dat` after a crash.
"""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from zlib import crc32

from nonsuch.errors import LocalError, as_local_error
from nonsuch.live.journal import Journal, JournalDamaged
from nonsuch.live.journal.lines import has_header
from nonsuch.node import Persist
from nonsuch.support.system.files import ensure_folder, read_at, sync, write_at
from nonsuch.support.system.locks import try_lock_file

POOL_JOURNAL = "pool.journal"
"""The journal of a pool that serves this chain is in the same folder."""

CHAIN = "chain.journal"
OWNER = "regtest chain"
SUBJECT = "blocks"

LOCK = "lock"
"""This file locks the folder. Once it contains the name `CHAIN`, that file must exist, and have as
many blocks as the number after the name says. A checksum of both follows."""

MARK_BYTES_MAX = 64

_MARK = re.compile(rb"(%s(?: (\d{12}))?)(?: ([0-9a-f]{8}))?" % re.escape(CHAIN.encode()))
"""Before there was a checksum, there was the number alone, and before that only the name."""

BLOCKS = "blocks"
KEY = "xor.dat"
REPLAY = "replay.dat"
MAGIC = bytes.fromhex("fabfb5da")
"""Bitcoin Core, src/kernel/chainparams.cpp: what stands before each block of regtest in a file."""

SIZE_BYTES = 4
HEAD_BYTES = len(MAGIC) + SIZE_BYTES

FILE_BYTES = 16 * 2**20
"""Bitcoin Core makes the last file of `blocks/` longer in steps of this size."""

_OTHER = "name another folder for a new chain with --data FOLDER"


class BlockStore:
    """The blocks in a folder, which no other process can use until `close`."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.path = folder / CHAIN
        self._waiting: list[bytes] = []
        self._journal: Journal | None = None
        self._count = 0
        with as_local_error(f"cannot keep a chain in {folder}", advice=_OTHER):
            ensure_folder(folder)
            lock = try_lock_file(folder / LOCK)
        if lock is None:
            raise LocalError(f"another node uses the chain in {folder}: stop it, or name another")
        self._lock = lock

    def read(self, on_block: Callable[[bytes], None]) -> None:
        """Give all blocks to `on_block`, in the order in which they came.

        Raises `LocalError` if a file is damaged or missing. A new folder has no blocks.
        """
        earlier = self._find_legacy_files()
        self._require_chain_file(has_earlier=earlier is not None)
        try:
            self._journal = Journal(self.path, _as_bytes, bytes, OWNER, _OTHER)
            blocks = self._journal.read()
        except JournalDamaged as error:
            raise self._damage_error(error) from None
        self._reject_truncated_file(len(blocks), was_cut=self._journal.was_cut or not blocks)
        for block in blocks:
            self._replay_block(_as_bytes(block), on_block)
        if not blocks and earlier is not None:
            self._import_legacy_blocks(earlier, on_block)
        self._save_block_count()

    def _find_legacy_files(self) -> Path | None:
        replay, blocks = self.folder / REPLAY, self.folder / BLOCKS
        if replay.exists():
            return replay
        return blocks if any(blocks.glob("*.dat")) else None

    def _import_legacy_blocks(self, earlier: Path, on_block: Callable[[bytes], None]) -> None:
        """Keep the blocks of an earlier release, if all are valid. Its files stay as they are."""
        blocks = [*_read_legacy_blocks(earlier)]
        try:
            for block in blocks:
                on_block(block)
        except LocalError as error:
            raise LocalError(
                f"the chain in {earlier} is damaged: {error}; restore a copy, or {_OTHER}"
            ) from None
        self.replace(blocks)

    def _require_chain_file(self, *, has_earlier: bool) -> None:
        """Raise `LocalError` if the folder had a chain, and its file has nothing of it."""
        is_marked = os.fstat(self._lock).st_size > 0
        is_used = (self.folder / POOL_JOURNAL).exists() and not has_earlier
        state = "missing"
        if self.path.exists():
            with self.path.open("rb") as file:
                is_empty = not os.fstat(file.fileno()).st_size
                state = "" if has_header(file) else "empty" if is_empty else "cut in its first line"
        if state and (is_marked or is_used):
            raise LocalError(
                f"the file of the chain, {self.path}, is {state}: restore a copy (nonsuch journal"
                f" restore COPY {self.path}), or {_OTHER}"
            )

    def _reject_truncated_file(self, count: int, *, was_cut: bool) -> None:
        """Raise `LocalError` if more than an interrupted write is missing at the end of the file.

        An older copy has fewer blocks too, but it was not cut.
        """
        lock = self.folder / LOCK
        wanted = _parse_block_count(read_at(self._lock, MARK_BYTES_MAX, 0))
        if was_cut and (wanted is None or count < wanted):
            why = f"the file of the chain, {self.path}, has {count} of {wanted} blocks"
            if wanted is None:
                why = (
                    f"{self.path} was cut, and {lock}, which has its number of blocks, has changed"
                )
            way_out = f"delete {lock} to continue with {count} blocks, or {_OTHER}"
            raise JournalDamaged(why, self.path, way_out)
        self._count = count

    def _save_block_count(self) -> None:
        """From now on, the file of the chain must be there, with this number of blocks."""
        with contextlib.suppress(OSError):  # The disk may be full. The next start tries again.
            mark = f"{CHAIN} {self._count:012}".encode()
            write_at(self._lock, b"%s %08x" % (mark, crc32(mark)), 0)

    def _replay_block(self, block: bytes, on_block: Callable[[bytes], None]) -> None:
        try:
            on_block(block)
        except LocalError as error:
            why = f"the file of the chain, {self.path}, is damaged: {error}"
            raise JournalDamaged(why, self.path, _OTHER) from None

    def _damage_error(self, error: JournalDamaged) -> LocalError:
        if "journal mend" in str(error):
            return LocalError(f"{error}, or {_OTHER}")
        return JournalDamaged(error.why, self.path, _OTHER)

    def add(self, block: bytes) -> None:
        """Add a block. It is on disk after the next `write`."""
        self._waiting.append(block)

    def write(self) -> None:
        """Write the new blocks to the disk. Raises `LocalError` if it is full; then try again."""
        if self._waiting:
            self._commit_to_journal([Persist(SUBJECT, block) for block in self._waiting])
            self._count += len(self._waiting)
            self._waiting.clear()
            self._save_block_count()

    def replace(self, blocks: Iterable[bytes]) -> None:
        """Keep these blocks in place of all others. After a crash there are either all or none."""
        effects = [Persist(SUBJECT, block) for block in blocks]
        self._count = min(self._count, len(effects))
        self._save_block_count()
        sync(self._lock)
        self._commit_to_journal([Persist(SUBJECT, None, replaces=True), *effects])
        self._count = len(effects)
        self._waiting.clear()
        self._save_block_count()

    def _commit_to_journal(self, effects: Iterable[Persist]) -> None:
        assert self._journal is not None, "`read` has opened it"
        self._journal.commit(effects)

    def check(self) -> None:
        """See `Journal.check`."""
        if self._journal is not None:
            self._journal.check()

    def close(self) -> None:
        """Let other processes use the folder."""
        try:
            if self._journal is not None:
                self._journal.close()
        finally:
            os.close(self._lock)


def _parse_block_count(mark: bytes) -> int | None:
    """The number of blocks in the contents of `LOCK`; None if these have changed."""
    match = _MARK.fullmatch(mark)
    if match is None:
        return None if mark else 0
    is_whole = match[3] is None or int(match[3], 16) == crc32(match[1])
    return int(match[2] or 0) if is_whole else None


def _read_legacy_blocks(path: Path) -> Iterator[bytes]:
    """The blocks of an earlier release. Raises `LocalError` if a file is damaged."""
    if path.is_dir():
        files = sorted(path.glob("blk*.dat"))
        key = _read_file(path / KEY) if (path / KEY).exists() else b""
    else:
        files, key = [path], b""
    if not files:
        raise LocalError(f"the chain is missing in {path}: restore blk00000.dat, or {_OTHER}")
    for file in files:
        data = _read_file(file)
        end = 0
        for block in _split_blocks(_deobfuscate(data, key)):
            end += HEAD_BYTES + len(block)
            yield block
        is_last = path.is_dir() and file == files[-1]
        if not end or data[end:].strip(b"\0") or (is_last and len(data) % FILE_BYTES):
            also = f" (or {KEY} beside it)" if (path / KEY).exists() and not end else ""
            raise LocalError(
                f"the file of the chain, {file}{also}, is damaged after byte {end}: restore a copy,"
                f" or {_OTHER}"
            )


def _read_file(file: Path) -> bytes:
    with as_local_error(f"cannot read {file}", file):
        return file.read_bytes()


def _deobfuscate(data: bytes, key: bytes) -> bytes:
    """Bitcoin Core combines its files with a random key, so that no virus scanner finds a virus."""
    if not any(key):
        return data
    size = len(data)
    mask = (key * (size // len(key) + 1))[:size]
    return (int.from_bytes(data, "big") ^ int.from_bytes(mask, "big")).to_bytes(size, "big")


def _split_blocks(data: bytes) -> Iterator[bytes]:
    end = 0
    while data[end : end + len(MAGIC)] == MAGIC:
        begin = end + HEAD_BYTES
        end = begin + int.from_bytes(data[begin - SIZE_BYTES : begin], "little")
        if end > len(data):
            return
        yield data[begin:end]


def _as_bytes(block: object) -> bytes:
    assert isinstance(block, bytes), "a journal has what `BlockStore` gives it"
    return block
