"""Journals as people name, copy and restore them."""

from __future__ import annotations

from pathlib import Path

import pytest

from nonsuch.cli.commands import journal, run
from nonsuch.cli.serving import journal_path, open_journal
from nonsuch.live.journal import Journal
from nonsuch.live.journal.backups import Contents
from nonsuch.networks.coordinator import records as coordinator
from nonsuch.networks.coordinator.header import Header
from nonsuch.networks.gossip import messages as gossip
from nonsuch.networks.peer import records as peer
from nonsuch.networks.peer.block import Transaction
from nonsuch.networks.peer.dialects import ledger as dialect_records
from nonsuch.networks.pool import records
from nonsuch.networks.pool.records import Life, decode_record, encode_record
from nonsuch.networks.race import records as race
from nonsuch.node import Persist
from nonsuch.support.system import quoting
from tests.live.test_databases import killed


def test_a_copy_is_made_and_restored(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    path, copy = tmp_path / "pool.journal", tmp_path / "copy"
    journal = Journal(path, encode_record, decode_record)
    journal.commit([Persist("life", Life(1))])
    assert run(["journal", "backup", str(path), str(copy)]) == 0
    assert capsys.readouterr().out == f"{copy}: a copy of {path}, the journal of a pool, 1 record\n"
    assert run(["journal", "restore", str(copy), str(path)]) == 2
    assert capsys.readouterr().err == f"nonsuch: a node uses {path}: stop it first\n"
    journal.close()
    assert run(["journal", "restore", str(copy), str(path)]) == 0
    assert capsys.readouterr().out.splitlines() == [
        f"{path}: restored from {copy}, the journal of a pool, 1 record",
        f"{path}.old-1: the previous journal",
    ]
    assert run(["journal", "restore", str(copy), str(tmp_path / "new")]) == 0
    assert len(capsys.readouterr().out.splitlines()) == 1


@pytest.mark.parametrize(
    ("owner", "encode", "record"),
    [
        ("pool", records.encode_record, Life(1)),
        ("peer of a dialect", dialect_records.encode_record, dialect_records.NextProof(1, 2)),
        ("race node", race.encode_record, race.LedgerKnown("Node1", "", 0, 0)),
        ("coordinator", coordinator.encode_record, Header(bytes(108))),
        ("gossip miner", gossip.encode_record, gossip.Announcement(b"a", bytes(32), bytes(8))),
        (
            "peer",
            peer.encode_record,
            peer.TransactionPooled(Transaction("abcd1234", "hello", 1)),
        ),
    ],
)
def test_an_early_journal_does_not_name_its_node_but_its_records_do(owner, encode, record):
    contents = Contents("", (encode(record),) * 2)
    assert journal._describe_contents(contents) == f"the journal of a {owner}, 2 records"


def test_a_journal_is_taken_back_to_where_it_was_damaged(tmp_path, capsys):
    path = tmp_path / "the pool.journal"
    journal = open_journal(path, records, "pool")
    journal.commit([Persist("life", Life(1))])
    journal.commit([Persist("life", Life(2))])
    left = killed(path, tmp_path / "killed")
    journal.close()
    data = bytearray(left.read_bytes())
    data[-3] ^= 1
    left.write_bytes(data)
    assert run(["pool", "--port", "0", "--journal", str(left)]) == 2
    assert (
        f"or keep the commits before the damage (nonsuch journal mend {quoting.quote(str(left))})"
        in capsys.readouterr().err
    )
    assert run(["journal", "mend", str(left)]) == 0
    assert capsys.readouterr().out.splitlines() == [
        f"{left}: repaired up to the damage, the journal of a pool, 1 record",
        f"{left}.old-1: the previous journal",
    ]


def test_the_journal_of_another_node_is_named(tmp_path, capsys):
    path, config = tmp_path / "peer.journal", tmp_path / "config"
    config.write_text("1\nB 6101\n")
    open_journal(path, records, "peer of the dialect text").close()
    for command, which in (
        (["coordinator", "--port", "0"], "coordinator"),
        (["peer", "A", "0", str(config)], "peer"),
        (["peer", "A", "0", str(config), "--dialect", "pickle"], "peer of the dialect pickle"),
    ):
        assert run([*command, "--journal", str(path)]) == 2
        assert capsys.readouterr().err.endswith(
            f"is the journal of a peer of the dialect text, and this node is a {which}:"
            " name another one with --journal FILE\n"
        )


def test_a_second_pool_on_a_port_is_told_of_the_first(tmp_path, capsys, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    path = journal_path(None, "pool", 4242)
    first = open_journal(path, records, "pool")
    assert run(["pool", "--port", "4242"]) == 2
    assert (
        f"this pool is already running, and uses the journal {path}: stop it"
        in capsys.readouterr().err
    )
    assert run(["pool", "--port", "4243", "--journal", str(path)]) == 2
    assert "another process uses it; stop that one" in capsys.readouterr().err
    first.close()


def test_without_a_command_its_help_is_shown(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["journal"]) == 0
    assert "restore" in capsys.readouterr().out
