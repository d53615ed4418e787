"""Each command with its defaults, and those of the README, on a large machine with few files.

The options here only name ports and files, or make the work short. None sets threads, processes or
nodes. `NONSUCH_TESTS_MACHINES=all` adds the other machines, which take a minute each.
"""

import contextlib
import os
import re
import shlex
import sys
from pathlib import Path
from typing import NamedTuple

import pytest

from nonsuch import registry
from nonsuch.scenarios.plans import Plan
from tests.cli.test_help import COMMANDS
from tests.helpers.ports import free_ports
from tests.machines.models import Machine, python
from tests.manual.test_readme import README, ROOT, TYPED
from tests.processes.test_up import HAPPENS_SECONDS, Command

pytestmark = [pytest.mark.linux, pytest.mark.slow, pytest.mark.timeout(900)]

HARDEST = Machine(128, hard_files=256)
OTHERS = Machine(128), Machine(soft_files=256), Machine(1), Machine(2048, soft_files=256)
MACHINES = [HARDEST, *OTHERS * (os.environ.get("NONSUCH_TESTS_MACHINES") == "all")]

TROUBLE = re.compile(r"Traceback|Too many open files|exited unexpectedly|cannot start")


class Line(NamedTuple):
    """A command, and words that it must print. It ends with `code`, or runs to its story's end."""

    typed: str
    prints: str = ""
    code: int | None = 0


def runs(typed: str, prints: str) -> Line:
    return Line(typed, prints, None)


POOL = "127.0.0.1:{0}"
NODE = "--node http://127.0.0.1:{0} --cookie cookie"
ADDRESS = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"  # The key of BIP 173's example.

STORIES = {
    "alone": [
        Line('solve "Your transaction data" --zeros 5', "77278"),
        Line('verify "Your transaction data" --nonce 77278 --zeros 5'),
        Line("bench --preset plain --seconds 0.05 --rounds 1"),
        Line("info"),
        Line("token pool.token"),
        Line("files form.py"),
        Line("simulate --seeds 3", "0 failed"),
        Line("study"),
        runs("learn --port {0}", "lesson"),
    ],
    "demo": [Line("up --demo", "8573337")],
    "demo of coins": [Line("up --network peer --coins --demo", "at all three peers")],
    "recording": [
        runs("up --sim --record a.nonsuch --port {0}", "Ctrl-C stops it"),
        runs("replay a.nonsuch --port {1}", "dashboard"),
    ],
    "pool": [
        runs("pool --port {0} --journal pool.journal", "listening"),
        runs(f"miner {POOL}", ""),
        Line(f'submit {POOL} "Your transaction data" --upto 1000000', "496599"),
        Line(f"status {POOL}"),
        Line(f"pool status {POOL}"),
        Line(f"pause {POOL} --all"),
        Line(f"resume {POOL} --all"),
        Line(f"cancel {POOL} --all"),
        Line("journal backup pool.journal copy"),
        Line("journal restore copy new.journal"),
        Line("journal mend new.journal", "not damaged", 2),
        Line("journal", "backup"),
    ],
    "three terminals": [
        runs("pool --port {0}", "listening"),
        runs("miner", ""),
        Line('submit "Alice pays Bob 44" --upto 199_999_999', "8573337"),
    ],
    "invitation": [runs("pool --invite --port {0}", "nonsuch://"), Line(f"status {POOL}")],
    "race": [
        runs("race --port {0}", "Node3"),
        runs("race keeper --port {4} --ledger kept.json", ""),
        runs("race node Node4 {5} --keeper 127.0.0.1:{4}", "reached"),
        Line('race send "Your transaction data" {5}'),
        Line("race ledger kept.json"),
    ],
    "peer": [
        runs("peer A {0} neighbours.txt", "listening"),
        Line('ask {0} tx abcd1234 "a first transaction"', "Accepted"),
    ],
    "coins": [
        Line("wallet", "balance"),
        Line("wallet new a.wallet", "ns1"),
        runs("peer A {0} neighbours.txt --coins --pay-to a.wallet --journal j", "block mined"),
        Line("wallet pay a.wallet a.wallet 5 --peer {0} --wait 1", "confirmation"),
        Line("wallet balance a.wallet --peer {0}", "coins"),
        Line(f"wallet payment {'0' * 64} --peer {{0}}", "unknown", 1),
        Line(f"wallet cancel a.wallet {'0' * 64} --peer {{0}}", "nothing was cancelled", 1),
    ],
    "gossip": [runs("gossip 127.0.0.1:{0} 127.0.0.1:{1} genesis", "block")],
    "coordinator": [
        runs(f"coordinator --port {{0}} --target {2**240} --journal chain", "listening"),
        runs(f"agent {POOL} --verbose", "solved"),
        Line(f"journal verify chain --target {2**240}"),
    ],
    "bitcoin": [runs("bitcoin --host 0.0.0.0 --port {0} --dashboard {1}", "block won")],
    "bitcoin's parts": [
        runs("bitcoin node --port {0} --cookie cookie", "node served"),
        Line(f"bitcoin doctor {NODE} --address {ADDRESS}"),
        runs(f"bitcoin pool {NODE} --address {ADDRESS} --port {{1}} --journal j", "listening"),
        runs(f"bitcoin miner 127.0.0.1:{{1}} --user {ADDRESS} --verbose", "share"),
        Line(f"bitcoin audit {NODE} --journal j"),
    ],
    "class": [
        Line("check miner -- python3 src/nonsuch/samples/pool_miner.py", "is not written yet", 1),
        Line("contest students names.csv", "Ada"),
        runs("contest --port {0} --dashboard {1} --data week3", "dashboard"),
        Line("contest check week3"),
    ],
}

