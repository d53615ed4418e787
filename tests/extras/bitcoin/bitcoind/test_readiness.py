"""A node is tried before a pool depends on it. These nodes have prepared answers."""

import pytest

from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin.bitcoind.readiness import check_node
from nonsuch.extras.bitcoin.template import Template
from tests.extras.bitcoin.cores.answers import leaving, template, weight_used
from tests.extras.bitcoin.cores.devices import OWNER, OWNER_SCRIPT


class Node:
    """A node on mainnet with these verdicts on blocks, the first one first."""

    chain = "main"
    leaves: str | LocalError = ""
    forbidden: tuple[str, ...] = ()
    weight_left = 8000

    def __init__(self, *verdicts: str | None) -> None:
        self.verdicts = [*verdicts]
        self.judged: list[str] = []

    async def template(self) -> Template:
        if not self.verdicts:
            raise LocalError("the node is 9 blocks behind: wait")
        return template(7, **leaving(self.weight_left))

    async def propose(self, block: str) -> str | None:
        self.judged.append(block)
        return self.verdicts.pop(0)

    async def other_work_fault(self) -> str:
        if isinstance(self.leaves, LocalError):
            raise self.leaves
        return self.leaves

    async def allows(self, method: str) -> bool:
        return method not in self.forbidden


async def test_a_chain_that_grows_before_the_verdict_is_no_problem() -> None:
    node = Node("inconclusive-not-best-prevblk", None, None)
    found = await check_node(node, OWNER)
    assert (found.pays, found.height, found.reward) == (OWNER, 7, 50 * 10**8)
    assert found.problems == ()
    assert all(OWNER_SCRIPT in block for block in node.judged[:2])


@pytest.mark.parametrize(("left", "size", "weight"), [(8000, 500, 2360), (2000, 410, 2000)])
async def test_the_node_also_judges_the_largest_coinbase(left: int, size: int, weight: int) -> None:
    node = Node(None, "bad-blk-weight")
    node.weight_left = left
    found = await check_node(node, OWNER)
    assert "bad-blk-weight" in found.problems[0]
    assert (found.coinbase_bytes, weight_used(node.judged[-1])) == (size, weight)


async def test_a_template_without_room_for_a_coinbase_is_a_problem() -> None:
    node = Node(None, None)
    node.weight_left = 1020
    (problem,) = (await check_node(node, OWNER)).problems
    assert "leaves no room" in problem


async def test_a_node_that_leaves_bitcoin_is_a_problem_though_it_takes_the_block() -> None:
    node = Node(None, None)
    node.leaves = "from block 961,640 on, use Bitcoin Core"
    assert (await check_node(node, OWNER)).problems == (node.leaves,)


async def test_a_check_that_fails_is_a_warning() -> None:
    node = Node(None, None)
    node.leaves = LocalError("it hung up")
    found = await check_node(node, OWNER)
    assert found.problems == ()
    assert found.warnings == (
        "doctor cannot check whether the node leaves Bitcoin's proof of work: it hung up",
    )


async def test_a_missing_right_is_a_problem_if_it_costs_blocks_and_else_a_warning() -> None:
    node = Node(None, None)
    node.forbidden = "submitblock", "getdeploymentinfo"
    found = await check_node(node, OWNER)
    ((problem,), (warning,)) = found.problems, found.warnings
    assert "submitblock, so the pool wins no block" in problem
    assert "getdeploymentinfo, so doctor cannot check" in warning


async def test_a_wrong_address_does_not_hide_what_else_is_wrong() -> None:
    for node, trouble in ((Node("bad-cb-amount"), "bad-cb-amount"), (Node(), "9 blocks behind")):
        found = await check_node(node, OWNER[:-1])
        address, other = found.problems
        assert "copy it from your wallet again" in address
        assert trouble in other
        assert not found.pays
