"""Every file that the product writes, changed on the disk, and opened again.

A changed file must be refused with its name, or read as it was. Where the product goes on with a
part of it, that part is unchanged, and the product says what is missing.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import random
import shutil
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from hashlib import sha256
from pathlib import Path
from typing import NamedTuple
from unittest import mock

from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin.bitcoind.block_store import CHAIN, LOCK, BlockStore
from nonsuch.fleets.localhost import TARGET_FILE, LocalHost
from nonsuch.live.journal import Journal
from nonsuch.networks.pool.messages import PuzzleForm
from nonsuch.networks.pool.records import JobOpened, ShardDone, decode_record, encode_record
from nonsuch.networks.race.cli.ledger import _read_entries as read_ledger
from nonsuch.networks.race.ledger import Entry, has_own_hash
from nonsuch.networks.race.ledgers import open_ledger
from nonsuch.node import Persist
from nonsuch.search import cache
from nonsuch.study import Ratio, Run
from nonsuch.study.checkpoint import Checkpoint
from nonsuch.study.runs import PointJob, RunTask, TimedRun
from nonsuch.web.observations import Observation
from nonsuch.web.recording import Recorder, read_recording
from nonsuch.work import presets
from tests.processes.conftest import Network
from tests.study.coin import Coin
from tests.torture.report import Report

EARLIER = Path(__file__).parent.parent / "data" / "journals" / "pool-2.journal"

ENTRIES = 40

CHANGES = 20
"""Changes of each file in a round."""


class Contents(NamedTuple):
    """What a file has, and whether the product said that something is missing."""

    entries: Sequence[object]
    is_part: bool = False


class Kind(NamedTuple):
    """A kind of file: how the product writes and reads it."""

    write: Callable[[Path], object]
    read: Callable[[Path], Contents]


def _open_journal(path: Path) -> Journal:
    return Journal(path, encode_record, decode_record, "pool")


def _write_journal(path: Path) -> None:
    journal = _open_journal(path)
    for number in range(ENTRIES):
        job = f"{number}"
        puzzle = PuzzleForm.of(presets.plain(job.encode()))
        records = JobOpened(job, puzzle, 0, 2**40, None), ShardDone(job, 0, 10, None)
        journal.commit(Persist(job, record) for record in records)
    journal.close()


def _read_journal(path: Path) -> Contents:
    journal = _open_journal(path)
    try:
        return Contents(journal.read(), journal.was_cut)
    finally:
        journal.close()


def _write_recording(path: Path) -> None:
    async def record() -> None:
        recorder = Recorder(path, "pool", "a pool", 100.0)
        for number in range(ENTRIES):
            recorder.add(Observation(100.0 + number, "a", "worked", {"number": number}))
            recorder._write_gzip_member(recorder._lines)  # As it does every second.
            recorder._lines.clear()
        await recorder.close()

    asyncio.run(record())


def _read_recording(path: Path) -> Contents:
    recording = read_recording(path)
    entries = [recording[number] for number in range(len(recording))]
    return Contents(entries, bool(recording.damage))


def _write_ledger(path: Path | str) -> None:
    ledger = open_ledger(str(path))
    with ledger.locked() as entries:
        for number in range(ENTRIES):
            digest = sha256(f"{number}0".encode()).hexdigest()
            entries.append(Entry("Node1", f"{number}", 0, digest, 0.5, "then", "later").as_dict())
    ledger.close()


def _read_ledger(path: Path) -> Contents:
    """What `race ledger` vouches for: its times and nodes have no checksum.

    Other programs may leave out a nonce or a hash. Then there is nothing to check.
    """
    entries = read_ledger(str(path))
    right = [each["transaction_data"] for each in entries if _has_hash(each)]
    return Contents(right, len(right) < len(entries))


def _has_hash(entry: Mapping[str, object]) -> bool:
    return {"nonce", "hash"} <= entry.keys() and has_own_hash(entry)


def _write_database(path: Path) -> None:
    _write_ledger(f"sqlite:{path}")


def _read_database(path: Path) -> Contents:
    ledger = open_ledger(f"sqlite:{path}")
    try:
        return Contents(ledger.read())
    finally:
        ledger.close()


def _write_chain(path: Path) -> None:
    kept = BlockStore(path.parent)
    kept.read(_any_block)
    for number in range(ENTRIES):
        kept.add(sha256(b"%d" % number).digest())
        kept.write()
    kept.close()


def _read_chain(path: Path) -> Contents:
    """The file and the lock that has its number of blocks are damaged in turn."""
    blocks: list[bytes] = []
    kept = BlockStore(path.parent)
    try:
        kept.read(blocks.append)
    finally:
        kept.close()
    return Contents(blocks)


def _any_block(_block: bytes) -> None:
    """Bitcoin Core's code is not needed to keep blocks."""


def _write_earlier(path: Path) -> None:
    """A journal of an earlier release. Its log has most of the records."""
    for ending in ("", "-wal"):
        shutil.copyfile(EARLIER.with_name(EARLIER.name + ending), f"{path}{ending}")