NETWORKS = [name for name, each in registry.built_in().items() if each.processes]
CONTROLLED = {name: f"up --network {name} --control" for name in NETWORKS}
CONTROLLED[registry.USUAL] = "up --control"


@pytest.fixture(params=MACHINES, ids=str)
def typed(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    """A function that starts a command on the machine. `{0}`, `{1}` … become free ports."""
    request.param.install(monkeypatch)
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)
    (tmp_path / "src").symlink_to(ROOT / "src")
    (tmp_path / "neighbours.txt").write_text("0\n")
    (tmp_path / "names.csv").write_text("Name\nAda Lovelace\nAlan Turing\n")
    ports, started = free_ports(6), []
    monkeypatch.setenv("NONSUCH_POOL", POOL.format(*ports))

    def start(line: str) -> Command:
        started.append(Command(tmp_path, *shlex.split(line.format(*ports))))
        return commands.enter_context(contextlib.closing(started[-1]))

    with contextlib.ExitStack() as commands:
        yield start
    assert [line for each in started for line in each.lines if TROUBLE.search(line)] == []


def test_no_command_is_left_out() -> None:
    lines = [*(line.typed for story in STORIES.values() for line in story), *CONTROLLED.values()]
    tried = {max(filter(COMMANDS.__contains__, _beginnings(line)), key=len) for line in lines}
    assert set(COMMANDS) - tried == set()
    beginnings = {words for line in lines for words in _beginnings(line)}
    assert [line for line in TYPED if tuple(shlex.split(line)) not in beginnings] == []


def _beginnings(line: str) -> list[tuple[str, ...]]:
    words = shlex.split(line)
    return [tuple(words[:count]) for count in range(1, len(words) + 1)]


@pytest.mark.parametrize("story", STORIES)
def test_the_defaults_fit_the_machine(typed, story: str) -> None:
    if "bitcoin" in story:
        pytest.importorskip("pbk")
    running = []
    for line in STORIES[story]:
        command = typed(line.typed)
        if line.prints:
            command.wait_for_line(lambda printed, line=line: line.prints in printed)
        if line.code is None:
            running.append(command)
        else:
            assert command.process.wait(HAPPENS_SECONDS) == line.code, (line, command.lines)
    for command in reversed(running):
        command.stop()


@pytest.mark.usefixtures("typed")
def test_the_python_of_the_readme_runs() -> None:
    (code,) = re.findall(r"```python\n(.+?)```", README, re.DOTALL)
    done = python(code)
    assert (done.stdout, done.stderr) == ("8573337\n", "")


@pytest.mark.parametrize("name", NETWORKS)
def test_a_network_starts_and_has_room_for_another_node(typed, name: str) -> None:
    if name == "bitcoin":
        pytest.importorskip("pbk")
    network = registry.find(name)
    role = network.load(network.plan, Plan).role
    up = typed(CONTROLLED[name] + " --port {0}")
    up.open()
    up.wait_for_line(lambda printed: printed == "Ctrl-C stops it")
    before = len(up.children)
    up.do("nodes", {"role": role})
    assert len(up.children) == before + 1
    up.stop()
