"""Gossip miners as people run them: three processes that die, freeze, and are lied to."""

from __future__ import annotations

import contextlib
import json
import signal
import socket
import subprocess
import sys
import time
from base64 import b64decode, b64encode
from hashlib import sha256
from pathlib import Path

import pytest

from tests.cli.conftest import run_here
from tests.helpers import controls
from tests.helpers.ports import free_ports
from tests.processes.conftest import EVENT_SECONDS, Network, Process

TARGET = 2**241
"""Some 32,000 hashes: a millisecond of the kernel, and a twentieth of a second of hashlib."""

EXAMPLE = Path(__file__).parents[2] / "examples" / "com402" / "miner" / "miner.py"
PATIENT = Path(__file__).parents[2] / "src" / "nonsuch" / "samples" / "patient.py"


TIE_SECONDS = 3.0
"""Two chains of equal work stay as they are while nobody has a line to mine."""

TIE_BREAKER = "a line that ends a tie "


class Miners:
    """Miners on ports of their own. They put each line that they are told into a block.

    They also have peers at the ports `others`.
    """

    def __init__(self, network: Network, count: int, *others: int) -> None:
        self.network = network
        self.ports = [*free_ports(count), *others]
        self.running = [self.start(number) for number in range(count)]
        self.ties = 0

    def start(self, number: int, *options: str) -> Process:
        """The miner of this number, with its store."""
        places = [f"127.0.0.1:{port}" for port in self.ports]
        others = ",".join(place for place in places if place != places[number])
        command = ["gossip", places[number], others, *(["genesis"] if not number else [])]
        command += ["--payload", "-", "--json", "--threads", "1", "--target", str(TARGET)]
        command += ["--store", str(self.network.folder / f"{number}.blocks"), *options]
        process = self.network.start(*command)
        process.wait_for("listening")
        return process

    def restart(self, number: int) -> Process:
        self.running[number] = self.start(number)
        return self.running[number]

    def agree(self, lines: set[str], *late: Process) -> list[str]:
        """Wait until all have one chain with all these lines; return its lines, oldest first.

        Lines that end a tie are left out. Miners that came `late` only need the same tip: their
        logs do not tell of all blocks.
        """
        now = time.monotonic()
        until, tie_until = now + EVENT_SECONDS, now + TIE_SECONDS
        chains: list[dict[str, str]] = []
        while time.monotonic() < until:
            chains = [chain_of(process) for process in self.running]
            tips = {tuple(chain_of(each))[-1:] for each in late} | {tuple(chains[0])[-1:]}
            same = all(chain == chains[0] for chain in chains) and len(tips) == 1
            if same and lines <= set(chains[0].values()):
                return [line for line in chains[0].values() if not line.startswith(TIE_BREAKER)]
            if time.monotonic() > tie_until:
                tie_until += TIE_SECONDS
                self.ties += 1
                self.running[0].say(f"{TIE_BREAKER}{self.ties}")
            time.sleep(0.05)
        raise AssertionError([list(chain.values()) for chain in chains])


def chain_of(process: Process) -> dict[str, str]:
    """The best chain that a log tells of: data by block, oldest first; all since its start."""
    blocks: dict[str, tuple[str, str]] = {}
    tip = ""
    for fact in list(process.facts):
        if fact["event"] in ("block mined", "block accepted"):
            blocks[fact["block"]] = fact["parent"], fact["data"]
            tip = fact["block"] if fact.get("best", True) else tip
        elif fact["event"] in ("reorganised", "restored"):
            tip = fact["tip"]
    chain: dict[str, str] = {}
    while tip in blocks:
        parent, chain[tip] = blocks[tip]
        tip = parent
    return dict(reversed(chain.items()))


