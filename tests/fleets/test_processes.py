"""A fleet of processes whose nodes are servers of this test."""

from __future__ import annotations

import asyncio
import json
import random
import sys
from pathlib import Path

import pytest

from nonsuch.errors import LocalError
from nonsuch.fleets import processes
from nonsuch.fleets.localhost import LocalHost
from nonsuch.live.child_processes import Child, Children
from nonsuch.networks.race.messages import ACCEPTED
from tests.helpers.parts import processes_of
from tests.helpers.ports import free_port


class Served:
    """Its nodes begin without a process, and listen when `listen` says so."""

    came: asyncio.Queue[str]

    async def _do_begin(self, name: str, *, lies: bool) -> None:
        pass

    async def listen(self, name: str) -> asyncio.Server:
        """Take what comes to this node's port, and say that it listens."""

        async def take(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            await reader.read()
            self.came.put_nowait(name)
            writer.write(ACCEPTED.encode())
            writer.close()

        server = await asyncio.start_server(take, "127.0.0.1", self.host.port(name))
        self._on_output_line(name, json.dumps({"event": "listening", "timestamp": "2026-01-01"}))
        return server


def served(network):
    return type("Served", (Served, processes_of(network)), {})


async def test_a_transaction_that_reaches_no_node_is_refused_with_the_reason(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(processes, "LISTENING_SECONDS", 0.0)
    host = LocalHost(tmp_path, free_port(), threads=1, control=False, rng=random.Random(1))
    fleet = served("race")(1, host, recordings=tmp_path, traffic=False)
    await fleet.start()
    with pytest.raises(LocalError, match=r"no node accepted the transaction: .*connection refused"):
        await fleet.transact("a text")
    await fleet.close()


async def test_no_payment_is_raced_for_before_all_nodes_listen(tmp_path: Path) -> None:
    host = LocalHost(tmp_path, free_port(), threads=1, control=False, rng=random.Random(1))
    fleet = served("race")(2, host, recordings=tmp_path)
    fleet.came = asyncio.Queue()
    fleet._update_about(traffic_seconds=0.01)
    await fleet.start()
    running = asyncio.ensure_future(fleet.run())
    async with await fleet.listen("Node1"):
        await asyncio.sleep(0.1)
        assert fleet.came.empty()
        async with await fleet.listen("Node2"):
            assert {await fleet.came.get(), await fleet.came.get()} == {"Node1", "Node2"}
            running.cancel()
    await fleet.close()


async def test_a_transaction_waits_for_nodes_that_have_just_started(tmp_path: Path) -> None:
    host = LocalHost(tmp_path, free_port(), threads=1, control=False, rng=random.Random(1))
    fleet = served("race")(2, host, recordings=tmp_path, traffic=False)
    fleet.came = asyncio.Queue()
    await fleet.start()
    given = asyncio.ensure_future(fleet.transact("a text"))
    async with await fleet.listen("Node1"), await fleet.listen("Node2"):
        assert await given == "Node1, Node2 accepted the transaction."
    await fleet.close()


@pytest.mark.parametrize(
    ("network", "early"), [("pool", ["pool"]), ("peer", ["peer-1"]), ("gossip", []), ("race", [])]
)
async def test_other_work_is_done_while_the_first_node_starts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, network: str, early: list[str]
) -> None:
    monkeypatch.setattr(processes, "LISTENING_SECONDS", 0.0)
    host = LocalHost(tmp_path, free_port(), threads=1, control=False, rng=random.Random(1))
    fleet = served(network)(2, host, recordings=tmp_path, traffic=False)
    begun = []

    async def meanwhile() -> None:
        begun.append([member.name for member in fleet.members])

    await fleet.start(meanwhile)
    assert begun == [early]
    assert len(fleet.members) == len(fleet.plan.first) + 2
    await fleet.close()


async def test_a_fleet_does_not_wait_for_members_that_never_listen(tmp_path: Path) -> None:
    host = LocalHost(tmp_path, free_port(), threads=1, control=False, rng=random.Random(1))
    fleet = served("pool")(1, host, recordings=tmp_path, traffic=False)
    await fleet.first_members()
    with pytest.raises(StopIteration):  # It has ended without a pause.
        fleet.wait_for(["miner-1"]).send(None)
    await fleet.close()


async def test_the_nodes_of_a_race_get_their_ports_before_the_keeper(tmp_path: Path) -> None:
    host = LocalHost(tmp_path, free_port(), threads=1, control=True, rng=random.Random(1))
    fleet = served("race")(3, host, recordings=tmp_path, traffic=False)
    names = [member.name for member in await fleet.first_members()]
    remark = fleet.remarks[-1]
    await fleet.close()
    assert sorted(names, key=host.port) == ["Node1", "Node2", "Node3", "keeper"]
    assert "the claim that reaches the ledger server first wins" in remark


COUNTS_AT_ITS_END = """
import json, signal, time
def say(event): print(json.dumps({"event": event, "timestamp": "2026-01-01"}))
signal.signal(signal.SIGTERM, lambda *_: (say("hashes counted"), say("stopped"), exit()))
say("hashes counted")
time.sleep(100)
"""


@pytest.mark.posix
async def test_the_last_hash_rate_of_a_replaced_process_is_not_shown(tmp_path, monkeypatch):
    start, facts = Children.start, asyncio.Queue()
    program = sys.executable, "-c", COUNTS_AT_ITS_END
    monkeypatch.setattr(
        Children, "start", lambda to, child: start(to, Child(child.name, (), program))
    )
    host = LocalHost(tmp_path, free_port(), threads=1, control=True, rng=random.Random(1))
    fleet = processes_of("gossip")(1, host, recordings=tmp_path, traffic=False)
    monkeypatch.setattr(fleet, "observe", lambda seen: seen.node and facts.put_nowait(seen.fact))
    try:
        await fleet.start()
        assert await facts.get() == "hashes counted"
        await fleet.restart("node-1")
        assert [await facts.get(), await facts.get()] == ["stopped", "hashes counted"]
    finally:
        await fleet.close()
