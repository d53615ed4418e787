"""`nonsuch check gossip` names each mistake of a miner, and nothing else."""

import re
import sys
from pathlib import Path

import pytest

from nonsuch import LocalError, Target
from nonsuch.extras.homework.gossip.prepared_blocks import GENESIS, HARDEST, branch, just_above
from nonsuch.extras.homework.gossip.role import GossipMiner
from tests.cli.conftest import run_here
from tests.extras.homework.checks import CROWD, all_checked, assert_named, checked, homework, python

ROOT = Path(__file__).parents[3]
EASY = Target(2**250)
WORK = "Your hashes meet the target only if "

HABITS = {
    "slow,unusual,learns-late": None,
    "pickle": ("wrong", "format", "It looks like a pickle"),
    "str": ("wrong", "format", "use json.dumps"),
    "ends": ("wrong", "genesis", "no block number 2. Your program has exited with code 0."),
    "little": ("wrong", "work", f"{WORK}the hash is read little-endian"),
    "twice": ("wrong", "work", f"{WORK}SHA-256 is applied twice"),
    "nonce-alone": ("wrong", "work", f"{WORK}only p_o_w is hashed"),
    "hex-data": ("wrong", "work", f"{WORK}the field data is read as hex digits"),
    "hex-parent": ("wrong", "work", f"{WORK}the parent's hash is hashed as hex digits"),
    "lazy": ("wrong", "work", "no usual mistake explains them"),
    "sloppy": ("wrong", "work", "hashes are above the target"),
    "bare-link": ("wrong", "links", "only if p_o_w is left out"),
    "flat": ("wrong", "links", "All your blocks have the same parent."),
    "deaf": ("wrong", "follows", "does not build on the last block"),
    "first": ("wrong", "longest", "stays on the branch that came first"),
    "goes-deaf,busy": [
        ("wrong", "follows", "Read the datagrams at least once a second"),
        ("wrong", "longest", "stays on its own branch"),
    ],
}

FURTHER = {
    "one-peer": ("wrong", "sends", "only one of the two"),
    "previous-hash": ("wrong", "format", "The task names it previous."),
    "parent": ("wrong", "genesis", "Your first block has a parent."),
    "ten": ("wrong", "genesis", "no block number 12. Your program has exited with code 0."),
    "free-genesis": ("wrong", "work", "Your genesis block has no proof of work."),
    "last": ("wrong", "shorter", "for a shorter one that came later"),
    "stops": ("wrong", "shorter", "A block on a shorter branch stops your mining"),
    "ties": ("wrong", "shorter", "only as long as its chain"),
    "one-more": ("wrong", "no-work", "just above the target"),
    "trusts-root": ("wrong", "no-work", "a genesis block whose hash is above"),
    "roots": ("wrong", "no-parent", "a block whose parent it has never received"),
    "any-root": ("wrong", "no-parent", "treats the first block as a genesis block"),
    "trusts": ("wrong", "no-work", "a block whose hash is above the target"),
    "orphans": ("wrong", "no-parent", "a block whose parent it has never received"),
    "buffer": ("wrong", "sizes", "is your buffer smaller?"),
    "prints": ("wrong", "binary", "not UTF-8. The task allows any bytes. Your miner sends no"),
    "less": ("wrong", "equal", "Compare with <="),
    "fragile": ("advice", "garbage", "One malformed datagram crashes your listener."),
    "forgets": ("advice", "late-parent", "drops orphan blocks, which arrive before their parent"),
}
"""Mistakes after which all steps run. One miner makes several, which saves a hundred starts."""

TOGETHER = (
    "one-peer,free-genesis,ties,trusts,roots",
    "previous-hash,ten,stops,trusts-root,any-root,buffer,prints,less,fragile",
    "parent,last,one-more,orphans,forgets",
)


def miner(habits, target="{target}"):
    return python("gossip.py", habits, str(target))


@CROWD
@pytest.mark.timeout(300)
async def test_each_mistake_is_named_and_nothing_else():
    expected = {each: [FURTHER[one] for one in each.split(",")] for each in TOGETHER} | HABITS
    commands = {each: miner(each) for each in expected}
    steps = tuple(step.name for step in GossipMiner.steps() if step.histories is None)
    reports = await all_checked("gossip", commands, 5, target=EASY, patience=0.2, only=steps)
    assert_named(reports, expected)
    assert reports["slow,unusual,learns-late"].points == 21


