"""A rule meets the rest of a peer only in `rule_interface.py`. The sources are read, not run."""

from __future__ import annotations

import ast
import re
from pathlib import Path

import pytest

import nonsuch.networks.peer
from nonsuch.networks.peer.blockchain.committed_rule import CommittedRule
from nonsuch.networks.peer.blockchain.ledger import Ledger
from nonsuch.networks.peer.blockchain.rule_interface import Rule, Terms
from nonsuch.networks.peer.coins.peer_rule import CoinRule

FOLDER = Path(nonsuch.networks.peer.__file__).parent

CORE = [
    *("peer", "statistics", "server/sync", "server/propagation", "server/mining", "server/health"),
    *("server/client_requests", "server/clock_skew", "server/discovery", "server/id_conflicts"),
    *("blockchain/ledger", "blockchain/chain_state", "blockchain/rule_interface"),
]
RULES = [FOLDER / "blockchain/committed_rule.py", *sorted(FOLDER.glob("coins/*.py"))]

NAMES_A_RULE = re.compile(r"\b(coins|committed_rule|CoinRule|CommittedRule|COIN_RULE|RULE)\b")


def questions(source):
    """The imports and expressions that name a rule, or compare the name of one."""
    found = []
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import | ast.ImportFrom | ast.Name | ast.Attribute):
            found += filter(NAMES_A_RULE.search, [ast.unparse(node)])
        elif isinstance(node, ast.Compare) and "terms.name" in ast.unparse(node):
            found.append(ast.unparse(node))
    return found


def foreign_privates(source):
    """The private members that the code uses on another object than `self`."""
    uses = (node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.Attribute))
    private = (node for node in uses if re.match("_[a-z]", node.attr))
    return [ast.unparse(node) for node in private if ast.unparse(node.value) != "self"]


def members(kind):
    return {name for name in vars(kind) if not name.startswith(("__", "_abc_"))}


@pytest.mark.parametrize("name", CORE)
def test_the_core_does_not_ask_which_rule_runs(name):
    assert questions((FOLDER / f"{name}.py").read_text(encoding="utf-8")) == []


def test_one_line_chooses_the_rule():
    lines = (FOLDER / "server/shared_state.py").read_text(encoding="utf-8").splitlines()
    (choice,) = (one for one in lines if NAMES_A_RULE.search(one) and " import " not in one)
    assert "return Ledger(" in choice


@pytest.mark.parametrize("path", RULES, ids=lambda path: path.stem)
def test_a_rule_uses_no_private_member_of_the_ledger(path):
    found = foreign_privates(path.read_text(encoding="utf-8"))
    assert [use for use in found if path.stem != "accounts" or not use.startswith("other.")] == []


def test_the_interface_is_small_public_and_documented():
    assert len(members(Rule)) <= 19
    assert len(Terms._fields) <= 10
    assert all(name[0] != "_" and getattr(Rule, name).__doc__ for name in members(Rule))


@pytest.mark.parametrize("rule", [CommittedRule, CoinRule])
def test_a_rule_has_only_the_methods_of_the_interface(rule):
    assert rule.__bases__ == (Rule,)
    assert not issubclass(rule, Ledger)
    assert {name for name in members(rule) if name[0] != "_"} <= members(Rule)


@pytest.mark.parametrize(
    "source",
    [
        "if self.settings.coins: pass",
        "isinstance(ledger.rule, CoinRule)",
        "from nonsuch.networks.peer.coins import lookups",
        "from nonsuch.networks.peer.blockchain import committed_rule",
        "hello.rule == messages.COIN_RULE",
        "ledger.terms.name == 'coin'",
    ],
)
def test_a_question_is_found(source):
    assert questions(source)


def test_a_private_member_is_found():
    assert foreign_privates("self._own(self.state._index)") == ["self.state._index"]
