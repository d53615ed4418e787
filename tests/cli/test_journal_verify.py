"""`nonsuch journal verify`, on journals with valid checksums and planted invalid blocks."""

from __future__ import annotations

import itertools
import json
import shutil
import sqlite3
import time
from contextlib import closing
from pathlib import Path

import pytest
from msgspec.structs import replace

from nonsuch.cli.commands import run
from nonsuch.live.journal import Journal
from nonsuch.live.journal.sqlite_format import APPLICATION_ID
from nonsuch.networks.coordinator.header import ROOT, VERSION, Header, HeaderBlock
from nonsuch.networks.gossip import messages as gossip
from nonsuch.networks.peer import original
from nonsuch.networks.peer.block import Block, Transaction, genesis_block
from nonsuch.networks.peer.dialects import ledger as dialects
from nonsuch.networks.peer.original_chain import OriginalChain
from nonsuch.networks.peer.records import BlockKept, encode_record
from nonsuch.node import Persist
from nonsuch.support.text import progress_bars
from nonsuch.work.target import Target
from tests.networks.gossip import hand
from tests.networks.peer.blocks import make_blocks
from tests.networks.peer.coins import ALICE, BOB, EASIEST, FUNDED, Desk, pay

DATA = Path(__file__).parents[1] / "data" / "journals"
COINS, GOSSIP = "peer with --coins", "gossip miner"
TARGET, GOSSIP_TARGET = f"--target=0x{EASIEST}", f"--target=0x{hand.EASY}"
HINT = "the options may differ from the node's"
TOMORROW = int(time.time()) + 86_400
FIRST, SECOND = make_blocks(genesis_block("nonsuch", EASIEST), 2)


class File:
    """A journal. Each run asserts that its folder stays as it is."""

    def __init__(self, path, capsys):
        self.path, self._capsys = path, capsys

    def write(self, owner, records, rules=""):
        self.path.unlink(missing_ok=True)
        with closing(Journal(self.path, bytes, bytes, owner, rules=rules)) as journal:
            journal.commit(Persist("chain", record) for record in records)
        return self

    def write_format_1(self, records):
        with closing(sqlite3.connect(self.path)) as database, database:
            database.execute(f"PRAGMA application_id = {APPLICATION_ID}")
            database.execute("PRAGMA user_version = 1")
            database.execute("CREATE TABLE records (sequence INTEGER PRIMARY KEY, subject, body)")
            rows = [(len(record).to_bytes(4) + record,) for record in records]
            database.executemany("INSERT INTO records VALUES (NULL, 'chain', ?)", rows)
        return self

    def _snapshot(self):
        folder = self.path.parent
        return folder.stat().st_mtime_ns, {path: path.read_bytes() for path in folder.iterdir()}

    def run(self, *options):
        before = self._snapshot()
        code = run(["journal", "verify", str(self.path), *options])
        self.output, self.errors = self._capsys.readouterr()
        assert self._snapshot() == before
        return code

    def valid(self, *options):
        assert self.run("--json", *options) == 0, self.output + self.errors
        result = json.loads(self.output)
        assert result["valid"]
        return result["height"], bytes.fromhex(result["tip"]), result["work"], result["stale"]

    def broken(self, *options):
        assert self.run("--json", *options) == 1, self.output + self.errors
        result = json.loads(self.output)
        assert not result["valid"]
        return result["height"], result["rule"]

    def refusal(self, *options):
        assert self.run(*options) == 2
        return self.errors


@pytest.fixture
def file(tmp_path, capsys):
    return File(tmp_path / "data" / "node.journal", capsys).write("", [])


def kept(*blocks):
    return [encode_record(BlockKept.of(block)) for block in blocks]


def announced(*blocks):
    return [gossip.encode_record(block.announcement) for block in blocks]


def header(parent=ROOT, timestamp=1000, version=VERSION, target=EASIEST, *, works=True):
    headers = (Header.of(version, parent, ROOT, timestamp, target, n) for n in itertools.count())
    return next(block for block in map(HeaderBlock, headers) if target.admits(block.rank) == works)


def dialect_blocks(dialect):
    chain = OriginalChain(dialect, "2024")
    for number in range(2):
        entries = [(f"tx|abcd1234|{number} {n}", "2024") for n in range(5)]
        chain.append(chain.next_block(entries, original.next_proof(chain.tip.proof), "2025"))
    return chain.blocks


def dialect_records(blocks):
    return [dialects.encode_record(dialects.ChainBlock(block)) for block in blocks]


