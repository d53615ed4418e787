"""The command lines of a network's processes, and the ports at which they find each other."""

from __future__ import annotations

import json
import random
import socket
from collections.abc import AsyncIterator
from pathlib import Path

import click
import msgspec
import pytest

from nonsuch.cli.commands import app
from nonsuch.errors import LocalError
from nonsuch.fleets.localhost import LocalHost
from nonsuch.fleets.processes import NodeProcess, Order
from nonsuch.web.fleet import Unsupported
from tests.helpers.parts import processes_of
from tests.helpers.ports import free_port
from tests.live.disks import no_room, on_sync

NETWORKS: list[str] = ["pool", "gossip", "peer", "race", "coordinator", "bitcoin", "contest"]


def parse(arguments: tuple[str, ...]) -> dict[str, object]:
    """What the command line makes of arguments. Raises what it would complain of."""
    command, rest = app(), list(arguments)
    while isinstance(command, click.Group) and rest and rest[0] in command.commands:
        command = command.commands[rest.pop(0)]
    with command.make_context("nonsuch", rest) as context:
        parsed: dict[str, object] = context.params
        return parsed


async def processes(
    network: str, host: LocalHost, nodes: int = 3, spare: int = 0
) -> list[NodeProcess]:
    """The network as it begins, with `spare` more members, each as it is started."""
    fleet = processes_of(network)(nodes, host, recordings=host.folder)
    members = await fleet.first_members()
    members += [await fleet._prepare(fleet._member_source.next()) for _ in range(spare)]
    return [fleet._processes[member.name] for member in members]


HOSTS: list[LocalHost] = []


def local_host(
    folder: Path, port: int = 0, *, control: bool = False, **options: object
) -> LocalHost:
    """A host that is closed when the test is over."""
    port = port or free_port()
    host = LocalHost(folder, port, threads=1, control=control, rng=random.Random(1), **options)
    HOSTS.append(host)
    return host


@pytest.fixture(autouse=True)
async def _closing() -> AsyncIterator[None]:
    yield
    while HOSTS:
        await HOSTS.pop().close()


@pytest.mark.parametrize("control", [False, True])
@pytest.mark.parametrize("network", NETWORKS)
async def test_the_command_line_accepts_what_every_member_is_started_with(
    network: str, control: bool, tmp_path: Path
) -> None:
    host = local_host(tmp_path, control=control, datagrams=network == "gossip")
    made = await processes(network, host, spare=control)
    for process in made:
        assert parse(process.child.arguments)["json"] is True, process
        assert process.child.name == process.member.name
    plan = processes_of(network).plan_on(host)
    roles = [process.member.role for process in made]
    assert roles[: len(plan.first) + 1] == [*(each.role for each in plan.first), plan.role]
    assert len([each for each in made if each.member.role == plan.role]) == 3 + control


async def test_the_miners_of_a_pool_share_a_gpu_only_if_asked(tmp_path: Path) -> None:
    for device in (None, "2"):
        host = local_host(tmp_path, device=device)
        _pool, *miners = await processes("pool", host)
        options = [parse(miner.child.arguments) for miner in miners]
        assert [(each["threads"], each["device"]) for each in options] == [(1, device)] * 3


@pytest.mark.parametrize("network", NETWORKS)
async def test_whatever_a_node_keeps_is_in_the_network_s_folder(
    network: str, tmp_path: Path
) -> None:
    for process in await processes(network, local_host(tmp_path)):
        parsed = parse(process.child.arguments)
        for kind in ("journal", "store", "ledger", "config", "data", "cookie"):
            kept = parsed.get(kind)
            for each in kept if isinstance(kept, list) else [kept]:
                assert each is None or str(each).startswith(str(tmp_path)), (process, kind)


async def test_miners_of_a_controlled_pool_find_it_behind_links_of_their_own(
    tmp_path: Path,
) -> None:
    host = local_host(tmp_path, control=True)
    pool, *miners = await processes("pool", host)
    ways = {str(parse(miner.child.arguments)["pool"]) for miner in miners}
    assert len(ways) == 3
    assert pool.member.address not in ways
    assert {host.name_of(way) for way in ways} == {"pool"}
    host.links().isolate({"miner-1"})


