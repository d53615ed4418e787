"""A node's answer becomes the next block, or an error that says what is wrong with it."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin.coinbase import Coinbase
from nonsuch.extras.bitcoin.merkle import merkle_branches, merkle_root
from nonsuch.extras.bitcoin.template import InvalidTemplate, read_template
from nonsuch.work.puzzle import sha256d
from tests.extras.bitcoin.cores.answers import (
    ANYONE,
    GENESIS,
    Transaction,
    answer,
    template,
    tree_root,
)

SPENT = [Transaction.spending(bytes([number]) * 32, 7) for number in range(3)]


def test_a_template_has_hashes_as_a_block_has_them() -> None:
    found = template(7, GENESIS, SPENT)
    assert found.parent == bytes.fromhex(GENESIS)[::-1]
    assert found.target.value == 0x7FFFFF << 232
    assert found.transactions == b"".join(each.data for each in SPENT)
    assert found.transaction_count == len(SPENT)
    assert found.timestamp_min < found.timestamp


def test_a_transaction_without_a_weight_counts_as_the_heaviest_of_its_size() -> None:
    plain, data = SPENT[0]
    assert template(7, GENESIS, SPENT[:1]).weight_left == 4_000_000 - 3 * len(plain) - len(data)
    bare = [{"data": data.hex(), "txid": GENESIS}]
    assert template(transactions=bare, weightlimit=800_000).weight_left == 800_000 - 4 * len(data)


@pytest.mark.parametrize("others", range(20))
def test_branches_lead_from_any_coinbase_to_the_root_of_the_whole_tree(others: int) -> None:
    ids = [sha256d(bytes([number])) for number in range(others)]
    coinbase_id = sha256d(b"coinbase")
    assert merkle_root(coinbase_id, merkle_branches(ids)) == tree_root([coinbase_id, *ids])


@pytest.mark.parametrize(
    ("fields", "said"),
    [
        ({"height": None}, "height"),
        ({"height": "7"}, "height"),
        ({"previousblockhash": "zz" * 32}, "not hex"),
        ({"previousblockhash": "ab " * 21 + "a"}, "not hex"),
        ({"bits": "1d80ffff"}, "negative target"),
        ({"coinbasevalue": 21 * 10**14 + 1}, "coinbasevalue"),
        ({"curtime": 5, "mintime": 6}, "before mintime"),
        ({"coinbaseaux": {"flags": "00" * 101}}, "coinbaseaux"),
        ({"default_witness_commitment": None}, "no default_witness_commitment"),
    ],
)
def test_nonsense_is_refused_with_its_reason(fields: dict[str, object], said: str) -> None:
    with pytest.raises(InvalidTemplate, match=said) as refused:
        read_template(answer(7, GENESIS, SPENT, **fields))
    assert "check that it is a Bitcoin node" in str(refused.value)


@pytest.mark.parametrize("text", [b"", b"null", b"<html>", b'"\xff"', b'{"a":' + b"[" * 10**5])
def test_what_is_not_a_template_at_all_is_refused(text: bytes) -> None:
    with pytest.raises(InvalidTemplate):
        read_template(text)


@given(
    st.sampled_from(sorted(json.loads(answer()))),
    st.one_of(st.none(), st.booleans(), st.integers(), st.text(), st.lists(st.text())),
)
def test_whatever_a_field_is_the_answer_is_a_template_or_refused(field: str, value: object) -> None:
    try:
        found = read_template(json.dumps(json.loads(answer()) | {field: value}).encode())
    except (InvalidTemplate, LocalError):
        return
    assert Coinbase.of(found, ANYONE)


def test_a_rule_that_changes_blocks_must_be_known() -> None:
    with pytest.raises(LocalError, match=r"'quantum'.*newer version"):
        template(rules=["csv", "!segwit", "!quantum"])


def test_there_is_no_commitment_to_witnesses_before_segwit_is_active() -> None:
    assert not template(rules=["csv"]).commitment
    assert template(rules=["segwit"]).commitment == template(rules=None).commitment != b""


def test_a_pool_mines_only_signets_without_signatures() -> None:
    assert template(rules=["!segwit", "!signet"], signet_challenge="51")
    with pytest.raises(LocalError, match="need a signature"):
        template(rules=["!segwit", "!signet"], signet_challenge="5121ad")
