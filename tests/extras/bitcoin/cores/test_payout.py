"""What people type as the user of a miner: its blocks pay them, or the pool says what is wrong."""

import json
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin.messages import Code, Refused
from nonsuch.extras.bitcoin.pool import facts
from nonsuch.extras.bitcoin.pool.payout import InvalidAccount, own_payee, payee_of, validate_user
from tests.extras.bitcoin.cores.devices import OWNER, OWNER_SCRIPT, PoolBench

DATA = json.loads(
    (Path(__file__).parents[3] / "data" / "bitcoin_addresses.json").read_text(encoding="utf-8")
)
OLD, OLD_SCRIPT = DATA["key_hash"]
TAPROOT, TAPROOT_SCRIPT = DATA["segwit"][-1]
SEGWIT, SEGWIT_SCRIPT = DATA["segwit"][0]
TESTNET = DATA["segwit"][1][0]
SHARED, SHARED_SCRIPT = DATA["litecoin_or_bitcoin"]
KEY = DATA["private_keys"][0]

PAID = [
    (OLD, OLD_SCRIPT),
    (TAPROOT, TAPROOT_SCRIPT),
    (SEGWIT, SEGWIT_SCRIPT),  # in upper case, as a QR code has it
    (SHARED, SHARED_SCRIPT),
    (f" {OLD}\t", OLD_SCRIPT),
    (f"\u202a{OLD}\u202c.rig", OLD_SCRIPT),  # as Windows copies it
    (f"{OLD}.rig", OLD_SCRIPT),
    (f"{OLD}_rig", OLD_SCRIPT),
    (f"{OLD}+512", OLD_SCRIPT),
    (f"{OLD} the rig in the living room", OLD_SCRIPT),
    (f"rig.{OLD}", OLD_SCRIPT),
    (f"bitcoin:{OLD}", OLD_SCRIPT),
    (f"bitcoin:{OLD}?amount=0.1&label=Anna", OLD_SCRIPT),
    (f"BITCOIN:{SEGWIT}", SEGWIT_SCRIPT),
    (f"bitcoin:{OLD}&label=Anna", OLD_SCRIPT),
    (f"BITCOIN:?amount=1&BC={SEGWIT}", SEGWIT_SCRIPT),
    (f"“{OLD}”", OLD_SCRIPT),
    ("1A1z P1eP 5QGe fi2D MPTf TL5S Lmv7 Divf Na.rig", OLD_SCRIPT),  # as wallets show it
    ("garage", OWNER_SCRIPT),
    ("anna@home", OWNER_SCRIPT),
    ("a rig of 24 letters: 1234567", OWNER_SCRIPT),
    ("", OWNER_SCRIPT),
]

WRONG = "a character is missing or wrong; copy it from your wallet again"

REFUSED = [
    (f"bcl{OWNER[3:]}", "a letter where the digit 1 belongs; type bc1"),
    (f"l{OLD[1:]}.rig", "a letter where the digit 1 belongs; type 1"),
    (f"rig.l{OLD[1:]}", "a letter where the digit 1 belongs; type 1"),
    (OWNER[1:], WRONG),
    (OLD[1:], WRONG),
    (f"{OLD}{OLD[-1]}", WRONG),
    (f"{OLD[:-1]}b", WRONG),
    (OWNER[:12], WRONG),
    (f"{OWNER[:20]}q{OWNER[21:]}", WRONG),
    (OWNER.capitalize(), "write it in lower case"),
    ("1A1zP1…DivfNa", "a shortened address: copy the whole one"),
    ("1A1zP1...DivfNa.rig", "a shortened address: copy the whole one"),
    (TESTNET, "is an address for test, .* the node's chain is main; use .* begins with bc1"),
    ("ADDRESS.bitaxe", "'ADDRESS' in place of your address: type the address that your wallet"),
    ("yourBtcAddress", "'Address' in place of your address"),  # a new NerdMiner
    (
        "my-bitaxe-in-the-living-room-24",
        "more than 24 letters .*: type the address .* shorter name",
    ),
    ("anna@getalby.com", "a Lightning name or an e-mail address; use a Bitcoin address"),
    (KEY, "a private key"),
    (" ".join(KEY[at : at + 4] for at in range(0, len(KEY), 4)), "a private key"),
    *((text, f"{what}.*; use a Bitcoin address") for text, what in DATA["elsewhere"]),
    *((f"{text}.rig", f"{what}.*; use a Bitcoin address") for text, what in DATA["elsewhere"]),
]


@pytest.mark.parametrize(("user", "script"), PAID)
def test_a_found_block_pays_the_address_in_the_user_name(user: str, script: str) -> None:
    bench = PoolBench()
    bench.grow()
    miner = bench.join(user)
    miner.say(miner.block())
    (block,) = bench.blocks
    paid = {each for each in (OLD_SCRIPT, OWNER_SCRIPT, script) if each in block.data}
    assert paid == {script}


@pytest.mark.parametrize(("user", "reason"), REFUSED)
def test_a_miner_that_would_work_for_the_owner_is_told_what_to_type(user: str, reason: str) -> None:
    bench = PoolBench()
    bench.grow()
    miner = bench.join(user)
    answer = miner.heard[-1]
    assert isinstance(answer, Refused)
    assert answer.code == Code.UNAUTHORIZED
    assert not miner.jobs
    with pytest.raises(LocalError, match=reason):
        raise LocalError(answer.reason)
    assert bench.facts == [bench.facts[0], facts.MinerRefused("192.0.2.1:1", answer.reason)]
    assert KEY[:8] not in answer.reason


def test_the_owner_of_a_pool_may_paste_a_payment_request() -> None:
    payee = own_payee(f" bitcoin:{OLD}?amount=0.1\n", "main")
    assert (payee.address, payee.script.hex()) == (OLD, OLD_SCRIPT)
    assert own_payee(f"{OLD}.rig", "main") == payee
    assert own_payee(f"BITCOIN:{SEGWIT.upper()}", "main") == own_payee(SEGWIT.lower(), "main")
    for text, what in DATA["elsewhere"]:
        with pytest.raises(LocalError, match=what):
            own_payee(text, "main")


def test_no_pool_gets_a_private_key_or_a_mistyped_address_as_a_user() -> None:
    for user in ("anna", "bc1fan", f"{OLD}.rig", TESTNET, DATA["elsewhere"][2][0], "a" * 30):
        validate_user(user)
    letters_for_one = (f"bcl{OWNER[3:]}", f"l{OLD[1:]}.rig")
    for user in (KEY, f"{KEY}.rig", f"{OLD[:-1]}b.rig", f"{OWNER[:-1]}q", *letters_for_one):
        with pytest.raises(LocalError, match="your wallet"):
            validate_user(user)


@given(st.text(st.characters(categories=("L", "N")), min_size=25, max_size=256), st.text())
def test_a_long_name_never_works_for_the_owner(name: str, device: str) -> None:
    with pytest.raises(InvalidAccount) as refused:
        payee_of(f"{name}.{device}", "main", own_payee(OWNER, "main"))
    assert str(refused.value).isprintable()
