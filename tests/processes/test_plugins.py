"""Networks of other packages: `examples/plugin` as pip installs it, and broken packages."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.helpers.controls import python_path
from tests.helpers.ports import free_port
from tests.processes.test_up import Command

EXAMPLE = Path(__file__).parents[2] / "examples" / "plugin"

pytestmark = pytest.mark.timeout(300)


@pytest.fixture(scope="module")
def installed(tmp_path_factory):
    folder = tmp_path_factory.mktemp("plugin")
    source = shutil.copytree(EXAMPLE, folder / "source")
    offline = ("--no-index", "--no-deps", "--no-build-isolation", "--disable-pip-version-check")
    install = [
        sys.executable,
        "-m",
        "pip",
        "install",
        *offline,
        "--target",
        folder / "site",
        source,
    ]
    subprocess.run(install, check=True, capture_output=True)
    return folder / "site"


USUAL_PATH = python_path()
"""PYTHONPATH before the fixture `up` adds the plug-in."""


def nonsuch(*arguments, sites):
    variables = {**os.environ, "PYTHONPATH": os.pathsep.join([*map(str, sites), USUAL_PATH])}
    command = [sys.executable, "-m", "nonsuch", *arguments]
    return subprocess.run(command, env=variables, capture_output=True, text=True, check=False)


@pytest.fixture
def up(installed, tmp_path, monkeypatch):
    monkeypatch.setenv("PYTHONPATH", python_path(installed))
    started = []

    def start(*arguments):
        port = ("--port", str(free_port()))
        started.append(Command(tmp_path, *arguments, *port, is_installed=True))
        started[-1].open()
        return started[-1]

    yield start
    for each in started:
        each.close()


def test_its_command_and_its_names_are_in_the_help(installed):
    listed = nonsuch("--help", sites=[installed])
    assert "Plug-ins:\n  tiny         Run a miner of the tiny chain\n" in listed.stdout
    assert listed.stderr == ""
    assert "Example: nonsuch tiny bob" in nonsuch("tiny", "-h", sites=[installed]).stdout
    for command in ("up", "simulate", "check"):
        assert nonsuch(command, "--help", sites=[installed]).stdout.split()[-1] == "tiny"


def test_its_miners_agree_after_crashes(installed):
    seeds = ("--seeds", "40", "--processes", "2")
    done = nonsuch("simulate", "--network", "tiny", *seeds, sites=[installed])
    assert "40 simulated, 0 failed" in done.stdout, done.stderr


def test_its_role_checks_its_miner(installed):
    miner = (sys.executable, "-m", "nonsuch", "tiny", "bob", "--journal", "off", "--threads", "1")
    done = nonsuch("check", "tiny", "--", *miner, "--port", str(free_port()), sites=[installed])
    assert "\nRight: 3 of 3 points." in done.stdout, done.stdout + done.stderr


def agree(now, count, height):
    tips = {(row.tip, row.height or 0) for row in now.nodes.values()}
    return len(now.nodes) == count and len(tips) == 1 and tips.pop()[1] >= height


def test_its_processes_agree_again_after_one_was_killed(up):
    network = up("up", "--network", "tiny", "--nodes", "2", "--control")
    before = network.see_until(lambda now: agree(now, 2, 1)).nodes["miner-1"].height
    network.do("nodes/miner-1/kill")
    network.do("nodes/miner-1/restart")
    network.see_told("from disk")
    network.see_until(lambda now: agree(now, 2, before + 1))
    network.stop()


def test_its_simulation_has_its_own_view_and_can_be_replayed(up, tmp_path):
    record = ("--record", "tiny.recording", "--control")
    network = up("up", "--network", "tiny", "--sim", "--nodes", "4", "--speed", "100", *record)
    network.do("nodes", {"role": "miner"})
    assert network.see_until(lambda now: agree(now, 5, 3)).about["about"].noun == "miner"
    view = (EXAMPLE / "tinychain" / "page" / "view.js").read_bytes()
    assert network.ask("GET", "/networks/tiny/view.js") == (200, view)
    assert network.ask("GET", "/api/openapi.json")[0] == 200
    network.stop()
    up("replay", "tiny.recording", "--speed", "1000").see_until(lambda now: len(now.nodes) == 5)
    without = nonsuch("replay", str(tmp_path / "tiny.recording"), "--headless", sites=[])
    assert "shows the network 'tiny': install its plug-in" in without.stderr


def package(site, name, code, network=None):
    """An installed package of one file, as PyPA's "Recording installed projects" describes it."""
    (site / f"{name}.py").write_text(f"from nonsuch.registry import Command, Network\n{code}\n")
    about = site / f"{name}-1.dist-info"
    about.mkdir()
    (about / "METADATA").write_text(f"Metadata-Version: 2.1\nName: {name}\nVersion: 1\n")
    entry = f"{network or name} = {name}:NETWORK"
    (about / "entry_points.txt").write_text(f"[nonsuch.networks]\n{entry}\n")


PLAIN = """
def greet(Name: str, times: int = 1, loud=False, also: list[str] | None = None):
    print(Name, times, loud, also)
    return 3
"""


