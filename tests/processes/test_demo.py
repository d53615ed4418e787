"""`nonsuch up --demo`, the README's first command. `test_readme.py` compares its lines."""

from __future__ import annotations

import contextlib
import signal

import pytest

from nonsuch import solve
from nonsuch.networks.peer.fleets import demo as coin_demo
from nonsuch.networks.pool.fleets.demo import MESSAGE, NONCES_IF_SLOW, Demo
from tests.cli.conftest import run_here
from tests.helpers import controls
from tests.processes.test_up import HAPPENS_SECONDS, Command

pytestmark = pytest.mark.timeout(300)


@pytest.fixture
def demo(tmp_path):
    with contextlib.closing(Command(tmp_path, "up", "--demo", "--json")) as command:
        yield command


def ended(demo: Command, children: list[int], folder) -> int:
    """The exit code of a command that has left nothing behind."""
    code = demo.process.wait(HAPPENS_SECONDS)
    demo.close()
    assert not controls.living(children)
    assert list(folder.iterdir()) == []
    assert not any("Traceback" in line for line in demo.lines)
    return code


def test_others_search_the_shards_of_the_killed_miner(demo, tmp_path) -> None:
    demo.wait_for("job accepted")
    children = demo.children
    demo.wait_for("miner joined")
    assert ended(demo, children + demo.children, tmp_path) == 0

    def starts(fact, *nodes):
        seen = (each for each in demo.observations if each.fact == fact and each.node in nodes)
        return {each.values["start"] for each in seen}

    assert starts("lease lost", "pool") & starts("worked", "miner-2", "miner-3")
    assert starts("worked", "miner-3")
    last = {each.fact: each.values for each in demo.observations}
    assert last["miner left"]["miner"] == "miner-1"
    assert last["answered"]["hashes"] == last["job accepted"]["last"] + 1
    assert last["answered"]["nonce"] == solve(MESSAGE, upto=NONCES_IF_SLOW - 1).nonce


def test_it_goes_on_if_the_connection_of_the_killed_miner_stays_open(monkeypatch) -> None:
    """Wine 8 sometimes leaves it open. To the pool, that is the same as a frozen miner."""
    monkeypatch.setattr(Demo, "kill", Demo.freeze)
    done = run_here("up", "--demo")
    assert done.code == 0, done.errors
    assert f"nonce    {solve(MESSAGE, upto=NONCES_IF_SLOW - 1).nonce}" in done.output


def test_ctrl_c_also_ends_the_frozen_miner(demo, tmp_path) -> None:
    demo.wait_for("process killed")
    children = demo.children
    controls.send(demo.process, signal.SIGINT)
    assert ended(demo, children, tmp_path) == 130


def test_it_does_not_wait_for_a_pool_that_has_died(demo, tmp_path) -> None:
    demo.wait_for("miner joined")
    children = demo.children
    controls.kill(next(each for each in children if "pool" in controls.arguments_of(each)))
    assert ended(demo, children, tmp_path) == 2
    assert any("pool exited unexpectedly" in line for line in demo.lines)


@pytest.mark.parametrize(
    ("option", "why"),
    [
        ("--nodes=5", "the same processes"),
        ("--sim", "the same processes"),
        ("--control", "no dashboard"),
        ("--network=race", "no demonstration"),
    ],
)
def test_options_without_effect_are_refused(option: str, why: str) -> None:
    done = run_here("up", "--demo", option)
    assert (done.code, why in done.errors) == (2, True)


def test_the_story_of_the_double_spend_fails_if_its_end_is_wrong(monkeypatch) -> None:
    account_at = coin_demo.Demo._account_at

    async def with_carol_paid(fleet, peer, wallet):
        return await account_at(
            fleet, peer, "Bob" if (peer, wallet) == ("peer-3", "Carol") else wallet
        )

    monkeypatch.setattr(coin_demo.Demo, "_account_at", with_carol_paid)
    done = run_here("up", "--network", "peer", "--coins", "--demo")
    assert (done.code, "peer-3 shows wrong balances" in done.errors) == (2, True)
    assert done.output.splitlines()[-1].startswith("heal")


def test_the_story_of_the_double_spend_does_not_wait_for_ever(monkeypatch) -> None:
    monkeypatch.setattr(coin_demo.Demo, "step_seconds_max", 0)
    done = run_here("up", "--network", "peer", "--demo")
    assert (done.code, "has not reported the expected" in done.errors) == (2, True)