def test_a_peer_with_coins_has_reorganised_and_a_payment_waits(file):
    desk = Desk(FUNDED.mine(pay(ALICE, BOB, 1)), FUNDED.mine(pay(ALICE, BOB, 2)).grow(2))
    desk.accepts(pay(BOB, ALICE, 1))
    file.write(COINS, map(encode_record, desk.disk.read()))
    tip = desk.ledger.tip
    assert file.valid(TARGET, "--coins") == (4, tip.block.id, tip.chainwork, 1)
    assert file.run(TARGET) == 0
    summary = f"height 4, tip {tip.block.id.hex()}, work {tip.chainwork} hashes, 1 stale block"
    assert (file.output, file.errors) == (f"{file.path}: valid: {summary}\n", "")


@pytest.mark.parametrize("best", [FUNDED, FUNDED.grow(9)], ids=["tip", "stale"])
@pytest.mark.parametrize(
    ("chain", "rule", "reason"),
    [
        (FUNDED.mine(pay(ALICE, BOB, 1, signer=BOB)), "transaction", "signature"),
        (FUNDED.mine(pay(ALICE, BOB, 51)), "transaction", "can spend 50 coins"),
        (FUNDED.mine(pay(ALICE, BOB, 1), pay(ALICE, BOB, 2)), "transaction", "sequence number"),
        (FUNDED.mine(pay(ALICE, BOB, 0)), "transaction", "amount is 0"),
        (FUNDED.mine(bits=Target.from_work(16).bits), "target", "target bits"),
        (FUNDED.mine(transactions=FUNDED.tip.transactions), "coinbase", "height 2"),
        (FUNDED.mine(seconds=-1), "old", "before its parent"),
        (FUNDED.mine(timestamp=TOMORROW), "new", "the time here"),
        (FUNDED.mine(version=3), "version", "version 3"),
    ],
)
def test_a_block_breaks_the_coin_rule(file, best, chain, rule, reason):
    assert file.write(COINS, kept(*best.blocks, *chain.grow(1).blocks[1:])).run(TARGET) == 1
    assert f"block {chain.tip.id.hex()} at height 2 breaks the rule '{rule}'" in file.output
    assert reason in file.output
    assert HINT not in file.errors, "the genesis has shown that the options fit"


def test_a_block_breaks_the_committed_rule(file):
    def broken(record):
        return file.write("peer", [*kept(FIRST), encode_record(record)]).broken(TARGET)

    def mined(parent=FIRST, **changed):
        return BlockKept.of(make_blocks(parent, 1, **changed)[0])

    assert broken(mined(transactions=FIRST.transactions)) == (2, "double")
    assert broken(mined(transactions=[Transaction("a", "", 1)] * 5)) == (2, "transaction")
    assert broken(mined(timestamp=1)) == (2, "old")
    assert broken(mined(SECOND)) == (None, "parent")
    assert broken(BlockKept.of(Block.of(SECOND.header, FIRST.transactions))) == (2, "root")
    assert broken(BlockKept(SECOND.data, BlockKept.of(FIRST).keys)) == (2, "transaction")
    assert broken(BlockKept(SECOND.data[:-3])) == (2, "form")
    assert broken(BlockKept(b"nothing")) == (None, "form")


@pytest.mark.parametrize("option", ["--target=2**250", "--network=other", "--block-seconds=3"])
def test_other_options_than_the_peer_s_get_a_hint(file, option):
    assert file.write(COINS, kept(FUNDED.tip)).broken(TARGET, option) == (None, "genesis")
    assert HINT in file.errors


@pytest.mark.parametrize("dialect", ["text", "pickle"])
def test_the_chain_of_a_dialect(file, dialect):
    owner, (genesis, first, tip) = f"peer of the dialect {dialect}", dialect_blocks(dialect)
    for blocks in [first, tip, genesis], [first, tip]:
        file.write(owner, dialect_records(blocks))
        assert file.valid()[:2] == (2, bytes.fromhex(tip.current_hash))
    assert f"use --dialect {dialect}\n" in file.refusal("--dialect=nonsuch")
    for blocks, expected in (
        ([genesis, first, replace(tip, proof=34)], (2, "link")),
        ([genesis, first, replace(tip, times=("2024",))], (2, "form")),
        ([genesis, tip], (2, "link")),
        ([replace(genesis, proof=1)], (0, "genesis")),
    ):
        assert file.write(owner, dialect_records(blocks)).broken() == expected


