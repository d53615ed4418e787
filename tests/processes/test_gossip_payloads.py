"""A gossip miner that restarts from its store mines each line of its payloads exactly once."""

from __future__ import annotations

import hashlib
import shutil
import signal
from collections.abc import Iterable
from pathlib import Path

import pytest

from nonsuch.networks.gossip.cli.gossip import PAYLOADS_AHEAD
from tests.cli.conftest import run_here
from tests.helpers.ports import free_ports
from tests.processes.conftest import Network, Process
from tests.processes.test_gossip import chain_of

EARLIER_STORE = Path(__file__).parents[1] / "data" / "journals" / "gossip.blocks"
"""A genesis and the lines a1, a2 and a2, from commit ff364c78, whose stores name no finder."""


class Pair:
    """Anna has a store. Ben is her only peer, and has a genesis of his own."""

    def __init__(self, network: Network) -> None:
        self._network = network
        self._ports = [str(port) for port in free_ports(2)]
        self.store = network.folder / "anna.blocks"

    def anna(self, lines: Iterable[str] | None, *options: str) -> Process:
        """She reads these lines from a file; with None, what is typed."""
        return self._start(self._ports, lines, "--store", str(self.store), *options)

    def ben(self, lines: Iterable[str]) -> Process:
        return self._start(self._ports[::-1], lines)

    def _start(self, ports: list[str], lines: Iterable[str] | None, *options: str) -> Process:
        file = self._network.folder / f"{ports[0]}.txt"
        file.write_bytes("\n".join(lines or ()).encode(errors="surrogateescape"))
        payload = "--payload", "-" if lines is None else str(file)
        common = "genesis", "--target", "2**248", "--threads", "1", "--json"
        miner = self._network.start("gossip", *ports, *common, *payload, *options)
        miner.wait_for("listening")
        return miner


@pytest.fixture
def pair(network: Network) -> Pair:
    return Pair(network)


def mined_until(miner: Process, last: str) -> list[str]:
    """Stop a miner when it has mined this line. Returns all that it has mined since its start."""
    miner.wait_for("block mined", data=last)
    miner.signal(signal.SIGINT)
    assert miner.wait() == 0
    return [fact["data"] for fact in miner.has_seen("block mined")]


@pytest.mark.parametrize("options", [(), ("--strategy", "selfish")], ids=["honest", "selfish"])
def test_a_restart_mines_only_the_new_lines_of_a_file_also_equal_ones(pair, options):
    lines = ["tea", "tea", "one"]
    assert mined_until(pair.anna(lines, *options), "one") == ["genesis", *lines]
    for more in (["tea", "two"], ["three"]):
        lines += more
        miner = pair.anna(lines, *options)
        assert mined_until(miner, more[-1]) == more
        [skipped] = miner.has_seen("payloads skipped")
        assert (skipped["first"], skipped["lines"]) == ("tea", len(lines) - len(more))


def test_a_new_file_is_mined_whole_and_a_finished_one_is_reported(pair):
    for lines in (["Monday", "tea", "one"], ["Tuesday", "tea", "two"]):
        assert mined_until(pair.anna(lines), lines[-1])[-3:] == lines
    pair.anna(["Monday", "tea", "one"]).wait_for("payloads skipped", first="Monday", lines=3)


def test_bytes_that_are_not_text_reach_a_peer_and_the_store_with_one_warning(pair):
    data = [b"\x00\xff\r\x1b[2J", b"\x80\x00", b"\x81\x00", b"last"]
    lines = [line.decode(errors="surrogateescape") for line in data]
    anna = pair.anna(lines)
    anna.wait_for("block mined", data="last")
    ben = pair.ben([])
    ben.wait_for("block accepted", data="last")
    blocks = {fact["height"]: fact for fact in ben.has_seen("block accepted")}
    for height, line in enumerate(data, 1):
        block = blocks[height]
        content = line + bytes.fromhex(block["parent"]) + block["nonce"].to_bytes(8, "big")
        assert hashlib.sha256(content).hexdigest() == block["block"]
    anna.signal(signal.SIGINT)
    assert anna.wait() == 0
    assert anna.errors.count("is not UTF-8 text") == 1
    assert run_here("journal", "verify", str(pair.store), "--target", "2**248").code == 0
    assert mined_until(pair.anna([*lines, "more"]), "more") == ["more"]


def test_a_typed_line_is_new_although_the_store_has_an_equal_one(pair):
    mined_until(pair.anna(["tea"]), "tea")
    miner = pair.anna(None)
    miner.say("tea")
    assert mined_until(miner, "tea") == ["tea"]


def test_a_miner_that_is_killed_amid_thousands_of_lines_continues_with_the_next(pair):
    lines = [f"line {number:04}" for number in range(2 * PAYLOADS_AHEAD + 200)]
    first = pair.anna(lines)
    first.wait_for("block mined", data=lines[PAYLOADS_AHEAD + 10])
    first.kill()
    first.wait()
    second = pair.anna([*lines, "last"])
    mined = mined_until(second, "last")
    assert mined == [*lines[second.first("restored")["height"] :], "last"]


@pytest.mark.parametrize("again", [["a1", "a2", "a2"], None], ids=["file", "no input"])
def test_lines_that_a_reorganisation_removes_after_a_restart_are_mined_once_more(pair, again):
    # Ben leads by one block, so Anna switches at his last one. If he had more, she would mine
    # while they arrive, and might overtake them.
    lines, others = ["a1", "a2", "a2"], ["b1", "b2", "b3", "b4"]
    first = pair.anna(lines)
    first.wait_for("block mined", height=3)
    first.signal(signal.SIGINT)
    first.wait()
    ben = pair.ben(others)
    ben.wait_for("block mined", data=others[-1])
    second = pair.anna(again)
    ben.wait_for("block accepted", height=len(others) + len(lines))
    second.signal(signal.SIGINT)
    second.wait()

    pair.anna([*lines, "last"])
    ben.wait_for("block accepted", data="last")
    assert [*chain_of(ben).values()] == ["genesis", *others, *lines, "last"]


def test_the_store_of_an_earlier_release_opens_and_names_own_blocks_from_then_on(pair):
    shutil.copy(EARLIER_STORE, pair.store)
    first = pair.anna(["a3"])
    assert mined_until(first, "a3") == ["a3"]
    assert first.first("restored")["height"] == 3
    assert mined_until(pair.anna(["a3", "a4"]), "a4") == ["a4"]


def test_a_new_file_keeps_its_first_line_and_a_moved_one_continues(network):
    def mined(name, lines):
        (file := network.folder / name).write_text("\n".join(lines))
        options = "--payload", str(file), "--store", str(network.folder / "store"), "--json"
        miner = network.start("gossip", port, "genesis", "--target", "2**248", *options)
        return mined_until(miner, lines[-1]), len(miner.has_seen("payloads repeated"))

    port = str(*free_ports(1))
    assert mined("monday.txt", ["tea"]) == (["genesis", "tea"], 0)
    assert mined("tuesday.txt", ["tea", "milk"]) == (["tea", "milk"], 1)
    (network.folder / "tuesday.txt").unlink()
    assert mined("moved.txt", ["tea", "milk", "rum"]) == (["rum"], 0)
