"""A reorganisation whose branches have the same transactions at distant heights."""

import pytest

from nonsuch.chain.tree import BlockTree, Invalid, Reorged, SideBranch
from nonsuch.networks.peer.server.shared_state import new_ledger
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.work.target import Target
from tests.networks.peer.blocks import make_blocks
from tests.networks.peer.pair import UNIX


def ledger_with_reversed_branch(length):
    """The side branch has the transactions of the best chain, last block first."""
    ledger = new_ledger(PeerSettings(target=Target.from_work(2)))
    ours, theirs = make_blocks(ledger.genesis, length), [ledger.genesis]
    for block in reversed(ours[: length - 1]):
        theirs += make_blocks(theirs[-1], 1, transactions=block.transactions)
    for block in (*ours, *theirs[1:]):
        ledger.connect(block, 1, UNIX)
    return ledger, theirs


def test_the_steps_for_a_block_do_not_grow_with_the_distance(monkeypatch):
    steps, on_best = [], BlockTree.on_best
    monkeypatch.setattr(BlockTree, "on_best", lambda *both: steps.append(1) or on_best(*both))
    ledger, theirs = ledger_with_reversed_branch(1000)
    for block in make_blocks(theirs[-1], 2):
        ledger.connect(block, 1, UNIX)
    assert (ledger.reorgs, ledger.tip.height, len(ledger.waiting)) == (1, 1001, 5)
    assert 1000 < len(steps) < 1000 * 5 * 20, "five transactions a block, and 2 log n steps for one"


@pytest.mark.parametrize("height", [1, 2, 31, 32, 63, 64, 99])
def test_a_side_branch_may_not_repeat_its_own_transactions_from_any_height(height):
    ledger, theirs = ledger_with_reversed_branch(100)
    (repeats,) = make_blocks(theirs[-1], 1, transactions=theirs[height].transactions)
    (change,) = ledger.connect(repeats, 1, UNIX)
    assert isinstance(change, Invalid)
    assert f"already in block {height}" in str(change.error)
    (change,) = ledger.connect(*make_blocks(theirs[-1], 1), 1, UNIX)
    assert isinstance(change, SideBranch | Reorged)