def test_a_gossip_miner_s_own_block_wins_a_tie(file):
    genesis, rival = hand.chain(2)
    own = hand.mined(b"own", genesis.id)
    record = gossip.encode_record(gossip.OwnBlock(own.data, own.parent, own.p_o_w, 1))
    file.write(GOSSIP, [*announced(genesis, rival), record])
    pinned = f"--genesis-hash={genesis.id.hex()}"
    assert file.valid(GOSSIP_TARGET, pinned) == (1, own.id, 2 * own.work, 1)
    assert file.broken(GOSSIP_TARGET, f"--genesis-hash={own.id.hex()}") == (0, "genesis")
    assert "64 hex digits" in file.refusal("--genesis-hash=xyz")


def test_a_gossip_block_may_come_before_its_parent_but_the_parent_must_come(file):
    genesis, missed, tip = hand.chain(3)
    assert file.write(GOSSIP, announced(genesis, tip)).broken(GOSSIP_TARGET) == (None, "parent")
    longer = hand.chain(3, genesis.id, b"longer")
    file.write(GOSSIP, announced(genesis, *longer, tip))
    assert file.broken(GOSSIP_TARGET) == (None, "parent"), "also on a side branch"
    file.write(GOSSIP, announced(genesis, tip, missed))
    assert file.valid(GOSSIP_TARGET) == (2, tip.id, 3 * tip.work, 0)


def test_a_gossip_block_breaks_a_rule(file):
    genesis = hand.mined(b"genesis")
    invalid = {"work": hand.lazy(b"a", genesis.id), "size": hand.mined(bytes(4097), genesis.id)}
    for rule, block in invalid.items():
        assert file.write(GOSSIP, announced(genesis, block)).broken(GOSSIP_TARGET) == (1, rule)


@pytest.mark.parametrize(
    ("rule", "changed"),
    [
        ("work", {"works": False}),
        ("parent", {"parent": ROOT}),
        ("version", {"version": 1}),
        ("target", {"target": hand.EASY}),
        ("old", {"timestamp": 999}),
        ("new", {"timestamp": TOMORROW}),
    ],
)
def test_a_coordinator_s_block_breaks_a_rule(file, rule, changed):
    blocks = header(), header(**{"parent": header().id} | changed)
    file.write("coordinator", [block.header.data for block in blocks])
    assert file.broken(TARGET) == (1, rule)


CLASS_RULES = f"--target 0x{EASIEST} --network our --class 1"
CLASS_BLOCKS = kept(*make_blocks(genesis_block("our --class 1", EASIEST), 1))


def test_recorded_rules_count_unless_they_are_typed(file):
    file.path.with_suffix(".rules").write_text("peer --target 0x1 --network outdated\n")
    assert file.write("peer", CLASS_BLOCKS, CLASS_RULES).valid()[0] == 1
    assert "using --network our --class 1, as recorded" in file.errors
    assert file.broken("--network=other") == (None, "genesis")
    assert HINT in file.errors


def test_a_chain_that_breaks_its_own_rules_is_invalid(file):
    assert file.write("peer", kept(FIRST), CLASS_RULES).broken() == (None, "genesis")


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("end", ["", "\n", "\r\n", " \r\n \r\n"])
def test_the_rules_of_an_earlier_release_count_and_reach_a_backup(file, capsys, encoding, end):
    file.write("peer", CLASS_BLOCKS)
    file.path.with_suffix(".rules").write_bytes(f"peer {CLASS_RULES}{end}".encode(encoding))
    assert file.valid()[0] == 1
    copy = File(file.path.with_name("copy.journal"), capsys)
    assert run(["journal", "backup", str(file.path), str(copy.path)]) == 0
    assert "not checked: the rules of the blocks" in capsys.readouterr().out
    assert copy.valid() == file.valid()


def test_guessed_rules_are_called_so_and_those_of_another_node_do_not_count(file):
    rules = file.write("peer", CLASS_BLOCKS).path.with_suffix(".rules")
    rules.write_text(f"probably peer {CLASS_RULES}\n")
    assert file.valid()[0] == 1
    assert "as guessed from the blocks" in file.errors
    rules.write_text(f"{COINS} --block-seconds 1 {CLASS_RULES}\n")
    assert "does not have the rules" in file.refusal()


@pytest.mark.parametrize(
    ("owner", "records"),
    [
        ("peer", kept(FIRST)),
        (GOSSIP, announced(*hand.chain(2))),
        ("coordinator", [header().header.data]),
    ],
)
def test_a_chain_whose_rules_are_unknown_is_not_called_invalid(file, owner, records):
    assert "give those that the node had" in file.write(owner, records).refusal()
    assert file.write(owner, []).run() == 0
    assert "using the default options" in file.errors


