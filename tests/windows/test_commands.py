"""The README's commands as people type them into cmd, in a fresh checkout.

The first one makes the environment, which downloads packages unless `dev.py windows` runs the
tests. Commands that listen get free ports at their end, since other tests may run at the same time.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from urllib.request import urlopen

import psutil
import pytest

from nonsuch import solve
from tests.extras.bitcoin.processes.devices import SocketDevice
from tests.extras.contest.processes.test_contest import BITS, Student
from tests.helpers import controls
from tests.helpers.ports import free_port
from tests.manual.test_readme import COMMANDS, FIRST_COMMANDS, ROOT, stable
from tests.processes.test_up import (
    ALIVE,
    ENDLESS,
    HAPPENS_SECONDS,
    QUICK_WORK,
    Command,
    shards_of,
    wait_until_dead,
    with_blocks_of,
)
from tests.windows import consoles

pytestmark = [
    pytest.mark.skipif(sys.platform != "win32", reason="needs Windows, or dev.py windows"),
    pytest.mark.timeout(600),
    pytest.mark.last,
]

RUN = "py dev.py run"


def in_readme(name: str) -> str:
    """The README's line with this command, as it is typed on Windows."""
    line = next(each for each in FIRST_COMMANDS if each.startswith(name))
    return f"{RUN} {line}".replace("python3 ", "py ")


class Window(Command):
    """A console in which cmd runs one line."""

    def _started(self, folder, arguments, is_installed):
        (line,) = arguments
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        return consoles.start(f'cmd /d /s /c "{line}"', cwd=folder, stdin=subprocess.PIPE, **pipes)

    @property
    def all_started(self) -> list[int]:
        """The launchers, dev.py, the program, and all that it has started."""
        return [each.pid for each in psutil.Process(self.process.pid).children(recursive=True)]

    def end(self) -> int:
        """Wait until all is printed. Returns the exit code."""
        try:
            code = self.process.wait(2 * HAPPENS_SECONDS)  # pip takes long under Wine.
        except subprocess.TimeoutExpired:
            raise AssertionError(f"it still runs after {self.lines[-20:]}") from None
        self._reader.join(HAPPENS_SECONDS)
        return code

    def stop(self, code: int = 0) -> None:
        """Ctrl-C ends `py` with this code, and leaves no process. Wine's cmd ends at once."""
        import _winapi

        started = self.all_started
        (number,) = controls.children(self.process.pid)
        launcher = _winapi.OpenProcess(controls.QUERY_LIMITED_INFORMATION, False, number)
        consoles.press(self.process)
        self.end()
        wait_until_dead(started)
        assert _winapi.GetExitCodeProcess(launcher) == code, self.lines[-20:]
        _winapi.CloseHandle(launcher)
        assert not re.search("Traceback|KeyboardInterrupt|run the same", "\n".join(self.lines))

    def close(self) -> None:
        controls.kill_all(self.process)
        super().close()


def cloned(home: Path) -> Path:
    """A checkout whose path has a space, and a letter that the code page 1252 lacks."""
    folder = home / "Jiří Novák" / "nonsuch"
    shutil.copytree(ROOT / "src", folder / "src")
    for name in ("dev.py", "pyproject.toml", "constraints.txt", "README.md", "LICENSE"):
        shutil.copy(ROOT / name, folder)
    return folder