@pytest.mark.quick
def test_three_miners_agree_though_one_is_killed_and_one_freezes(network: Network) -> None:
    miners = Miners(network, 3)
    lines = {f"line {number} of {miner}" for number in range(6) for miner in range(3)}
    for number in range(2):
        for place, miner in enumerate(miners.running):
            miner.say(f"line {number} of {place}")
    early = {line for line in lines if line.startswith(("line 0", "line 1"))}
    assert early < set(miners.agree(early)), "and the genesis"
    # A block is told of before it is on disk, and the next one after that.
    miners.running[0].say("line 2 of 0")
    miners.agree({*early, "line 2 of 0"})

    miners.running[1].kill()
    miners.running[2].freeze()
    for number in range(3, 6):
        miners.running[0].say(f"line {number} of 0")
    miners.running[0].wait_for("block mined", data="line 5 of 0")
    miners.running[2].thaw()
    again = miners.restart(1)
    assert again.facts[0]["event"] == "restored"
    assert again.facts[0]["blocks"] >= 1 + len(early)
    # Its log begins anew, so agreement is about what comes from now on.
    for number in range(2, 6):
        for place in (1, 2):
            miners.running[place].say(f"line {number} of {place}")
    miners.running.remove(again)
    chain = miners.agree(lines, again)
    assert sorted(chain) == sorted({*lines, "genesis"}), "each of them once"


def test_a_miner_that_missed_everything_gets_the_chain(network: Network) -> None:
    miners = Miners(network, 2)
    for number in range(100):
        miners.running[0].say(f"line {number}")
    lines = {f"line {number}" for number in range(100)}
    miners.agree(lines)
    miners.running[1].kill()
    (network.folder / "1.blocks").unlink()
    miners.restart(1)
    assert len(miners.agree(lines)) == 101


@pytest.mark.skipif(sys.platform != "linux", reason="other systems have one loopback address")
def test_a_laptop_that_comes_back_at_another_address_takes_part_again(network: Network) -> None:
    """It has kept nothing, and the other miner only knows its old address."""
    here, there = free_ports(2)
    options = ("--payload", "-", "--json", "--threads", "1", "--target", str(TARGET))
    laptop = f"127.0.0.2:{there}"
    staying = network.start("gossip", f"127.0.0.1:{here}", laptop, "genesis", *options)
    before = network.start("gossip", laptop, f"127.0.0.1:{here}", *options)
    before.wait_for("block accepted", data="genesis")
    before.kill()
    staying.say("missed")
    staying.wait_for("block mined", data="missed")
    after = network.start("gossip", f"127.0.0.3:{there}", f"127.0.0.1:{here}", *options)
    after.wait_for("block accepted", data="missed")
    staying.wait_for("peer connected", configured=False)
    after.say("back again")
    staying.wait_for("block accepted", data="back again")
    staying.say("welcome")
    after.wait_for("block accepted", data="welcome")


def test_nothing_that_a_datagram_contains_ends_a_miner(network: Network) -> None:
    miners = Miners(network, 2)
    stranger = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    garbage = [b"", b"{}", b"\x00" * 60_000, b"[" * 5000, b'{"data": "", "previous": 1}', b"\xff"]
    lonely = block(b"without work", bytes(32), target=2**256)
    for _ in range(50):
        for datagram in (*garbage, lonely, lonely.replace(b"previous", b"previous_hash")):
            stranger.sendto(datagram, ("127.0.0.1", miners.ports[0]))
    stranger.close()
    miners.running[0].say("still here")
    assert miners.agree({"still here"}) == ["genesis", "still here"]
    miners.running[0].wait_for("peer misbehaves")


def block(data: bytes, previous: bytes, target: int = TARGET) -> bytes:
    """A block as another program makes it, with nothing of ours."""
    p_o_w = 0
    while (
        int.from_bytes(sha256(data + previous + p_o_w.to_bytes(8, "big")).digest(), "big") > target
    ):
        p_o_w += 1
    fields = {
        "data": b64encode(data).decode(),
        "previous": previous.hex(),
        "p_o_w": f"{p_o_w:016x}",
    }
    return json.dumps(fields).encode()