@CROWD
async def test_a_miner_that_outruns_our_blocks_is_not_called_wrong():
    commands = {each: miner(each, EASY.value) for each in ("floods", "floods,deaf")}
    reports = await all_checked("gossip", commands, target=EASY, only=("longest",))
    overtaken = ("cannot tell", "follows", "Give your miner a harder target")
    assert_named(reports, {"floods": None, "floods,deaf": overtaken})


@CROWD
async def test_a_miner_with_a_fixed_target_has_only_the_rules_of_com_402():
    expected = {
        "free-genesis,busy,ties": ("advice", "work", "Your genesis block has no proof of work."),
        "lags": ("wrong", "longest", "longer by one block"),
    }
    commands = {each: miner(each, EASY.value) for each in expected}
    reports = await all_checked("gossip", commands, target=EASY, patience=0.2, only=("shorter",))
    assert_named(reports, expected)


async def test_a_miner_waits_for_a_genesis_block():
    report = await checked("gossip", miner("eager,floods"), target=EASY, only=("genesis",))
    assert_named({0: report}, {0: ("wrong", "genesis", "mines at once without the word genesis")})


async def test_an_endless_search_is_wrong_and_not_slow():
    command = miner("floods,never")
    report = await checked("gossip", command, target=Target(2**240), patience=0.03)
    assert_named({0: report}, {0: ("wrong", "sends", "in vain, even with the target 2**250")})


async def test_the_solution_of_the_homework_gets_all_points():
    command = python("../solutions/gossip.py", "{target}")
    steps = ("no-work", "no-parent", "sizes", "binary", "equal", "histories")
    report = await checked("gossip", command, target=Target(2**243), only=steps)
    assert_named({0: report}, {0: None})
    assert report.points == 26


async def test_an_easier_target_of_the_miner_is_guessed():
    report = await checked("gossip", miner("floods", 2**244), target=Target(2**236), only=("work",))
    assert_named({0: report}, {0: ("cannot tell", "work", "Name your target with --target.")})


@pytest.mark.parametrize(("bits", "words"), [(234, "at least"), (251, "at most")])
async def test_a_target_beyond_the_prepared_blocks_is_refused(bits, words):
    with pytest.raises(LocalError, match=words):
        await checked("gossip", miner(""), target=Target(2**bits))


def test_the_prepared_blocks_have_their_work():
    first, *rest = branch("equal")
    blocks = [GENESIS, *branch("main"), *branch("side"), *branch("large"), *branch("binary"), *rest]
    assert len(blocks) == 130
    assert max(each.rank for each in blocks) <= 2**235 < first.rank <= 2**241
    assert max((GENESIS, *branch("main")), key=lambda each: each.rank) is branch("main")[0]
    assert [each.rank <= 2**235 for each in branch("rival")] == [True] * 32
    assert [HARDEST.admits(each.rank) for each in branch("hard")] == [True] * 2
    assert all(1 < just_above(Target(2**n)).rank / 2**n < 1.01 for n in range(235, 251))


async def test_the_example_which_runs_our_own_miner_follows_the_checker():
    example = str(ROOT / "examples/com402/miner/miner.py")
    command = (
        sys.executable,
        example,
        "-t",
        "1",
        "--block-seconds",
        "0.02",
        "--target",
        "{target}",
    )
    report = await checked("gossip", command, target=Target(2**235), only=("follows",))
    assert_named({0: report}, {0: None})


async def test_the_homework_has_the_steps_of_the_role_and_its_starter_passes_the_first(tmp_path):
    page = homework("homework-gossip.md", "gossip")
    bits, words = re.search(r'check gossip --target "2\*\*(\d+)" -- python3 (.+)', page).groups()
    assert run_here("files", "gossip_miner.py", "--to", str(tmp_path)).code == 0
    command = (sys.executable, *words.replace('"', "").split())
    report = await checked("gossip", command, folder=tmp_path, target=Target(2 ** int(bits)))
    assert_named({0: report}, {0: ("wrong", "format", "a JSON object with the strings")})
    assert report.points == 1
