"""A regtest chain in a folder: full disks, damaged files, and the files of earlier releases."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
import time
from collections import namedtuple
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.helpers.controls import python_path

pytest.importorskip("pbk", reason="the extra `bitcoin` is not installed", exc_type=ImportError)

import pbk

from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin.bitcoind import consensus
from nonsuch.extras.bitcoin.bitcoind.block_store import MAGIC
from nonsuch.extras.bitcoin.bitcoind.embedded import EmbeddedNode
from nonsuch.extras.bitcoin.bitcoind.interface import NodeUnusable
from nonsuch.extras.bitcoin.bitcoind.random_payments import ANYONE
from nonsuch.extras.bitcoin.bitcoind.regtest import Regtest
from nonsuch.extras.bitcoin.bitcoind.rpc_methods import RpcError, RpcMethods
from tests.live.disks import FullDisk

Usage = namedtuple("Usage", "free")

COUNT = 5

DATA = Path(__file__).parents[3] / "data" / "journals" / "chain"


async def grown(folder: Path | None = None) -> tuple[list[str], list[bytes]]:
    """The hashes and the blocks of a new chain."""
    node = EmbeddedNode(folder)
    hashes, blocks = await node.generate(COUNT, ANYONE), [*node.blocks.active(0)]
    await node.close()
    return hashes, blocks


def hashes_in(folder: Path) -> list[str]:
    chain = Regtest(folder)
    found = [chain.at(height).hash for height in range(1, chain.height + 1)]
    chain.close()
    return found


def folders_in(folder: Path) -> list[Path]:
    return [each for each in folder.iterdir() if each.is_dir()]


# What happens to files.


def cut(part: float) -> Callable[[Path], None]:
    def change(file: Path) -> None:
        data = file.read_bytes()
        file.write_bytes(data[: int(part * len(data.rstrip(b"\0")))])

    return change


def with_a_changed_byte(file: Path) -> None:
    data = bytearray(file.read_bytes())
    data[int(0.9 * len(data.rstrip(b"\0")))] ^= 1  # Pages of a journal are filled from their end.
    file.write_bytes(data)


HARM = [cut(0), cut(0.001), cut(0.3), cut(0.5), cut(0.99), with_a_changed_byte, Path.unlink]


@pytest.mark.parametrize("harm", HARM)
async def test_a_damaged_chain_is_never_continued_as_a_shorter_one(
    tmp_path: Path, harm: Callable[[Path], None]
) -> None:
    hashes, _ = await grown(tmp_path)
    file = tmp_path / "chain.journal"
    copy = shutil.copy(file, tmp_path / "copy")
    harm(file)
    left = file.read_bytes() if file.exists() else None
    for _ in range(2):
        with pytest.raises(
            LocalError, match=rf"{re.escape(str(file))}.*restore a copy \(nonsuch .*another"
        ):
            Regtest(tmp_path)
        assert left == (file.read_bytes() if file.exists() else None)
    shutil.copy(copy, file)
    assert hashes_in(tmp_path) == hashes


async def test_a_changed_number_of_blocks_does_not_hide_that_some_are_missing(
    tmp_path: Path,
) -> None:
    hashes, _ = await grown(tmp_path)
    file, lock = tmp_path / "chain.journal", tmp_path / "lock"
    whole, mark = file.read_bytes(), lock.read_bytes()
    assert b" 000000000005 " in mark
    for changed in (mark.replace(b"5 ", b"1 "), b"\0" * len(mark), mark[:-1]):
        file.write_bytes(whole[: len(whole) // 2])
        lock.write_bytes(changed)
        for _ in range(2):
            with pytest.raises(
                LocalError, match=rf"{re.escape(str(lock))}.* has changed; restore a copy.*delete"
            ):
                Regtest(tmp_path)
        file.write_bytes(whole)
        assert hashes_in(tmp_path) == hashes
        assert lock.read_bytes() == mark


async def test_an_older_copy_of_a_chain_continues(tmp_path: Path) -> None:
    hashes, _ = await grown(tmp_path)
    copy = shutil.copy(tmp_path / "chain.journal", tmp_path / "copy")
    node = EmbeddedNode(tmp_path)
    await node.generate(2, ANYONE)
    await node.close()
    shutil.copy(copy, tmp_path / "chain.journal")
    for _ in range(2):
        assert hashes_in(tmp_path) == hashes


# Folders of earlier releases.


def test_a_chain_in_a_sqlite_journal_is_converted(tmp_path: Path) -> None:
    """Its node was killed, so the blocks are in the log beside the journal."""
    folder = Path(shutil.copytree(DATA, tmp_path / "chain"))
    for _ in range(2):
        assert [each[:8] for each in hashes_in(folder)] == ["1c5c54bc", "1e27570f", "691d45bb"]
    assert (folder / "chain.journal").read_bytes().startswith(b'nonsuch journal 3 "regtest chain"')
    assert (folder / "chain.journal.old-1").exists()


def keep_as_before(folder: Path, blocks: list[bytes]) -> Path:
    """Let Bitcoin Core's code keep the blocks itself, as earlier releases did."""
    context = pbk.make_context(pbk.ChainType.REGTEST)
    options = pbk.ChainstateManagerOptions(context, str(folder), str(folder / "blocks"))
    options.update_block_tree_db_in_memory(True)
    options.update_chainstate_db_in_memory(True)
    options.set_wipe_dbs(True, True)
    manager = pbk.ChainstateManager(options)
    manager.import_blocks([])
    for block in blocks:
        manager.process_block(pbk.Block(block))
    del manager
    (folder / "lock").touch()
    (folder / "pool.journal").touch()
    return folder / "blocks" / "blk00000.dat"


