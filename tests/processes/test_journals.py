"""Each kind of node keeps its journal at its path, also while it has nothing to write."""

import shutil
import signal
from importlib.util import find_spec

import pytest

from nonsuch.live.journal.backups import back_up
from tests.helpers.ports import free_port

NODES = {
    "pool": "pool --port {port} --journal {data}/journal",
    "peer": "peer A {port} {data}/../neighbours --journal {data}/journal",
    "coordinator": "coordinator --port {port} --journal {data}/journal",
    "gossip": "gossip 127.0.0.1:{port} 127.0.0.1:{other} --store {data}/journal",
    "race": "race node A {port} --ledger {data}/../ledger.json --journal {data}/journal",
    "bitcoin": "bitcoin --headless --no-miner --port {port} --data {data}",
    "bitcoin node": "bitcoin node --port {port} --data {data} --transactions 1",
}

READY = {"race": "node started", "bitcoin node": "node served"}


@pytest.mark.posix  # Windows does not delete a journal that is open.
@pytest.mark.parametrize("kind", NODES)
def test_a_node_whose_folder_is_deleted_writes_its_journals_again(network, kind):
    if kind.startswith("bitcoin") and find_spec("pbk") is None:
        pytest.skip("py-bitcoinkernel has no wheel for this system")
    data = network.folder / "data"
    data.mkdir()
    (network.folder / "neighbours").write_text("0\n")
    line = NODES[kind].replace("{data}/..", str(network.folder))
    node = network.start(
        *line.format(port=free_port(), other=free_port(), data=data).split(), "--json"
    )
    node.wait_for(READY.get(kind, "listening"))
    old = data.rename(network.folder / "old")
    journals = {
        each.name: back_up(each, old / f"{each.name}.copy") for each in [*old.glob("*journal")]
    }
    shutil.rmtree(old)
    assert journals
    for name in journals:
        node.wait_for_complaint(f"the journal {data / name} was moved, deleted or emptied")
    node.kill()
    for name, before in journals.items():
        after = back_up(data / name, data / f"{name}.copy")
        assert after.owner == before.owner
        assert len(after.records) >= len(before.records)


@pytest.mark.posix  # Windows refuses the copy.
def test_a_pool_stops_with_a_sentence_if_a_backup_is_copied_into_its_journal(network):
    journal, backup = network.folder / "pool.journal", network.folder / "backup"
    pool = network.pool()
    shutil.copyfile(journal, backup)
    pool.signal(signal.SIGINT)
    assert pool.wait() == 0
    pool = network.pool()
    shutil.copyfile(backup, journal)
    assert pool.wait() == 2
    assert pool.errors.startswith(f"nonsuch: the journal {journal} has changed while this node ran")
    assert journal.read_bytes() == backup.read_bytes()
    network.pool()
