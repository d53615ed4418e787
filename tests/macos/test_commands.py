"""The README's commands as people type them on a Mac, through dev.py.

They use the environment of this checkout, so they install nothing. Commands that listen get free
ports at their end, since other tests may run at the same time.
"""

import contextlib
import os
import shutil
import subprocess
import sys
from pathlib import Path
from urllib.request import urlopen

import pytest

import dev
from nonsuch.support.system.sockets import reserve_port
from tests.helpers import controls
from tests.helpers.needs import IPV6
from tests.helpers.ports import free_port
from tests.macos.conftest import MODEL
from tests.manual.test_readme import COMMANDS, FIRST_COMMANDS, ROOT, stable
from tests.processes.test_up import ALIVE, HAPPENS_SECONDS, QUICK_WORK, Command, with_blocks_of

pytestmark = [pytest.mark.posix, IPV6]  # Each Mac has the address ::1.

RUN = "python3 dev.py run"
SHELL = ("zsh", "-f") if shutil.which("zsh") else ("sh",)


class Terminal(Command):
    """A shell that runs one line, with more words at its end."""

    def _started(self, folder, arguments, is_installed):
        line, *more = map(str, arguments)
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        command = [*SHELL, "-c", f'exec {line} "$@"', SHELL[0], *more]
        return controls.start(command, cwd=folder, stdin=subprocess.PIPE, **pipes)

    def end(self) -> int:
        """Wait until all is printed. Returns the exit code."""
        code = self.process.wait(HAPPENS_SECONDS)
        self._reader.join(HAPPENS_SECONDS)
        return code


@pytest.fixture
def typed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    """A function that types the README's command with this beginning."""
    # The Python that has made the environment: it has none of its packages.
    (tmp_path / "python3").symlink_to(Path(sys.executable).resolve())
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    monkeypatch.setenv("PYTHONPATH", str(MODEL))
    monkeypatch.setenv("TMPDIR", str(tmp_path))

    def type_line(beginning: str, *more: object) -> Terminal:
        line = next(each for each in FIRST_COMMANDS if each.startswith(beginning))
        if not dev.is_ready(dev.REGTEST if dev.needs_regtest(line.split()) else dev.USER):
            pytest.skip("dev.py would have to install packages")
        return terminals.enter_context(contextlib.closing(Terminal(ROOT, f"{RUN} {line}", *more)))

    with contextlib.ExitStack() as terminals:
        yield type_line


def test_the_first_command_runs_a_pool(typed) -> None:
    terminal = typed("up --demo")
    assert terminal.end() == 0, terminal.lines
    assert stable(terminal.lines) == stable(COMMANDS[0].shown)


def test_a_network_of_the_model_sees_the_ports_that_other_tests_have_reserved() -> None:
    """Both begin their search for a port at 7270, and listen only later."""
    port = free_port()
    code = f"from {reserve_port.__module__} import reserve_port; reserve_port('127.0.0.1', {port})"
    with reserve_port("127.0.0.1", port):
        done = subprocess.run([sys.executable, "-c", code], capture_output=True, check=False)
    assert b"already in use" in done.stderr


def test_a_pool_with_its_buttons(typed) -> None:
    pool = typed("up --control", "--nodes", 1, "--no-traffic", "--port", free_port())
    pool.open()
    pool.see_told("miner-1 joined")
    pool.do("nodes/pool/kill")
    pool.do("nodes/pool/restart")
    pool.do("jobs", {"message": "Your transaction data", "upto": 1_000_000})
    assert pool.see_done("Your transaction data").nonce == 496599
    pool.stop()


@pytest.mark.parametrize("network", ["race", "gossip", "peer", "coordinator"])
def test_a_network_lives(typed, tmp_path: Path, network: str) -> None:
    options = ["--nodes", 2, "--headless", "--json"]
    if network in ("gossip", "coordinator"):
        options += with_blocks_of(QUICK_WORK, network, tmp_path)
    terminal = typed(f"up --network {network}", *options)
    terminal.wait_for(ALIVE[network])
    terminal.stop()
    assert all(each.fact != "process ended" for each in terminal.observations)


def test_one_search(typed) -> None:
    terminal = typed("solve")
    assert terminal.end() == 0, terminal.lines
    assert "nonce    77278" in terminal.lines


def test_check_names_the_mistake_and_the_command_as_it_was_typed(typed) -> None:
    terminal = typed("check")
    assert terminal.end() == 1, terminal.lines
    assert any("mine() is not written yet" in line for line in terminal.lines)
    assert any(f"again   {RUN} check miner" in line for line in terminal.lines), terminal.lines


def test_the_lesson_is_shown(typed) -> None:
    terminal = typed("learn", "--port", free_port())
    with urlopen(terminal.wait_for_line(lambda line: line.startswith("lesson")).split()[1]) as page:
        assert b"learn/main.js" in page.read()
    terminal.stop()


def test_a_contest_opens(typed, tmp_path: Path) -> None:
    ports = "--port", free_port(), "--dashboard", free_port()
    terminal = typed("contest", *ports, "--data", tmp_path / "week 3")
    terminal.open()
    terminal.stop()


def test_a_bitcoin_pool_wins_a_block(typed) -> None:
    terminal = typed("bitcoin", "--port", free_port(), "--dashboard", free_port())
    terminal.wait_for_line(lambda line: "block won" in line)
    terminal.stop()