async def test_the_chain_of_an_earlier_release_continues(tmp_path: Path) -> None:
    hashes, blocks = await grown()
    file = keep_as_before(tmp_path, blocks)
    before = file.read_bytes()
    for _ in range(2):
        node = EmbeddedNode(tmp_path)
        hashes += await node.generate(1, ANYONE)
        await node.close()
        assert hashes_in(tmp_path) == hashes
    assert file.read_bytes() == before  # The earlier release can still open it.


async def test_a_crash_of_an_earlier_release_is_overcome(tmp_path: Path) -> None:
    """It had written the blocks without those that a caller had declared invalid."""
    hashes, blocks = await grown()
    keep_as_before(tmp_path, blocks)
    records = (MAGIC + len(block).to_bytes(4, "little") + block for block in blocks[:3])
    (tmp_path / "replay.dat").write_bytes(b"".join(records))
    for _ in range(2):
        assert hashes_in(tmp_path) == hashes[:2]


@pytest.mark.parametrize("harm", HARM)
async def test_a_damaged_chain_of_an_earlier_release_is_left_as_it_is(
    tmp_path: Path, harm: Callable[[Path], None]
) -> None:
    _, blocks = await grown()
    file = keep_as_before(tmp_path, blocks)
    harm(file)
    for _ in range(2):
        with pytest.raises(
            LocalError, match=rf"{re.escape(str(file.parent))}.*restore .*another folder"
        ):
            Regtest(tmp_path)
        assert file.parent.exists()


async def test_a_damaged_key_of_an_earlier_chain_is_named(tmp_path: Path) -> None:
    _, blocks = await grown()
    key = keep_as_before(tmp_path, blocks).with_name("xor.dat")
    for changed in (b"", b"another!"):
        key.write_bytes(changed)
        with pytest.raises(LocalError, match=r"blk00000\.dat \(or xor\.dat beside it\), is dam"):
            Regtest(tmp_path)


# Full disks.


