"""Where the reward goes: standard addresses, mistakes that people make, and secrets."""

import json
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin.address import (
    MistypedAddress,
    format_address,
    output_script,
    read_address,
)

DATA = json.loads(
    (Path(__file__).parents[3] / "data" / "bitcoin_addresses.json").read_text(encoding="utf-8")
)
SEGWIT, REFUSED, KEYS = DATA["segwit"], DATA["refused"], DATA["private_keys"]


@pytest.mark.parametrize(("address", "script"), SEGWIT)
def test_segwit_addresses_of_every_version_have_their_script(address: str, script: str) -> None:
    chain = "main" if address.lower().startswith("bc") else "signet"
    assert output_script(address, chain).hex() == script
    assert format_address(bytes.fromhex(script), chain) == address.lower()


@pytest.mark.parametrize(("address", "reason"), REFUSED)
def test_invalid_segwit_addresses_are_refused(address: str, reason: str) -> None:
    with pytest.raises(LocalError):
        pytest.fail(f"{reason}: {read_address(address)}")


def test_old_addresses_have_their_script() -> None:
    address, script = DATA["key_hash"]
    assert output_script(address, "main").hex() == script
    assert format_address(bytes.fromhex(script), "main") == address
    address, script = DATA["script_hash"]
    for chain in ("test", "testnet4", "signet", "regtest"):
        assert output_script(address, chain).hex() == script
        assert format_address(bytes.fromhex(script), chain) == address


@pytest.mark.parametrize("script", ["", "51", "6a04deadbeef", "0003abcdef", "51" + "02" * 4])
def test_a_script_without_an_address_shows_none(script: str) -> None:
    assert not format_address(bytes.fromhex(script), "main")


@pytest.mark.parametrize("address", [DATA["key_hash"][0], DATA["script_hash"][0], SEGWIT[0][0]])
def test_one_wrong_character_is_noticed(address: str) -> None:
    for place in range(5, len(address)):
        wrong = address[:place] + ("2" if address[place] != "2" else "3") + address[place + 1 :]
        with pytest.raises(LocalError, match="copy it from your wallet again"):
            read_address(wrong)


def test_a_letter_in_place_of_the_digit_one_is_named() -> None:
    address = DATA["key_hash"][0]
    for text, is_address in ((f"l{address[1:]}", True), (f"l{address[1:-1]}", False)):
        with pytest.raises(LocalError, match="a letter where the digit 1 belongs") as refused:
            read_address(text)
        assert isinstance(refused.value, MistypedAddress) is is_address


def test_of_a_long_text_only_the_beginning_is_shown() -> None:
    with pytest.raises(MistypedAddress, match=r"^bc1q{87} is not a valid address"):
        read_address("bc1" + "q" * 1000)


def test_an_address_of_another_chain_is_refused_with_what_to_use() -> None:
    with pytest.raises(LocalError, match=r"for main, but the node's chain is regtest.* bcrt1"):
        output_script(SEGWIT[0][0], "regtest")
    with pytest.raises(LocalError, match=r"for test, testnet4, signet, .* chain is main.* bc1"):
        output_script(SEGWIT[1][0], "main")
    with pytest.raises(LocalError, match="'mainnet' is not a chain"):
        output_script(SEGWIT[0][0], "mainnet")


@pytest.mark.parametrize("key", [*KEYS, KEYS[0][:-1] + "1", f" {KEYS[0]}\n"])
def test_a_private_key_is_refused_and_not_shown(key: str) -> None:
    with pytest.raises(LocalError, match="private key") as refused:
        read_address(key)
    assert key.strip()[:8] not in str(refused.value)


def test_only_a_text_that_cannot_be_a_secret_is_shown() -> None:
    with pytest.raises(LocalError, match="'anna' is not a Bitcoin address"):
        read_address("anna")
    words = "abandon ability able about above absent"
    with pytest.raises(LocalError, match="this text is not a Bitcoin address") as refused:
        read_address(words)
    assert "ability" not in str(refused.value)


@given(st.one_of(st.text(max_size=100), st.from_regex(r"(bc1|BCRT1|[123mn])\w{0,90}")))
def test_a_text_that_is_not_an_address_is_refused_on_one_line(text: str) -> None:
    with pytest.raises(LocalError) as refused:
        read_address(text)
    assert str(refused.value).isprintable()