def _read_earlier(path: Path) -> Contents:
    """It is converted when it is opened, so a copy is.

    If its log seems to belong to another database, the product says so and renames the log.
    """
    with tempfile.TemporaryDirectory() as folder:
        copy = Path(folder) / path.name
        for ending in ("", "-wal"):
            shutil.copyfile(f"{path}{ending}", f"{copy}{ending}")
        found = _read_journal(copy)
        return found._replace(is_part=any(Path(folder).glob("*.old-*-wal")))


_JOBS = [PointJob(Coin(), {"chance": 0.5})]


def _write_runs(path: Path) -> None:
    with Checkpoint(path, _JOBS) as kept:
        for seed in range(ENTRIES):
            kept.add(RunTask(0, seed), TimedRun(Run({"wins": Ratio(seed, ENTRIES)}, 1), 0.5))


def _read_runs(path: Path) -> Contents:
    """A study plays missing runs again, and takes each only once."""
    with Checkpoint(path, _JOBS) as kept:
        return Contents([*dict(kept.results).items()], is_part=True)


def _write_cache(path: Path) -> None:
    with _cache_in(path.parent):
        cache.write_cache("code", "a key", b"code" * ENTRIES)
    (entry,) = path.parent.glob("code-*")
    entry.rename(path)


def _read_cache(path: Path) -> Contents:
    with _cache_in(path.parent):
        place = path.with_name(cache._file_name("code", cache._key_digest("code", "a key")))
        place.write_bytes(path.read_bytes())
        content = cache.read_cache("code", "a key")
        place.unlink()
    return Contents([] if content is None else [content], content is None)


@contextlib.contextmanager
def _cache_in(folder: Path) -> Iterator[None]:
    with mock.patch.dict(os.environ, {cache.CACHE_VARIABLE: str(folder)}):
        yield


def _write_target(path: Path) -> None:
    _host(path).target("gossip", 1_000_000)


def _read_target(path: Path) -> Contents:
    return Contents([_host(path).target("gossip", 5)])


def _host(path: Path) -> LocalHost:
    return LocalHost(path.parent, 5000, threads=1, control=False, rng=random.Random(1))


KINDS = {
    "pool.journal": Kind(_write_journal, _read_journal),
    "run.recording": Kind(_write_recording, _read_recording),
    "ledger.json": Kind(_write_ledger, _read_ledger),
    "ledger.sqlite": Kind(_write_database, _read_database),
    f"chain/{CHAIN}": Kind(_write_chain, _read_chain),
    f"marked/{LOCK}": Kind(_write_chain, _read_chain),
    "earlier.journal": Kind(_write_earlier, _read_earlier),
    "study.jsonl": Kind(_write_runs, _read_runs),
    "cache": Kind(_write_cache, _read_cache),
    TARGET_FILE: Kind(_write_target, _read_target),
}
"""By the names of the files."""


def _changed(data: bytes, rng: random.Random) -> bytes:
    """The same file after one fault of a disk, of a copy, or of a person with an editor."""
    begin = rng.randrange(len(data))
    end = min(len(data), begin + rng.randint(1, 64))
    match rng.randrange(6):
        case 0:
            return data[:begin] + bytes((data[begin] ^ 1 << rng.randrange(8),)) + data[begin + 1 :]
        case 1:
            return data[:begin] + bytes(end - begin) + data[end:]
        case 2:
            return data[:begin] + data[end:]
        case 3:
            return data[:end] + data[begin:]
        case 4:
            return data[:begin] + rng.randbytes(end - begin) + data[end:]
        case _:
            # A file that ends between two lines looks like an older copy of itself.
            return data[:begin].rstrip(b"\n")


def files(network: Network, rng: random.Random, report: Report) -> None:
    """Change a file of each kind: it is refused with its name, or read as it was."""
    for name, kind in KINDS.items():
        path = network.folder / name
        kind.write(path)
        whole, before = kind.read(path).entries, path.read_bytes()
        faults = len(report.faults)
        for _ in range(CHANGES):
            data = _changed(before, rng)
            path.write_bytes(data)
            report.count["damaged files"] += 1
            _judge(path, kind, whole, data, report)
            if len(report.faults) > faults:
                break  # This file stays as it is, for a person to look at.
            path.write_bytes(before)


def _judge(path: Path, kind: Kind, whole: Sequence[object], data: bytes, report: Report) -> None:
    try:
        found = kind.read(path)
    except LocalError as error:
        if path.name not in str(error):
            report.fault("wrong", f"a message does not name {path.name}: {error}")
        if path.read_bytes() != data:
            report.fault("lost", f"{path.name} was refused and changed")
        return
    except Exception as error:  # noqa: BLE001  # a reader that does not expect damage
        report.fault("wrong", f"{path.name} was read with {error!r}")
        return
    rest = iter(whole)
    is_right = all(entry in rest for entry in found.entries)
    is_part = found.is_part or not data  # An empty file may be a new one.
    if not is_right or (len(found.entries) < len(whole) and not is_part):
        report.fault("wrong", f"{path.name} was read with other contents")
