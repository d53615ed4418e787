"""Nodes that people leave running, and start again with other rules."""

import re
import signal
import struct
import time
from hashlib import sha256
from pathlib import Path

import pytest

from nonsuch.live.journal.file import entries_of, write_new
from nonsuch.live.journal.lines import JournalEntry, Reader
from nonsuch.support.system.quoting import split_posix
from tests.cli.conftest import run_here
from tests.helpers.ports import free_ports
from tests.processes.conftest import EVENT_SECONDS

pytestmark = pytest.mark.slow

DAY = 86_400


@pytest.fixture(autouse=True)
def state(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in ("XDG_STATE_HOME", "WIN_PD_OVERRIDE_LOCAL_APPDATA"):
        monkeypatch.setenv(name, str(tmp_path / "state"))
    (tmp_path / "alone").write_text("0")
    return tmp_path / "state" / "nonsuch"


def start(network, command, event="listening"):
    node = network.start(*command.split(), "--json")
    node.wait_for(event)
    return node


def stop(node):
    node.signal(signal.SIGINT)
    assert node.wait() == 0


def restored(network, command):
    """The tip with which the node starts, or None; it makes no block."""
    node = start(network, command)
    stop(node)
    return next((fact["tip"] for fact in node.has_seen("restored")), None)


# Memory.


def headers(count):
    parent = bytes(32)
    for _ in range(count):
        header = struct.pack("<i32s32sI32sI", 4, parent, parent, 1, b"\xff" * 32, 0)
        parent = sha256(sha256(header).digest()).digest()
        yield JournalEntry(b'"chain"', header)


@pytest.mark.linux
@pytest.mark.parametrize("is_named", [True, False])
def test_a_restart_with_a_long_chain_takes_little_more_memory(network, state, is_named):
    state.mkdir(parents=True)
    journal, peaks = state / f"coordinator-{network.port}.journal", []
    command = f"coordinator --port {network.port} --target {2**256 - 1}"
    for count in (1000, 100_000):
        with journal.open("wb", buffering=0) as file:
            write_new(file, "coordinator", headers(count))
        node = start(network, command + f" --journal {journal}" * is_named)
        assert node.first("restored")["blocks"] == count
        status = Path(f"/proc/{node.process.pid}/status").read_text()
        peaks.append(int(re.search(r"VmHWM:\s+(\d+) kB", status)[1]))
        stop(node)
    assert peaks[1] - peaks[0] < 10_000


# The cost of a day.


def test_a_fast_coordinator_names_the_disk_that_its_blocks_take(network):
    node = start(network, f"coordinator --port {network.port} --agents 1 --journal chain")
    cost = node.wait_for("fast chain")
    stop(node)
    block_bytes = len(Path("chain").read_bytes().splitlines(keepends=True)[-1])
    pace = cost["disk_bytes_per_day"] / block_bytes / DAY
    assert pace == pytest.approx(cost["blocks_per_second"], abs=1)
    assert (cost["memory_bytes_per_day"], "--rounds" in cost["advice"]) == (0, True)


def test_a_fast_gossip_miner_names_its_memory(network):
    own, other = free_ports(2)
    node = start(network, f"gossip {own} {other} genesis -t 1 --target 2**240", "block mined")
    cost = node.wait_for("fast chain")
    assert 400 < cost["memory_bytes_per_day"] / cost["blocks_per_second"] / DAY < 800
    assert (cost["disk_bytes_per_day"], "--block-seconds" in cost["advice"]) == (0, True)


def test_a_fast_peer_names_its_disk_and_its_memory(network):
    node, count = start(network, f"peer A {network.port} alone -t 1 --target 2**248"), 0
    until = time.monotonic() + EVENT_SECONDS
    while not node.has_seen("fast chain") and time.monotonic() < until:
        count += 1
        mine_as_peer(node, count)
    (cost,) = node.has_seen("fast chain")
    assert cost["memory_bytes_per_day"] > cost["disk_bytes_per_day"] > 0
    assert "--target" in cost["advice"]


# Other rules.


def mine_as_peer(node, block=0):
    for number in range(5):
        node.say(f"tx abcd1234 payment{block}x{number}")
    node.wait_for("block mined")


def mine(network, command):
    """Have the node make a block; return its tip as the next start finds it."""
    if command.startswith("peer"):
        node = start(network, command)
        mine_as_peer(node)
    else:
        node = start(network, f"{command} --agents 1", "block accepted")
    stop(node)
    tip = restored(network, command)
    assert tip is not None
    return tip


def remove_rules(journal):
    """Make it the journal of an earlier release; return what that wrote into a file `.rules`."""
    with journal.open("rb") as file:
        reader = Reader(file)
        reader.read()
        entries = list(entries_of(reader.kept()))
    with journal.open("wb", buffering=0) as file:
        write_new(file, reader.owner, entries)
    return f"{reader.owner} {reader.rules}\n"


COORDINATOR = "coordinator --port {}"
BITCOIN = f"{COORDINATOR} --retarget bitcoin"
ASERTI = f"{COORDINATOR} --retarget aserti"
PEER = "peer A {} alone -t 1 --target 2**248"


@pytest.mark.parametrize(
    ("first", "option"),
    [
        (COORDINATOR, "--target 2**239"),
        (COORDINATOR, "--retarget bitcoin"),
        (BITCOIN, "--period-blocks 1000"),
        (BITCOIN, "--spacing-seconds 5"),
        (ASERTI, "--half-life-seconds 600"),
        (PEER, "--target 2**247"),
        (PEER, "--network week2"),
    ],
)
def test_other_rules_get_another_chain_and_both_continue(network, first, option):
    first = first.format(network.port)
    other = f"{first} {option}"
    tip = mine(network, first)
    assert restored(network, other) is None
    other_tip = mine(network, other)
    assert restored(network, first) == tip != other_tip


@pytest.mark.parametrize(
    ("first", "option"),
    [
        (COORDINATOR, "--target 2**239"),
        (f"{COORDINATOR} --target 2**239", f"--target {2**241 - 1}"),
        (PEER, "--target 2**247"),
        (PEER, "--network week2"),
        (PEER, "--dialect text"),
    ],
)
def test_the_default_journal_of_an_earlier_release_waits_for_its_rules(
    network, state, first, option
):
    first = first.format(network.port)
    name = "peer-A" if first.startswith("peer") else "coordinator"
    journal = state / f"{name}-{network.port}.journal"
    tip = mine(network, f"{first} --journal {journal}")
    remove_rules(journal)
    before = journal.read_bytes()
    node = start(network, f"{first} {option}")
    stop(node)
    assert not node.has_seen("restored")
    assert Path(node.first("journal chosen")["journal"]).exists()
    assert journal.read_bytes() == before
    assert restored(network, first) == tip


def test_an_earlier_chain_that_fits_two_sets_of_rules_opens_with_both(network, state):
    first = BITCOIN.format(network.port)
    tip = mine(network, first)
    remove_rules(state / f"coordinator-{network.port}.journal")
    assert restored(network, f"{first} --period-blocks 9000") == tip
    assert restored(network, f"{first} --target 2**239") is None
    assert restored(network, first) == tip


@pytest.mark.parametrize(("encoding", "end"), [("utf-8", "\n"), ("utf-16", "\r\n")])
def test_the_rules_beside_an_earlier_journal_move_into_it(network, state, encoding, end):
    first = BITCOIN.format(network.port)
    tip = mine(network, first)
    (journal,) = state.glob("*.journal")
    head, rules = journal.read_bytes().splitlines()[:2], journal.with_suffix(".rules")
    rules.write_text(remove_rules(journal), encoding, newline=end)
    assert restored(network, f"{first} --period-blocks 9000") is None
    assert restored(network, first) == tip
    assert journal.read_bytes().splitlines()[:2] == head


@pytest.mark.linux
def test_an_earlier_journal_opens_on_a_full_disk(network, state):
    command = PEER.format(network.port)
    tip = mine(network, command)
    (journal,) = state.glob("*.journal")
    remove_rules(journal)
    before = journal.read_bytes()
    full = "sh", "-c", 'ulimit -f 0; PYTHONDONTWRITEBYTECODE=1 exec "$@"', "sh"
    node = network.start(*command.split(), "--json", before=full)
    assert node.wait_for("restored")["tip"] == tip
    stop(node)
    assert (journal.read_bytes(), [*state.iterdir()]) == (before, [journal])


def test_a_backup_that_is_restored_to_the_first_journal_brings_its_rules(network, state):
    first = COORDINATOR.format(network.port)
    other = f"{first} --target 2**239"
    restored(network, first)
    (usual,) = state.glob("*.journal")
    restored(network, other)
    tip = mine(network, f"{other} --journal backup")
    assert run_here("journal", "restore", "backup", str(usual)).code == 0
    assert restored(network, other) == tip


def test_a_named_journal_takes_other_rules_that_its_blocks_fit(network):
    command = f"{BITCOIN.format(network.port)} --journal chain"
    restored(network, f"{command} --target 2**239")  # Without blocks, all rules fit.
    tip = mine(network, command)
    assert restored(network, f"{command} --period-blocks 9000") == tip
    answer = run_here("journal", "verify", "chain")
    assert (answer.code, "--period-blocks 9000, as recorded" in answer.errors) == (0, True)


@pytest.mark.parametrize(("target", "warnings"), [(2**248, 0), (2**249, 1)])
def test_a_miner_warns_if_it_replaces_the_rules_beside_a_store(network, target, warnings):
    own, other = free_ports(2)
    command = f"gossip {own} {other} --store node.store"
    stop(start(network, f"{command} genesis --target 2**248 --block-seconds 1", "block mined"))
    remove_rules(Path("node.store"))
    Path("node.rules").write_text(f"gossip miner --target {2**248}\n")  # As `up` wrote it.
    node = start(network, f"{command} --no-mine --target {target}")
    stop(node)
    assert node.errors.count("was made with") == warnings


def test_a_peer_that_refuses_a_named_journal_names_the_options_that_fit(network):
    command = f"peer A {network.port} alone --journal chain"
    made = [*command.split(), "--target", "2**248", "--network", "our class", "--json"]
    node = network.start(*made)
    node.wait_for("listening")
    mine_as_peer(node)
    stop(node)
    answer = run_here(*command.split())
    assert answer.code == 2
    options = split_posix(re.search(r"its options are (.*?);", answer.errors)[1])
    assert network.start(*command.split(), *options, "--json").wait_for("restored")["height"] == 1


def test_options_that_change_no_rule_keep_the_chain(network):
    command = COORDINATOR.format(network.port)
    tip = mine(network, command)
    assert restored(network, f"{command} --rounds --block-seconds 3 --period-blocks 9") == tip


def test_the_names_of_default_journals_stay_as_they_are(network, state):
    for options in ("", " --target 2**239"):
        restored(network, f"coordinator --port 0{options}")
    stock, lower = (f"--target 0x{n:064x} --retarget none" for n in (2**241 - 1, 2**239))
    digest = sha256(f"coordinator {lower}\n".encode()).hexdigest()[:12]
    names = {"coordinator-0.journal", f"coordinator-0-{digest}.journal"}
    assert {path.name for path in state.iterdir()} == names
    assert f'\trules\t"{stock}"\n' in (state / "coordinator-0.journal").read_text()


def test_a_named_journal_with_other_rules_is_refused_with_its_target(network):
    command = f"coordinator --port {network.port} --journal first"
    tip = mine(network, f"{command} --target 2**239")
    answer = run_here(*command.split())
    assert answer.code == 2
    assert f"cannot continue from first: its options are --target 0x{2**239:064x}" in answer.errors
    assert "name another one with --journal FILE" in answer.errors
    target = re.search(r"block 0 has the target (\w+)", answer.errors)[1]
    assert restored(network, f"{command} --target {target}") == tip
