"""Peers that are switched off, in a real network: Linux keeps their datagrams while it asks."""

from __future__ import annotations

import asyncio
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from nonsuch.live import udp
from nonsuch.node import STRANGER, Send
from tests.helpers.needs import IPV6, lacks
from tests.live.datagrams import LINUX, heard_by, heard_from, node_of, obey, order, place, sender
from tests.live.nodes import HOST, Scripted, running

NETWORK = """
ip link set lo up && ip link add name eth0 type veth peer name cable &&
ip link set cable up && ip link set eth0 up && ip address add 10.9.0.1/24 dev eth0
"""

MACHINES = 100
"""Absent machines. All namespaces share one table of neighbours, usually of 1,024 entries."""

STRANGERS = 4


def open_files() -> int:
    return len([*Path("/proc/self/fd").iterdir()])


async def story(host: str, absent: int, rounds: int) -> None:
    """The first and the last peer run. They get every datagram, and every answer is heard."""
    core = Scripted(obey)
    gone = [(f"10.9.0.{2 + number % MACHINES}", 5000 + number) for number in range(absent)]
    with sender() as first, sender() as last:
        async with running(node_of(core, place(first), *gone, place(last), host=host)) as node:
            here, files = (HOST, node.addresses[0][1]), open_files()
            for count in range(1, rounds + 1):
                words = f"{count:4000}"
                order(node, *(Send(number, words) for number in range(1, absent + 3)))
                for number, peer in ((1, first), (absent + 2, last)):
                    text, source = await heard_by(peer)
                    assert (text, source[1]) == (words, here[1])
                    peer.sendto(b"thanks", source)
                    await heard_from(core, number, count)
                for _ in range(STRANGERS):
                    with sender() as stranger:
                        stranger.sendto(b"hello", source)
                await heard_from(core, STRANGER, count * STRANGERS)
            assert open_files() <= files + 1
            with pytest.raises(OSError, match="in use"), sender(*source):
                pass
    with sender(*source):
        pass  # No socket is left on the port.


@LINUX
@pytest.mark.slow
@pytest.mark.parametrize(
    ("host", "absent", "rounds"),
    [
        ("10.9.0.1", 30, 60),
        ("0.0.0.0", udp.PEERS_MAX - 2, 10),
        pytest.param("::", 300, 10, marks=IPV6),
    ],
)
def test_absent_peers_cost_the_running_ones_no_datagram(host, absent, rounds):
    private = ["unshare", "--map-root-user", "--net", "sh", "-c"]
    if shutil.which("unshare") is None or subprocess.run([*private, NETWORK]).returncode:
        lacks("namespaces", "no network of its own can be made here")
    script = f'{NETWORK.strip()} && ulimit -n 1024 && exec "$0" -m {__name__} "$@"'
    command = [*private, script, sys.executable, host, str(absent), str(rounds)]
    done = subprocess.run(command, capture_output=True, text=True, cwd=Path(__file__).parents[2])
    assert (done.returncode, done.stderr) == (0, "")


if __name__ == "__main__":
    asyncio.run(story(sys.argv[1], *map(int, sys.argv[2:])))