@pytest.fixture(scope="module")
def checkout(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return cloned(tmp_path_factory.mktemp("home"))


@pytest.fixture
def typed(checkout: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator:
    """A function that types a line into a new window."""
    monkeypatch.delenv("PYTHONPATH", raising=False)
    with contextlib.ExitStack() as windows:
        yield lambda line, folder=checkout: windows.enter_context(
            contextlib.closing(Window(folder, line))
        )


def test_the_first_command_makes_the_environment_and_runs_a_pool(typed) -> None:
    window = typed(in_readme("up --demo"))
    assert window.end() == 0, window.lines
    printed = [line for line in window.lines if not line.startswith("dev.py: ")]
    assert stable(printed) == stable(COMMANDS[0].shown)


@pytest.mark.long
def test_without_uv_pip_makes_the_environment(typed, tmp_path: Path, monkeypatch) -> None:
    folders = [each for each in os.get_exec_path() if not Path(each, "uv.exe").exists()]
    monkeypatch.setenv("PATH", os.pathsep.join(folders))
    folder = cloned(tmp_path)
    window = typed(in_readme("solve"), folder)
    assert window.end() == 0, window.lines
    assert "nonce    77278" in window.lines
    assert (folder / ".venv/Scripts/pip.exe").exists()


@pytest.mark.long
def test_a_pool_catches_a_liar_and_is_recorded(typed) -> None:
    pool = typed(f"{in_readme('up --control')} --port {free_port()}")
    pool.open()
    pool.do("recording", {"on": True})
    added = pool.do("nodes", {"role": "miner"}).split()[0]
    pool.see_told(f"{added} joined")
    pool.do("jobs", {"message": "without end", "upto": ENDLESS})
    pool.do("nodes/miner-1/lie")
    pool.see_told("miner-1 was caught cheating")
    pool.do("recording", {"on": False})
    assert pool.ask("GET", "/api/recording")[0] == 200
    pool.stop()


@pytest.mark.long
def test_the_links_of_gossip_are_cut_and_mended(typed, tmp_path: Path) -> None:
    options = subprocess.list2cmdline(with_blocks_of(10 * QUICK_WORK, "gossip", tmp_path))
    gossip = typed(f"{in_readme('up --control')} {options} --nodes 2 --port {free_port()}")
    gossip.open()
    gossip.see_until(lambda now: all(node.tip for node in now.nodes.values()))
    gossip.do("nodes/node-2/cut")
    gossip.see_until(lambda now: len({node.tip for node in now.nodes.values()}) == 2)
    gossip.do("loss", {"share": 0.3})
    gossip.do("nodes/node-2/mend")
    gossip.do("heal")
    gossip.see_until(lambda now: len({node.tip for node in now.nodes.values()}) == 1)
    gossip.stop()


@pytest.mark.long
def test_a_race_takes_a_transaction_from_its_page(typed) -> None:
    options = f"--control --nodes 2 --no-traffic --port {free_port()}"
    race = typed(f"{in_readme('up --network race')} {options}")
    race.open()
    race.see_until(lambda now: all(node.state == "up" for node in now.nodes.values()))
    race.do("transactions", {"text": "Alice pays Bob 5"})
    race.see_told("won the race for 'Alice pays Bob 5'")
    race.stop()


@pytest.mark.long
def test_a_bitcoin_chain_is_reorganised(typed) -> None:
    bitcoin = typed(f"{in_readme('up --control')} --network bitcoin --nodes 1 --port {free_port()}")
    bitcoin.open()
    bitcoin.see_until(lambda now: any(each.state == "won" for each in now.found_blocks.values()))
    bitcoin.do("nodes/miner-1/freeze")
    bitcoin.do("reorganise")
    bitcoin.see_told("a longer branch has replaced it")
    bitcoin.stop()


@pytest.mark.long
@pytest.mark.parametrize("network", ["pool", "race", "gossip", "peer", "coordinator"])
def test_a_network_lives(typed, tmp_path: Path, network: str) -> None:
    options = ["--network", network]
    if network in ("gossip", "coordinator"):
        options = with_blocks_of(QUICK_WORK, network, tmp_path)
    window = typed(f"{RUN} up {subprocess.list2cmdline(options)} --nodes 2 --headless --json")
    window.wait_for(ALIVE[network])
    window.stop()
    assert all(each.fact != "process ended" for each in window.observations)


def test_check_names_the_mistake_of_the_starter(typed) -> None:
    window = typed(in_readme("check"))
    assert window.end() == 1, window.lines
    verdicts = [line.split()[:2] for line in window.lines]
    assert ["right", "hello"] in verdicts, window.lines
    assert ["wrong", "answers"] in verdicts
    assert any("mine() is not written yet" in line for line in window.lines)
    assert any(f"again   {RUN} check miner" in line for line in window.lines), window.lines


@pytest.mark.long
def test_a_bitcoin_pool_wins_a_block_and_serves_a_device(typed) -> None:
    port = free_port()
    window = typed(f"{in_readme('bitcoin')} --port {port} --dashboard {free_port()}")
    window.wait_for_line(lambda line: "block won" in line)
    device = SocketDevice(port)
    with device.socket:
        device.socket.sendall(
            b'{"id": 1, "method": "mining.subscribe", "params": []}\n'
            b'{"id": 2, "method": "mining.authorize", "params": ["bitaxe", "x"]}\n'
        )
        window.wait_for_line(lambda line: "miner joined worker=bitaxe" in line)
    window.stop()


@pytest.mark.long
def test_the_lesson_is_shown(typed) -> None:
    window = typed(f"{RUN} learn --port {free_port()}")
    address = window.wait_for_line(lambda line: line.startswith("lesson")).split()[1]
    with urlopen(address) as page, urlopen(f"{address}learn/main.js") as script:
        assert b"learn/main.js" in page.read()
        # Python takes the types of files from the registry, and browsers refuse a wrong one.
        assert script.headers.get_content_type() == "text/javascript"
    window.stop()


@pytest.mark.long
def test_a_contest_is_directed_and_marks_a_student(typed, tmp_path: Path) -> None:
    port, data = free_port(), tmp_path / "week 3"
    options = f'--port {port} --dashboard {free_port()} --data "{data}" --zero-bits {BITS}'
    window = typed(f"{RUN} contest {options} --task 2")
    window.open()
    with contextlib.closing(Student(port, "Anna")) as anna:
        anna.mines()
        anna.reads("OK")
    window.stop()
    assert "Anna" in (data / "scores.csv").read_text(encoding="utf-8")
    checked = typed(f'{RUN} contest check "{data}"')
    assert checked.end() == 0, checked.lines


@pytest.mark.long
def test_a_study_agrees_with_theory(typed, tmp_path: Path) -> None:
    table = tmp_path / "selfish.csv"
    window = typed(f'{RUN} study selfish --attacker 0.33 --gamma 0 --json --out "{table}"')
    assert window.end() == 0, window.lines
    revenue, _ = json.loads(next(line for line in window.lines if line.startswith("[")))
    assert revenue["value"] == pytest.approx(revenue["theory"], abs=0.01)
    assert "revenue" in table.read_text(encoding="utf-8")


@pytest.mark.parametrize("engine", ["processes", pytest.param("threads", marks=pytest.mark.long)])
def test_an_engine_finds_the_lowest_hash(typed, engine: str) -> None:
    window = typed(f'{RUN} solve "Your transaction data" --upto 1_000_000 --engine {engine} -t 2')
    assert window.end() == 0, window.lines
    assert "nonce    496599" in window.lines


@pytest.mark.long
def test_ctrl_c_ends_a_search_with_its_best_nonce(typed) -> None:
    window = typed(f"{RUN} solve endless --upto {ENDLESS} --threads 1")
    window.wait_for_line(lambda line: "H/s" in line and " 0 hashes" not in line)
    window.stop(130)
    assert any(line.startswith("nonce ") for line in window.lines)


@pytest.mark.long
def test_no_process_outlives_a_killed_launcher(typed) -> None:
    window = typed(f"{RUN} up --network race --nodes 2 --no-traffic --headless --json")
    window.wait_for("node started")
    started = window.all_started
    (launcher,) = controls.children(window.process.pid)
    psutil.Process(launcher).kill()
    wait_until_dead(started)


def test_a_pool_with_its_buttons(typed) -> None:
    """Keep it last: Wine 8 keeps the sockets of killed nodes, and polls them without a pause."""
    pool = typed(f"{in_readme('up --control')} --nodes 2 --no-traffic --port {free_port()}")
    pool.open()
    pool.do("jobs", {"message": "without end", "upto": ENDLESS})
    pool.see_until(lambda now: all(shards_of(now, f"miner-{n}", "leased") for n in (1, 2)))
    pool.do("nodes/miner-1/kill")
    pool.do("nodes/miner-2/freeze")
    pool.see_until(lambda now: all(each.state != "leased" for each in now.shards.values()))
    assert pool.see().nodes["miner-1"].state == "dead"
    pool.do("nodes/pool/kill")
    pool.do("nodes/pool/restart")
    pool.do("nodes/miner-2/thaw")
    pool.do("jobs", {"message": "Žluťoučký kůň", "upto": 1_000_000})
    job = pool.see_done("Žluťoučký kůň")
    assert (job.nonce, job.verified) == (solve("Žluťoučký kůň", upto=1_000_000).nonce, True)
    pool.stop()
