"""Peers with different parameters have different chains, and released chains keep their ids."""

from __future__ import annotations

import hashlib
import itertools
import struct

import pytest

from nonsuch.chain.validation import WrongTarget
from nonsuch.errors import LocalError
from nonsuch.networks.peer import messages
from nonsuch.networks.peer.block import BranchEnd, Header, target_of_bits
from nonsuch.networks.peer.server.shared_state import new_ledger
from nonsuch.networks.peer.settings import PeerSettings
from tests.networks.peer.coins import EASIEST, MINER, Chain, Desk, settings
from tests.networks.peer.pair import Net
from tests.networks.peer.test_coin_sync import sent


def sha256(data):
    return hashlib.sha256(data).digest()


def mine(desk, count):
    for _ in range(count):
        template = desk.ask(messages.AskTemplate())
        headers = (Header(template.prefix + nonce.to_bytes(8)) for nonce in itertools.count())
        target = target_of_bits(template.bits)
        nonce = next(header.nonce for header in headers if target.admits(header.rank))
        assert desk.ask(messages.OfferProof(template.number, nonce)).accepted


def test_other_values_are_further_leaves_of_the_genesis_as_the_manual_says():
    leaves = b"nonsuch", (10).to_bytes(8), b"retarget=none", b"reward=7"
    a, b, c, d = (sha256(b"\0" + leaf) for leaf in leaves)
    root = sha256(b"\1" + sha256(b"\1" + a + b) + sha256(b"\1" + c + d))
    header = struct.pack(">I32s32sQIQ", 2, bytes(32), root, 0, 0x1E03FFFF, 0)
    ledger = new_ledger(PeerSettings(coins=True, retarget="none", reward=7))
    assert ledger.genesis.id == sha256(header)


def test_the_released_values_give_the_released_genesis():
    ledger = new_ledger(PeerSettings(coins=True, retarget="wtema", reward=50))
    assert ledger.genesis.id.hex().startswith("2d5b49ff1e360ae0c37abec19cc14ec6")


@pytest.mark.parametrize("changed", [{"reward": 25}, {"retarget": "none"}])
def test_a_neighbour_with_another_parameter_is_refused(changed):
    net = Net()
    net.add("A", settings(neighbours=("B",)))
    net.add("B", settings(**changed))
    net.connect("A", "B")
    net.settle()
    assert next(iter(changed)) in sent(net, "B", messages.Refused)[0].reason


def test_each_block_pays_the_reward_of_its_chain_also_after_a_restart():
    desk = Desk(reward=7)
    mine(desk, 3)
    desk.restart()
    assert desk.ask(messages.AskAccount(MINER.key)).balance == 21


@pytest.mark.parametrize(("retarget", "is_fixed"), [("none", True), ("wtema", False)])
def test_fast_blocks_and_long_pauses_matter_only_if_the_target_adjusts(retarget, is_fixed):
    desk = Desk(retarget=retarget)
    mine(desk, 30)
    assert (desk.ledger.tip.block.header.bits == EASIEST.bits) == is_fixed
    desk.waits(300)
    assert (desk.core.statistics(desk.now).health == "") == is_fixed


def test_a_chain_with_a_fixed_target_refuses_a_harder_block():
    desk = Desk(retarget="none")
    start = Chain(end=BranchEnd.of(desk.ledger.tip))
    with pytest.raises(WrongTarget):
        desk.takes(start.mine(bits=EASIEST.bits - 1))


@pytest.mark.parametrize("changed", [{"reward": 0}, {"reward": 10**9 + 1}, {"retarget": "aserti"}])
def test_an_invalid_parameter_is_named(changed):
    with pytest.raises(LocalError, match=next(iter(changed))):
        settings(**changed)