def test_a_program_of_the_homework_takes_part_and_gets_what_it_missed(network: Network) -> None:
    """It sends from a temporary port, drops blocks without a known parent, and asks for nothing."""
    (port,) = free_ports(1)
    known: dict[bytes, str] = {}
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as listening:
        listening.bind(("127.0.0.1", port))
        listening.settimeout(EVENT_SECONDS)
        miners = Miners(network, 2, port)
        miners.agree({"genesis"})
        ours = miners.running[0]

        def keep(datagram: bytes) -> tuple[bytes, str]:
            fields = json.loads(datagram)
            data, parent = b64decode(fields["data"]), bytes.fromhex(fields["previous"])
            hashed = sha256(data + parent + bytes.fromhex(fields["p_o_w"])).digest()
            if parent in known or parent == bytes(32):
                known[hashed] = data.decode()
            return hashed, known.get(hashed, "")

        def hear(wanted: str) -> bytes:
            while True:
                hashed, data = keep(listening.recv(8192))
                if data == wanted:
                    return hashed

        def send(datagram: bytes) -> None:
            keep(datagram)
            with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sender:
                for each in miners.ports[:2]:
                    sender.sendto(datagram, ("127.0.0.1", each))

        genesis = hear("genesis")
        send(block(b"from elsewhere", genesis))
        ours.wait_for("block accepted", data="from elsewhere")
        ours.say("upon it")
        hear("upon it")
        # It is deaf for a while, and mines on what it had.
        listening.setblocking(False)
        ours.say("missed")
        miners.running[1].wait_for("block accepted", data="missed")
        with contextlib.suppress(BlockingIOError):
            while listening.recv(8192):
                pass
        listening.settimeout(EVENT_SECONDS)
        known = {hashed: data for hashed, data in known.items() if data != "missed"}
        send(block(b"on an old tip", next(h for h, d in known.items() if d == "upon it")))
        ours.say("the next")
        hear("missed")
        hear("the next")


def test_the_example_runs_as_the_handout_runs_it(network: Network) -> None:
    ports = free_ports(2)
    places = [f"127.0.0.1:{port}" for port in ports]
    made = controls.start(
        [sys.executable, str(EXAMPLE), places[0], places[1], "genesis", "--threads", "1"],
        stderr=subprocess.DEVNULL,  # A full pipe would stop it.
    )
    try:
        everywhere = f"0.0.0.0:{ports[1]}"
        other = network.start("gossip", everywhere, places[0], "--no-mine", "--json")
        other.wait_for("block accepted", data=f"{places[0]} 00000002")
        other.wait_for_complaint("other machines can send blocks to")
        controls.send(made, signal.SIGINT)
        assert made.wait(EVENT_SECONDS) == 0
    finally:
        made.kill()
        made.wait(EVENT_SECONDS)


def test_what_makes_no_sense_is_said_in_a_line(network: Network) -> None:
    taken = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    taken.bind(("127.0.0.1", 0))
    place = f"127.0.0.1:{taken.getsockname()[1]}"
    for arguments, words in (
        ((place,), "already in use"),
        ((place, "nobody:0"), "HOST:PORT"),
        ((place, "", "begin"), "the word genesis"),
        ((place, "--genesis-hash", "xyz"), "hex digits"),
        ((place, "--payload", "/no/such/file"), "cannot read payloads"),
        ((place, "--block-seconds", "-1"), "--block-seconds must be at least 0"),
    ):
        process = run_here("gossip", *arguments)
        assert process.code == 2, arguments
        assert words in process.errors
        assert len(process.errors.splitlines()) == 1
    taken.close()


