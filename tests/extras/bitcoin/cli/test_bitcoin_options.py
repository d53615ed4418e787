"""The options of `nonsuch bitcoin pool`."""

from pathlib import Path

import pytest

from nonsuch import LocalError
from nonsuch.cli.serving import journal_path
from nonsuch.extras.bitcoin.cli.node_access import nodes_at
from nonsuch.extras.bitcoin.cli.pool import journal_names


def test_blocks_of_a_test_chain_are_not_in_the_journal_of_the_real_one() -> None:
    chains = ("main", "regtest", "testnet4")
    files = [journal_path(None, *journal_names(chain), 3333) for chain in chains]
    assert [path.name for path in files] == [
        "bitcoin-pool-3333.journal",
        "bitcoin-pool-regtest-3333.journal",
        "bitcoin-pool-testnet4-3333.journal",
    ]


def test_each_node_has_its_own_login() -> None:
    one, two = Path("one.cookie"), Path("two.cookie")
    first, second = nodes_at(["http://a:1", "http://b:2"], [one, two], None)
    assert (first._login.cookie, second._login.cookie) == (one, two)
    first, second = nodes_at(["http://me:secret@a:1", "http://b:2"], [one], None)
    assert (first._login.password, first._login.cookie, second._login.cookie) == (
        *("secret", None),
        one,
    )
    with pytest.raises(LocalError, match=r"two\.cookie belongs to no node"):
        nodes_at(["http://a:1"], [one, two], None)


def test_a_password_without_a_user_is_still_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("NONSUCH_NODE_PASSWORD", "secret")
    with pytest.raises(LocalError, match="needs a user"):
        nodes_at(["http://me@a:1", "http://b:2"], None, None)