def greeter(site, code):
    package(site, "hi", code + "NETWORK = Network('hi', {'greet': Command('hi:greet', 'Greet')})")

    def greet(*words):
        done = nonsuch("greet", *words, sites=[site])
        return done.returncode, (done.stdout + done.stderr).strip()

    assert greet("ann") == (3, "ann 1 False None")
    assert greet("ann", "--times", "1,000", "--loud", "--also", "b") == (3, "ann 1000 True ['b']")
    return greet


def test_plain_parameters_are_arguments_and_options(tmp_path):
    code, text = greeter(tmp_path, PLAIN)()
    assert code == 2
    assert text.startswith("nonsuch: Missing argument 'NAME'.\nUsage: ")


@pytest.mark.parametrize("line", ["nonsuch ti", "nonsuch up --network ti"])
def test_a_shell_completes_its_names(installed, monkeypatch, line):
    monkeypatch.setenv("_NONSUCH_COMPLETE", "bash_complete")
    monkeypatch.setenv("COMP_WORDS", line)
    monkeypatch.setenv("COMP_CWORD", str(line.count(" ")))
    assert nonsuch(sites=[installed]).stdout == "plain,tiny\n"


BROKEN = {
    "raises": ("1 / 0", "ZeroDivisionError"),
    "exits": ("raise SystemExit(3)", "SystemExit"),
    "mistyped": ("def", "SyntaxError"),
    "needy": ("import no_such_package", "No module named 'no_such_package'"),
    "empty": ("", "has no attribute 'NETWORK'"),
    "other": ("NETWORK = 7", "it must be a Network"),
    "loose": ("NETWORK = Network(__name__, {'loose': print})", "must be a Command"),
    "blind": ("NETWORK = Network(__name__, view='pages')", "its view is missing"),
    "unnamed": ("NETWORK = Network(__name__, {7: Command('a:b', 'c')})", "must be a Command"),
}


def test_broken_plug_ins_are_named_and_stop_no_other_command(installed, tmp_path):
    for name, (code, _) in BROKEN.items():
        package(tmp_path, name, code)
    package(tmp_path, "second", "NETWORK = Network(__name__)", network="pool")
    package(tmp_path, "greedy", "NETWORK = Network(__name__, {'solve': Command('a:b', 'Mine')})")
    sites = [tmp_path, installed]
    listed = nonsuch("--help", sites=sites)
    assert listed.returncode == 0
    assert "  tiny " in listed.stdout
    assert "Mine" not in listed.stdout
    lines = listed.stderr.splitlines()
    reasons = {name: why for name, (_, why) in BROKEN.items()}
    reasons |= {"second": "another network has this name", "greedy": "another command has"}
    assert len(lines) == len(reasons)
    for name, why in reasons.items():
        assert any(name in line and why in line for line in lines), name
    assert nonsuch("simulate", "--network", "tiny", "-n", "1", sites=sites).returncode == 0
    for command in (["solve", "x", "--upto", "9"], ["simulate", "-n", "1"], ["--version"]):
        done = nonsuch(*command, sites=sites)
        assert (done.returncode, done.stderr) == (0, "")


@pytest.mark.parametrize(
    ("command", "why"),
    [
        (["half"], "has no attribute 'missing'"),
        (["simulate", "--network", "half"], "its class must define draw_fault, play"),
        (["up", "--network", "half", "--sim"], "its class must be based on SimulatedFleet"),
        (["up", "--network", "half"], "the network 'half' has no real processes"),
    ],
)
def test_a_broken_part_is_named_when_it_is_needed(tmp_path, command, why):
    parts = "{'half': Command('half:missing', 'Run')}, scenarios={'half': 'half:Play'}"
    code = "from nonsuch.scenarios.base import Scenario\nclass Play(Scenario): pass\n"
    package(tmp_path, "half", f"{code}NETWORK = Network(__name__, {parts}, simulated='half:Play')")
    done = nonsuch(*command, sites=[tmp_path])
    (line,) = done.stderr.splitlines()
    assert (done.returncode, "half" in line, why in line) == (2, True, True), line


MISTAKES = {
    "names must have {} once": ("plan.py", '"miner-{}"', '"miner"', "up"),
    "need the same plan, with network='tiny'": ("plan.py", '="tiny"', '="tini"', "up"),
    "define `pay` and `send`": ("plan.py", "mesh=", "traffic=Interval(1, 1), mesh=", "up"),
    "needs the line network = 'tiny'": ("scenario.py", '"tiny"', '"tini"', "simulate"),
}


@pytest.mark.parametrize("why", MISTAKES)
def test_a_mistake_in_a_plug_in_is_named(installed, tmp_path, why):
    name, right, wrong, command = MISTAKES[why]
    file = shutil.copytree(installed, tmp_path / "site") / "tinychain" / name
    file.write_text(file.read_text("utf-8").replace(right, wrong), "utf-8")
    more = ("--sim", "--headless") if command == "up" else ()
    done = nonsuch(command, "--network", "tiny", *more, sites=[tmp_path / "site"])
    assert (done.returncode, why in done.stderr) == (2, True), done.stderr
