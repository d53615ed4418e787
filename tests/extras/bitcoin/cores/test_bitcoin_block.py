"""A coinbase, a header and a block, with a share that a real miner found and a real node took."""

import json
from pathlib import Path

import msgspec
import pytest

from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin.bitcoind.transactions import read_transaction
from nonsuch.extras.bitcoin.block import VERSION_MASK, MiningJob, offered_version
from nonsuch.extras.bitcoin.coinbase import SCRIPT_BYTES_MAX, Coinbase, compact_size, height_push
from nonsuch.extras.bitcoin.pool.shares import ShareRefusal, rolled_version
from nonsuch.work.presets import bitcoin
from tests.extras.bitcoin.cores.answers import ANYONE, template

ACCEPTED = json.loads(
    (Path(__file__).parents[3] / "data" / "bitcoin_stratum.json").read_text(encoding="utf-8")
)
EXTRANONCES = bytes(range(8))


def test_the_share_of_a_real_miner_gives_the_header_that_a_real_node_accepted() -> None:
    share = ACCEPTED["share"]
    notify, submit = share["notify"], share["submit"]
    parent = share["previous_block_as_the_node_prints_it"]
    head, tail = bytes.fromhex(notify["coinb1"]), bytes.fromhex(notify["coinb2"])
    branches = tuple(bytes.fromhex(branch) for branch in notify["branches"])
    found = msgspec.structs.replace(template(485, parent), branches=branches)
    job = MiningJob(found, Coinbase(head, tail, 8, has_witness=True))
    extranonces = bytes.fromhex(share["extranonce1"] + submit["extranonce2"])
    ntime, nonce, version = (
        int(digits, 16) for digits in (submit["ntime"], submit["nonce"], notify["version"])
    )
    header = job.header(extranonces, ntime, nonce, version)
    assert header.hex() == share["header"]
    assert bitcoin(header).prove(nonce).hexdigest == share["hash"]


@pytest.mark.parametrize(("height", "pushed"), ACCEPTED["height_pushes"].items())
def test_heights_are_pushed_as_nodes_push_them(height: str, pushed: str) -> None:
    assert height_push(int(height)).hex() == pushed


def test_a_coinbase_is_cut_around_the_extranonces() -> None:
    coinbase = Coinbase.of(template(840_000), ANYONE, tag=b"/class/")
    assert coinbase.transaction(EXTRANONCES) == coinbase.head + EXTRANONCES + coinbase.tail
    assert coinbase.head.endswith(bytes.fromhex("0340d10c08"))
    assert coinbase.tail.startswith(b"\x07/class/\xfe\xff\xff\xff")
    with pytest.raises(LocalError, match="room for 8 bytes"):
        coinbase.transaction(EXTRANONCES[1:])


@pytest.mark.parametrize("height", [1, 17, 840_000])
def test_a_coinbase_is_locked_until_the_block_before_as_bip_54_wants(height: int) -> None:
    block = Coinbase.of(template(height), ANYONE).in_block(EXTRANONCES)
    transaction = read_transaction(block)
    assert transaction.lock_time == height - 1
    assert transaction.inputs[0].sequence == 0xFFFFFFFE  # 0xFFFFFFFF is final


def test_the_witness_is_in_the_block_only_if_there_is_a_commitment() -> None:
    with_witness = Coinbase.of(template(), ANYONE)
    without = Coinbase.of(template(default_witness_commitment=None), ANYONE)
    assert with_witness.in_block(EXTRANONCES)[4:6] == b"\x00\x01"
    assert without.in_block(EXTRANONCES) == without.transaction(EXTRANONCES)


def test_the_script_has_a_hundred_bytes_at_most() -> None:
    room = SCRIPT_BYTES_MAX - len(height_push(1)) - 1 - 70 - 1
    assert Coinbase.of(template(), ANYONE, tag=bytes(room), extranonce_bytes=70)
    with pytest.raises(LocalError, match="shorten the tag by 1 bytes"):
        Coinbase.of(template(), ANYONE, tag=bytes(room + 1), extranonce_bytes=70)
    with pytest.raises(LocalError, match="1 to 75 bytes"):
        Coinbase.of(template(), ANYONE, tag=bytes(76))


def test_what_the_node_wants_in_the_script_is_there() -> None:
    coinbase = Coinbase.of(template(coinbaseaux={"flags": "062f503253482f"}), ANYONE)
    assert b"\x06/P2SH/" in coinbase.head


@pytest.mark.parametrize(
    ("number", "digits"),
    [(0xFC, "fc"), (0xFD, "fdfd00"), (0xFFFF, "fdffff"), (0x10000, "fe00000100")],
)
def test_counts_grow_at_the_limits_of_the_protocol(number: int, digits: str) -> None:
    assert compact_size(number).hex() == digits


def test_firmware_that_sends_the_bits_or_the_difference_means_the_same_version() -> None:
    offered = offered_version(0x2000E000, VERSION_MASK)
    wanted = 0x20C0A000
    assert rolled_version(offered, VERSION_MASK, wanted & VERSION_MASK) == wanted
    assert rolled_version(offered, VERSION_MASK, wanted ^ offered) == wanted


def test_a_miner_changes_only_the_bits_of_its_mask() -> None:
    with pytest.raises(ShareRefusal, match="40000000 are not all in the mask 1fffe000"):
        rolled_version(0x20000000, VERSION_MASK, 0x40000000)
    with pytest.raises(ShareRefusal):
        rolled_version(0x20000000, 0, 0x2000)
