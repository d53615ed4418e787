"""Real nodes that are killed at any moment, and what must be left of their work.

Each public function is a part of the laboratory.
"""

from __future__ import annotations

import random
import signal
import sys
import time
from collections import Counter
from collections.abc import Callable, Sequence
from importlib.util import find_spec

from nonsuch.extras.bitcoin.bitcoind.block_store import POOL_JOURNAL, BlockStore
from nonsuch.extras.bitcoin.block import HEADER_BYTES, hash_text
from nonsuch.extras.bitcoin.pool.records import BlockKept, decode_record, encode_record
from nonsuch.live.journal import Journal
from nonsuch.search.cpu.backends import FEATURES_VARIABLE, NO_FEATURES
from nonsuch.work.puzzle import sha256d
from tests.helpers.ports import free_ports
from tests.processes.conftest import Network, Process, exact, hashlib_rate
from tests.processes.ready import PROGRAM_VARIABLE
from tests.processes.test_coordinator import TARGET, Site
from tests.processes.test_gossip import Miners
from tests.processes.test_peer import Peers
from tests.processes.test_race import NAMES, RECEIVED, Race
from tests.processes.test_relay import SHARDS
from tests.torture import power
from tests.torture.report import Report

KILLS = 6
"""Kills in each round of a part."""

PAUSE_SECONDS = 0.5
"""The longest time before a kill. A third of them come within 5 ms, before all is on the disk."""

JOBS = 3
JOB_SECONDS = 5.0
"""The time that hashlib needs for a job. On a busy machine too, the kills must end before it."""

SLOW = {FEATURES_VARIABLE: NO_FEATURES}
"""What lets a miner search with hashlib, so that a job lasts longer than the kills."""

FULL_DISK = ("sh", "-c", 'ulimit -f 1; PYTHONDONTWRITEBYTECODE=1 exec "$@"', "sh")
"""What starts a command for which a disk is full once a file has half a kilobyte.

Python must not keep compiled modules there: it would cut them, and no later command could start.
"""


class Machines(Network):
    """Processes, each on a machine of its own that can lose power."""

    def start(self, *arguments: str, before: Sequence[str] = (), **variables: str) -> Process:
        """Any command; `before` it stands what starts it."""
        variables[PROGRAM_VARIABLE] = power.__file__
        return super().start(*arguments, before=before, **variables)


def pool(network: Network, rng: random.Random, report: Report) -> None:
    """A pool and its miners: each job has the answer of a plain search."""
    starts: dict[str, Callable[[], Process]] = {
        "pool": lambda: network.pool(*SHARDS),
        "one": lambda: network.miner("one", **SLOW),
        "two": lambda: network.miner("two", **SLOW),
    }
    _search(network, starts, rng, report)


def relays(network: Network, rng: random.Random, report: Report) -> None:
    """A pool and two relays in a row, which have the miners: each job has the right answer."""
    upper, lower = (f"127.0.0.1:{port}" for port in free_ports(2))

    def relay(place: str, above: str) -> Process:
        port = place.rpartition(":")[2]
        process = network.start("pool", "--port", port, "--upstream", above, "--json", *SHARDS)
        process.wait_for("listening")
        return process

    def miner(place: str) -> Process:
        return network.start("miner", place, "--threads", "1", "--json", **SLOW)

    starts: dict[str, Callable[[], Process]] = {
        "pool": lambda: network.pool(*SHARDS),
        "upper": lambda: relay(upper, network.address),
        "lower": lambda: relay(lower, upper),
        "one": lambda: miner(upper),
        "two": lambda: miner(lower),
    }
    _search(network, starts, rng, report)


def _search(
    network: Network, starts: dict[str, Callable[[], Process]], rng: random.Random, report: Report
) -> None:
    """Kill these processes while they search, and check the answers of all jobs."""
    running = {name: start() for name, start in starts.items()}
    upto = int(hashlib_rate() * JOB_SECONDS)
    messages = [f"{rng.random()}" for _ in range(JOBS)]
    clients = {message: network.submit(message, upto) for message in messages}
    for _ in range(KILLS):
        name = _kill(running, rng, report)
        if name == "pool" and rng.random() < 0.5:
            _fill_disk(network, running[name], report)
        running[name] = starts[name]()
    network.fast_miner()
    for message, client in clients.items():
        if client.wait():
            report.fault("lost", f"the job {message!r}: {client.errors[-300:]}")
        elif f'"nonce":{exact(message, upto).nonce},' not in client.output:
            report.fault("wrong", f"the job {message!r}: {client.output[-300:]}")


def _fill_disk(network: Network, killed: Process, report: Report) -> None:
    """Start this node again with a full disk: it must end, say why, and lose nothing.

    It must have something to write, or it goes on.
    """
    full = network.start(*killed.arguments, before=FULL_DISK)
    report.count["full disks"] += 1
    if full.wait() != 2 or "cannot write the journal" not in full.errors:
        report.fault("wrong", f"{killed.arguments[0]} with a full disk: {full.errors[-300:]}")


def _kill(running: dict[str, Process], rng: random.Random, report: Report) -> str:
    """Kill one of these processes at any moment, and return its name.

    If it has a store, this may be a loss of power.
    """
    time.sleep(PAUSE_SECONDS * rng.random() ** 4)
    name = rng.choice([*running])
    running[name].kill()
    report.count["kills"] += 1
    store = power.store_of(running[name].arguments)
    # Only on Linux do the nodes run through `power.py`, which notes what they have synced.
    if store and rng.random() < 0.5 and sys.platform == "linux":
        # The number of files varies, and must not change the later disturbances of a seed.
        power.StoreDisk(store).lose_power(random.Random(rng.random()))
        report.count["power cuts"] += 1
    return name