@pytest.mark.parametrize("strategy", ["selfish", str(PATIENT)], ids=["built-in", "file"])
def test_a_strategy_hides_blocks_replaces_an_honest_one_and_reports_its_part(network, strategy):
    first, second = (f"127.0.0.1:{port}" for port in free_ports(2))
    options = "--payload", "-", "--json", "--threads", "1", "--target", str(TARGET)
    attacker = network.start("gossip", first, second, "--strategy", strategy, *options)
    attacker.wait_for("listening")
    # The first hidden block may win the tie. The second must arrive before the next honest one.
    honest = network.start("gossip", second, first, "genesis", "--block-seconds", "2", *options)
    attacker.say("one\ntwo")
    attacker.wait_for("block mined", data="two")
    honest.say("honest")
    assert honest.wait_for("block mined", data="honest")["height"] == 1
    honest.wait_for("block mined", data="honest", height=3)
    attacker.wait_for("block accepted", height=3)
    attacker.say("three")
    attacker.wait_for("block mined", data="three")
    attacker.signal(signal.SIGINT)
    attacker.wait_for("chain share", own=3, blocks=4, share=0.75, hidden=0)
    honest.wait_for("block accepted", data="three", best=True)
    honest.signal(signal.SIGINT)
    honest.wait_for("chain share", own=1, blocks=4, share=0.25)
    assert attacker.wait() == honest.wait() == 0


def test_a_mistake_in_a_strategy_ends_the_miner_and_names_the_line(network):
    file = network.folder / "broken.py"
    file.write_text(PATIENT.read_text().replace("self.tip = block", "self.tip = 1 / 0"))
    options = "--strategy", str(file), "--target", str(TARGET), "--json"
    miner = network.start("gossip", f"127.0.0.1:{free_ports(1)[0]}", "", "genesis", *options)
    assert miner.wait() == 2
    miner.wait_for_complaint("failed: ZeroDivisionError: division by zero (broken.py, line 14)")
    assert "Traceback" not in miner.errors


@pytest.mark.parametrize(
    ("options", "words"),
    [
        (["--strategy", "selfsh"], "did you mean selfish?"),
        (["--strategy", "x"], "honest, optimal, FILE.py:CLASS"),
        (["--strategy", "missing.py"], "there is no file"),
        (["--strategy", f"{PATIENT}:Other"], "patient.py:Patient"),
        (["--strategy", "optimal", "--attacker", "0.6"], "less than 0.5"),
        (["--strategy", "selfish", "--gamma", "1"], "only --strategy optimal"),
        (["--strategy", "selfish", "--no-mine"], "--strategy is of no use"),
        (["--attacker", "0.3"], "add --strategy"),
    ],
)
def test_a_strategy_that_cannot_run_is_refused_at_the_start(options, words):
    process = run_here("gossip", f"127.0.0.1:{free_ports(1)[0]}", *options)
    assert process.code == 2
    assert words in process.errors


def test_without_a_terminal_a_running_miner_logs_its_part(network):
    options = "--payload", "-", "--json", "--target", str(TARGET)
    miner = network.start("gossip", f"127.0.0.1:{free_ports(1)[0]}", "", "genesis", *options)
    miner.wait_for("listening")
    miner.say("tea")
    miner.wait_for("chain share", own=1, blocks=1, share=1.0)


@pytest.mark.parametrize("is_off", [False, True])
def test_with_payloads_a_restart_neither_repeats_nor_loses_a_line(network, is_off):
    file, state = network.folder / "pay.txt", network.folder / "state"
    command = ["gossip", f"127.0.0.1:{free_ports(1)[0]}", "genesis", "--payload", str(file)]
    command += ["--json", "-t", "1", "--target", str(TARGET), *["--store", "off"] * is_off]
    runs = []
    for lines in (["one", "two"], ["one", "two", "three"]):
        file.write_text("\n".join(lines))
        miner = network.start(*command, XDG_STATE_HOME=str(state))
        runs.append(miner.wait_for("block mined", data=lines[-1]))
        miner.signal(signal.SIGINT)
        assert miner.wait() == 0
    mined = [fact["data"] for fact in miner.has_seen("block mined")]
    assert mined == (["genesis", *lines] if is_off else ["three"])
    assert (runs[1]["parent"] == runs[0]["block"]) != is_off
    assert len([*state.rglob("gossip-*.journal")]) == (not is_off)