@pytest.fixture
def roomy(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> set[Path]:
    """The folders whose disk has enough room for temporary files."""
    found: set[Path] = set()

    def usage(place: Path) -> Usage:
        return Usage(2**30 if place in found else consensus.FREE_BYTES - 1)

    monkeypatch.setattr(consensus.shutil, "disk_usage", usage)
    monkeypatch.setattr(consensus.tempfile, "gettempdir", lambda: str(tmp_path / "temporary"))
    (tmp_path / "temporary").mkdir()
    return found


def test_a_small_disk_keeps_a_chain_if_another_one_has_room(
    tmp_path: Path, roomy: set[Path]
) -> None:
    small, other = tmp_path / "chain", tmp_path / "temporary"
    with pytest.raises(
        LocalError,
        match=rf"71 MB .* less in {re.escape(str(small))} and {re.escape(str(other))}.*free some",
    ):
        Regtest(small)
    roomy.add(other)
    chain = Regtest(small)
    assert [*other.iterdir()]
    assert sum(each.stat().st_size for each in small.iterdir()) < 100_000
    chain.close()
    assert not [*other.iterdir()]


def test_the_temporary_files_of_a_killed_node_are_removed_by_the_next(
    tmp_path: Path, roomy: set[Path]
) -> None:
    other = tmp_path / "temporary"
    killed = """
import os
from nonsuch.extras.bitcoin.bitcoind.regtest import Regtest
Regtest()
os._exit(1)
"""
    variables = {"TMPDIR": str(other), "PYTHONPATH": python_path()}
    subprocess.run([sys.executable, "-c", killed], env=variables, check=False)
    (left,) = other.iterdir()
    roomy.add(other)
    chain = Regtest()
    (new,) = other.iterdir()
    assert new != left
    chain.close()


async def test_a_block_that_the_disk_has_no_room_for_is_not_won(tmp_path: Path) -> None:
    node = EmbeddedNode(tmp_path)
    await node.generate(1, ANYONE)
    journal = node.blocks._store._journal
    file = journal._file._file
    journal._file._file = FullDisk(file, 100)
    with pytest.raises(LocalError, match=r"chain\.journal: the disk is full"):
        await node.generate(100, ANYONE)
    journal._file._file = file
    height = node.blocks.height
    block = node.build((), ANYONE).hex()
    assert (await node.submit(block)).result == "won"  # There is room again.
    tip = node.blocks.tip
    assert tip.height == height + 1
    await node.close()
    assert hashes_in(tmp_path)[-1] == tip.hash


async def test_a_program_that_sends_a_block_is_told_of_a_full_disk(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    node = EmbeddedNode(tmp_path)

    def full() -> None:
        raise LocalError("the disk is full")

    block = node.build((), ANYONE).hex()
    with monkeypatch.context() as patched:
        patched.setattr(node.blocks, "write", full)
        with pytest.raises(RpcError, match="the disk is full"):
            await RpcMethods(node).call("submitblock", [block])
        with pytest.raises(NodeUnusable, match="the disk is full"):
            await node.submit(block)
    assert await RpcMethods(node).call("submitblock", [block]) is None
    await node.close()


async def test_a_chain_goes_on_after_the_disk_for_temporary_files_was_full(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    node = EmbeddedNode()
    hashes = await node.generate(2, ANYONE)
    used = node.blocks._consensus

    def fail(_block: object) -> None:
        raise pbk.ProcessBlockException(1)

    with monkeypatch.context() as patched:
        patched.setattr(used.manager, "process_block", fail, raising=False)
        with pytest.raises(LocalError, match="needs 71 MB"):
            await node.generate(1, ANYONE)
    assert len(await node.generate(1, ANYONE)) == 1
    assert node.blocks._consensus is not used
    assert [node.blocks.at(height).hash for height in (1, 2)] == hashes
    assert node.blocks.height == 3
    await node.close()


async def test_blocks_are_kept_though_a_later_one_of_the_same_call_is_refused(
    tmp_path: Path,
) -> None:
    now = time.time()
    times = iter([now, now, now + 10_000])
    node = EmbeddedNode(tmp_path, clock=lambda: next(times))
    with pytest.raises(LocalError, match=r"cannot mine .* time-too-new .*set the clock"):
        await node.generate(5, ANYONE)
    hashes = [node.blocks.at(height).hash for height in (1, 2)]
    await node.close()
    assert hashes_in(tmp_path) == hashes


async def test_a_chain_stays_whole_if_the_disk_is_full_when_a_block_is_declared_invalid(
    tmp_path: Path,
) -> None:
    node = EmbeddedNode(tmp_path)
    hashes = await node.generate(4, ANYONE)
    journal = node.blocks._store._journal
    file = journal._file._file
    journal._file._file = FullDisk(file, 100)
    with pytest.raises(LocalError, match="the disk is full"):
        node.invalidate(hashes[2])
    assert node.blocks.tip.hash == hashes[3]
    journal._file._file = file
    hashes += await node.generate(1, ANYONE)
    node.invalidate(hashes[3])
    await node.close()
    assert hashes_in(tmp_path) == hashes[:3]


async def test_a_full_disk_for_temporary_files_is_not_taken_for_damage(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    hashes, _ = await grown(tmp_path)

    def fail(*_arguments: object) -> None:
        raise LocalError("it needs 71 MB")

    def refuse(*_arguments: object) -> None:
        raise RuntimeError("no room")

    for place, name, change, said in (
        (consensus.Consensus, "validate", fail, "cannot use the chain in .*: it needs 71 MB$"),
        (pbk, "ChainstateManager", refuse, "cannot begin a chain in .*: no room$"),
    ):
        with monkeypatch.context() as patched:
            patched.setattr(place, name, change)
            with pytest.raises(LocalError, match=said):
                Regtest(tmp_path)
        assert not folders_in(tmp_path)
    assert hashes_in(tmp_path) == hashes


def test_what_cannot_be_a_chain_is_refused_with_a_way_out(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    with pytest.raises(LocalError, match=r"cannot keep a chain in .*: File .*exists"):
        Regtest(tmp_path / "file")
    chain = Regtest(tmp_path / "chain")
    chain._store.add(b"no block")
    chain.write()
    chain.close()
    with pytest.raises(LocalError, match="damaged: these bytes are not a block; restore a copy"):
        Regtest(tmp_path / "chain")
    (tmp_path / "chain" / "chain.journal").write_text("a letter")
    with pytest.raises(LocalError, match=r"it is not a journal; restore a copy.* another folder"):
        Regtest(tmp_path / "chain")
    (tmp_path / "earlier" / "blocks" / "blk00000.dat").mkdir(parents=True)
    with pytest.raises(LocalError, match=r"cannot read .*blk00000\.dat: Is a directory"):
        Regtest(tmp_path / "earlier")


async def test_a_clock_that_is_behind_is_not_taken_for_damage(tmp_path: Path) -> None:
    node = EmbeddedNode(tmp_path, clock=lambda: time.time() + 10_000)
    node.blocks._store.add(node.build((), ANYONE))  # It was valid some hours later.
    node.blocks.write()
    await node.close()
    with pytest.raises(
        LocalError, match=f"{re.escape(str(tmp_path))}.*from the future; set the clock"
    ):
        Regtest(tmp_path)