def peers(network: Network, rng: random.Random, report: Report) -> None:
    """Three peers: each accepted transaction is in the chain of all, once."""
    three = Peers(network)
    running = {f"{number}": each for number, each in enumerate(three.running)}
    accepted: list[str] = []

    def say() -> None:
        accepted.append(f"transaction {len(accepted)}")
        said = three.ask(rng.randrange(3), "tx", "abcd1234", accepted[-1])
        if said.output != "Accepted\n":
            report.fault("wrong", f"a transaction was refused: {said.errors[-300:]}")

    for _ in range(KILLS):
        for _ in range(rng.randrange(6)):
            say()
        name = _kill(running, rng, report)
        three.running[int(name)] = running[name] = three.start(int(name))
    while len(accepted) % 5 or not accepted:
        say()
    three.agree(len(accepted))
    for number in range(3):
        _compare(accepted, three.contents(number), f"peer {number}", report)


def race(network: Network, rng: random.Random, report: Report) -> None:
    """Three nodes with one ledger: each transaction has one winner."""
    three = Race(network, "--difficulty", "1")
    received: list[str] = []
    for number in range(KILLS):
        text = f"transaction {number}"
        answers = [three.send(name, text) for name in rng.sample(NAMES, rng.randint(1, 3))]
        received += [text] if RECEIVED in answers else []
        name = _kill(three.nodes, rng, report)
        three.restart(name)
    three.wait_for_entries(len(received))
    _compare(received, [each["transaction_data"] for each in three.entries()], "the ledger", report)


def _compare(wanted: list[str], found: list[str], where: str, report: Report) -> None:
    """Report what is missing, and what is there twice or was never sent."""
    if missing := Counter(wanted) - Counter(found):
        report.fault("lost", f"{where} lacks {', '.join(missing)}")
    if more := Counter(found) - Counter(wanted):
        report.fault("wrong", f"{where} also has {', '.join(more)}")


def gossip(network: Network, rng: random.Random, report: Report) -> None:
    """Three miners: each line is in the chain once, unless its miner was killed with it.

    A fourth miner is never killed, so its log tells of all blocks. A line that all miners have in
    their chain must stay there.
    """
    miners = Miners(network, 4)
    observer = miners.running.pop()
    running = {f"{number}": each for number, each in enumerate(miners.running)}
    kept, doubtful = ["genesis"], set[str]()
    said: dict[str, list[str]] = {name: [] for name in running}

    def say() -> None:
        for name, process in running.items():
            said[name].append(f"line {len(kept)} of {name}")
            process.say(said[name][-1])
            kept.append(said[name][-1])

    def agree() -> list[str]:
        miners.running = [observer]
        return miners.agree({*kept} - doubtful, *running.values())

    for _ in range(KILLS):
        say()
        if rng.random() < 0.5:
            found = agree()
            doubtful.difference_update(found)
            for lines in said.values():
                lines.clear()
            say()
        name = _kill(running, rng, report)
        doubtful.update(said[name])
        said[name].clear()
        running[name] = miners.start(int(name))
    say()
    found = agree()
    wanted = [line for line in kept if line in found or line not in doubtful]
    _compare(wanted, found, "the chain", report)


def coordinator(network: Network, rng: random.Random, report: Report) -> None:
    """A coordinator and its agents: each block that it has accepted is in its chain, once."""
    site = Site(network, "--target", str(TARGET))
    starts = {"coordinator": site.start, "one": site.agent, "two": site.agent}
    running = {"coordinator": site.process, "one": site.agent(), "two": site.agent()}
    accepted: list[str] = []
    for _ in range(KILLS):
        running["coordinator"].wait_for("block accepted")
        name = _kill(running, rng, report)
        if name == "coordinator" and rng.random() < 0.5:
            _fill_disk(network, running[name], report)
        if name == "coordinator":
            accepted += [each["block"] for each in running[name].has_seen("block accepted")]
        running[name] = starts[name]()
    running["coordinator"].wait_for("block accepted")
    running["coordinator"].signal(signal.SIGINT)
    running["coordinator"].wait()
    accepted += [each["block"] for each in running["coordinator"].has_seen("block accepted")]
    chain = [each.id.hex() for each in site.chain()]  # It checks each block by the rules.
    # A block may be on disk a moment before the coordinator reports it.
    _compare(
        [*accepted, *(each for each in chain if each not in accepted)], chain, "the chain", report
    )


def bitcoin(network: Network, rng: random.Random, report: Report) -> None:
    """A Bitcoin pool with its own node: it knows all blocks of its chain."""
    data = network.folder / "bitcoin"
    command = ("bitcoin", "--headless", "--json", "--data", str(data), "--block-seconds", "0.2")

    def start() -> Process:
        process = network.start(*command, "--port", str(network.port))
        process.wait_for("block won")
        return process

    running = {"pool": start()}
    for _ in range(KILLS):
        _kill(running, rng, report)
        running["pool"] = start()
    running["pool"].signal(signal.SIGINT)
    running["pool"].wait()
    journal = Journal(data / POOL_JOURNAL, encode_record, decode_record)
    won = [each.hash for each in journal.read() if isinstance(each, BlockKept)]
    journal.close()
    blocks: list[bytes] = []
    kept = BlockStore(data)
    kept.read(blocks.append)
    kept.close()
    chain = [hash_text(sha256d(block[:HEADER_BYTES])) for block in blocks]
    _compare(chain, won, "the pool's journal", report)


PARTS: dict[str, Callable[[Network, random.Random, Report], None]] = {
    "pool": pool,
    "peers": peers,
    "race": race,
    "relays": relays,
    "gossip": gossip,
    "coordinator": coordinator,
}
if find_spec("pbk") is not None:  # Some systems have no package with the Bitcoin node.
    PARTS["bitcoin"] = bitcoin