def test_a_store_whose_end_is_zeros_is_not_just_valid(file, capsys):
    with closing(Journal(store := file.path.with_name("store"), bytes, bytes, GOSSIP)) as journal:
        for record in announced(*hand.chain(40)):
            journal.commit([Persist("chain", record)])
    whole = store.read_bytes()
    intact = whole[: len(whole) // 4]
    file.path.write_bytes(intact.ljust(len(whole), b"\0"))
    count = len(whole) - intact.rindex(b"\n") - 1
    assert file.valid(GOSSIP_TARGET)[0] == intact.count(b"\n") - 2
    assert json.loads(file.output)["ignored_bytes"] == count
    ignored = f"ignored: the last {count:,} bytes"
    assert file.run(GOSSIP_TARGET) == 0
    assert ignored in file.output
    for command in ("backup", "restore"):
        assert run(["journal", command, str(file.path), str(store.with_name(command))]) == 0
        assert ignored in capsys.readouterr().out


def test_a_changed_transaction_breaks_a_rule_or_is_named_as_not_checked(file):
    def change(dialect):
        genesis, first, tip = dialect_blocks(dialect)
        first = replace(first, transactions=("tx|abcd1234|changed", *first.transactions[1:]))
        return file.write(f"peer of the dialect {dialect}", dialect_records([genesis, first, tip]))

    assert change("pickle").broken() == (1, "link")
    assert change("text").run() == 0
    assert "not checked: the transactions of 2 blocks" in file.output
    file.write("peer of the dialect pickle", dialect_records(dialect_blocks("pickle"))).valid()
    (unchecked,) = json.loads(file.output)["unchecked"]
    assert "rewritten" in unchecked


def test_a_coordinator_s_roots_are_named_as_not_checked(file):
    assert file.write("coordinator", [header().header.data]).run(TARGET) == 0
    assert "not checked: the Merkle roots" in file.output


@pytest.mark.parametrize(
    ("owner", "option"),
    [
        ("peer", "--coins"),
        ("peer", "--block-seconds=3"),
        ("peer of the dialect text", TARGET),
        (GOSSIP, "--network=a"),
        ("coordinator", "--genesis-hash=00"),
    ],
)
def test_an_option_of_another_node_is_refused(file, owner, option):
    assert f"not a rule of a {owner}" in file.write(owner, []).refusal(option)
    assert file.valid()[0] == (0 if "peer" in owner else -1)


@pytest.mark.parametrize(
    ("records", "option", "height"),
    [
        ([encode_record(BlockKept(FIRST.data))], TARGET, 1),
        (announced(*hand.chain(150)), GOSSIP_TARGET, 149),
        ([header().header.data], TARGET, 0),
        (dialect_records(dialect_blocks("text")), "--dialect=text", 2),
    ],
)
def test_the_node_of_format_1_is_guessed(file, records, option, height):
    file.path.unlink()
    assert file.write_format_1(records).valid(option)[0] == height
    assert file.run() != 0


def test_the_store_of_an_earlier_release(file):
    shutil.copyfile(DATA / "gossip.blocks", file.path)
    assert file.valid(GOSSIP_TARGET)[0] == 3


@pytest.mark.parametrize("name", ["pool-1.journal", "pool-2.journal"])
def test_a_pool_s_journal_is_refused_and_not_converted(file, name):
    shutil.copyfile(DATA / name, file.path)
    shutil.copyfile(DATA / f"{name}-wal", f"{file.path}-wal")
    assert "is the journal of a pool: name that of a peer" in file.refusal()


def test_an_interrupted_write_stays_in_a_read_only_file(file):
    file.write("peer", kept(FIRST, SECOND))
    file.path.write_bytes(file.path.read_bytes() + b"0123")
    file.path.chmod(0o400)
    assert file.valid(TARGET)[:2] == (2, SECOND.id)


def test_files_that_cannot_be_read(file):
    assert "unknown kind" in file.refusal()
    assert "damaged in record 1" in file.write("coordinator", [b"short"]).refusal()
    file.path.write_bytes(file.path.read_bytes().replace(b"short", b"other"))
    assert "damaged: line 2 has changed" in file.refusal()
    file.path.write_bytes(b"")
    assert "it is empty" in file.refusal()
    file.path.unlink()
    assert f"cannot read {file.path}" in file.refusal()


def test_a_long_check_shows_its_progress(file, monkeypatch):
    monkeypatch.setattr(progress_bars._LogBar, "first_seconds", 0)
    monkeypatch.setattr(progress_bars._LogBar, "pause_seconds", 0)
    file.write("peer", kept(FIRST, SECOND)).valid(TARGET)
    assert file.errors.splitlines() == [f"nonsuch: verifying record {n} of 2" for n in (1, 2)]