async def test_without_control_nodes_are_neighbours_and_nothing_can_be_cut(
    tmp_path: Path,
) -> None:
    host = local_host(tmp_path)
    pool, *miners = await processes("pool", host)
    assert {parse(miner.child.arguments)["pool"] for miner in miners} == {pool.member.address}
    with pytest.raises(Unsupported, match="start it with --control"):
        host.links()


async def test_a_liar_is_told_all_that_the_honest_one_knows(tmp_path: Path) -> None:
    for network in ("pool", "gossip", "bitcoin"):
        folder = tmp_path / network
        folder.mkdir()
        *_, process = await processes(network, local_host(folder))
        assert process.lying is not None
        order = msgspec.json.decode(process.lying.arguments[0], type=Order)
        assert order.name == process.member.name
        assert all(f":{port}" in " ".join(process.child.arguments) for port in order.ports)
        assert process.member.address == (f"127.0.0.1:{order.port}" if order.port else "")


async def test_a_taken_port_is_passed_over(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        number = taken.getsockname()[1]
        host = local_host(tmp_path, number)
        assert host.port("pool") > number
        assert number in host.moved


async def test_what_a_node_says_of_a_relay_is_said_with_a_name(tmp_path: Path) -> None:
    host = local_host(tmp_path, control=True)
    _, miner, *_ = await processes("pool", host)
    way = str(parse(miner.child.arguments)["pool"])
    assert host.with_names(f"cannot reach {way}: it is closed") == "cannot reach pool: it is closed"
    assert host.with_names(way) == "pool"
    assert host.with_names("cannot reach 127.0.0.1:9") == "cannot reach 127.0.0.1:9"


async def test_two_networks_that_begin_together_have_no_port_in_common(tmp_path: Path) -> None:
    first = free_port()
    testbeds = [local_host(tmp_path, first), local_host(tmp_path, first)]
    ports = [host.port(name) for name in ("pool", "keeper") for host in testbeds]
    assert len(set(ports)) == 4
    for host in testbeds:
        await host.close()
    assert local_host(tmp_path, first).port("pool") == min(ports) == first


@pytest.mark.parametrize("first", [True, False])
async def test_networks_of_both_protocols_have_no_port_in_common(
    tmp_path: Path, *, first: bool
) -> None:
    port = free_port()
    hosts = [local_host(tmp_path, port, datagrams=each) for each in (first, not first)]
    assert [host.port("node") for host in hosts] == [port, port + 1]
    for host in hosts:
        await host.close()


@pytest.mark.posix
async def test_a_gossip_miner_can_listen_on_its_port(tmp_path: Path) -> None:
    hosts = [local_host(tmp_path, datagrams=True) for _ in range(2)]
    ports = [host.port("miner") for host in hosts]
    assert len(set(ports)) == 2
    for port in ports:
        with (
            socket.create_server(("127.0.0.1", port)),
            socket.socket(type=socket.SOCK_DGRAM) as own,
        ):
            own.bind(("127.0.0.1", port))
    for host in hosts:
        await host.close()


async def test_a_target_that_cannot_be_written_is_not_called_damaged(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    on_sync(monkeypatch, no_room)
    with pytest.raises(LocalError, match=r"^cannot use .*network\.json: No space left"):
        local_host(tmp_path).target("gossip", 3)


async def test_a_folder_s_chains_keep_their_target(tmp_path: Path) -> None:
    def host() -> LocalHost:
        return LocalHost(tmp_path, 5000, threads=1, control=False, rng=random.Random(1))

    first = host().target("gossip", 1_000_000)
    assert first.work == pytest.approx(1_000_000, rel=0.01)
    assert host().target("gossip", 5) == first
    with pytest.raises(LocalError, match="holds a gossip network"):
        host().target("peer", 5)
    file = tmp_path / "network.json"
    kept = file.read_text("utf-8")
    digit = kept[20 + kept.index("target")]
    file.write_text(kept.replace(digit, str((int(digit) + 1) % 10)), "utf-8")
    for damaged in (file.read_text("utf-8"), "{}", '{"a":' * 100_000):
        file.write_text(damaged, "utf-8")
        with pytest.raises(LocalError, match=r"damaged: .*restore a copy"):
            host().target("gossip", 5)
    earlier = {"network": "gossip", "target": str(first.value)}
    file.write_text(json.dumps(earlier), "utf-8")
    assert host().target("gossip", 5) == first
