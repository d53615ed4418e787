"""What a short command does not import: each of these takes longer than the command's own work."""

from __future__ import annotations

import contextlib
import gc
import os
import subprocess
import sys

import pytest

import nonsuch
from nonsuch.cli import importing

SLOW = {
    *(
        "asyncio",
        "starlette",
        "llvmlite",
        "msgspec",
        "platformdirs",
        "pydantic",
        "rich",
        "ssl",
    ),
    *("uvicorn", "nonsuch.fleets", "nonsuch.live", "nonsuch.core", "nonsuch.scenarios"),
    *("nonsuch.search.searcher", "nonsuch.sim", "nonsuch.web"),
}

FOR_DRAWING = {"starlette", "pydantic", "rich"}
"""What only a terminal or a dashboard needs."""


NOT_FOR_A_TINY_SEARCH = SLOW | {
    *("decimal", "json", "pickle", "shutil", "subprocess"),
    *(() if sys.platform == "win32" else ("ctypes",)),
    *("nonsuch.search.trace", "nonsuch.search.gpus"),
}

FOR_COMMANDS = {"click", "datetime", "nonsuch.registry"}
"""What the command line needs, but no program that calls `solve`. Click imports `datetime`."""


def imported(*arguments: str, among: set[str] = SLOW) -> set[str]:
    """The modules `among` these that Python has imported at the end of this command."""
    command = [sys.executable, "-X", "importtime", *arguments]
    done = subprocess.run(command, capture_output=True, encoding="utf-8", timeout=100, check=True)
    return slow(done.stderr.splitlines(), among)


def slow(lines: list[str], among: set[str] = SLOW) -> set[str]:
    """The modules `among` these in what `-X importtime` has written."""
    return among & {line.rpartition("|")[2].strip() for line in lines}


def test_the_package_is_imported_without_the_search():
    assert imported("-c", "import nonsuch") == set()


def test_the_version_is_printed_without_any_command():
    assert imported("-m", "nonsuch", "--version") == set()
    assert imported("-m", "nonsuch", "--help") == set()


def test_a_small_search_needs_no_network_and_no_progress_bar():
    needed = {"llvmlite", "msgspec", "nonsuch.search.searcher", "platformdirs"}
    assert imported("-m", "nonsuch", "solve", "x", "--upto", "1000") <= needed
    assert imported("-m", "nonsuch", "solve", "x", "--upto", "40_000") <= needed


@pytest.mark.parametrize(
    "arguments",
    [
        ("-m", "nonsuch", "solve", "hello", "--zeros", "2"),
        ("-m", "nonsuch", "solve", "hello", "--upto", "1000", "--hash", "md5"),
        ("-c", "import nonsuch; nonsuch.solve('hello', zeros=2)"),
    ],
)
def test_a_tiny_search_imports_no_generator_and_no_other_package(arguments):
    unwanted = NOT_FOR_A_TINY_SEARCH - imported("-c", "pass", among=NOT_FOR_A_TINY_SEARCH)
    if arguments[0] == "-c":
        unwanted |= FOR_COMMANDS - imported("-c", "pass", among=FOR_COMMANDS)
    assert imported(*arguments, among=unwanted) == set()


def test_an_error_of_a_tiny_search_names_other_commands_as_they_are_typed():
    story = "from nonsuch.cli import commands as c; c.app(); c._print_error('try nonsuch miner')"
    environment = os.environ | {"NONSUCH_PROGRAM": "uv run nonsuch"}
    done = subprocess.run(
        [sys.executable, "-c", story], capture_output=True, text=True, env=environment, check=True
    )
    assert done.stderr == "nonsuch: try uv run nonsuch miner\n"


NODE_COMMANDS = (
    "pool",
    "miner",
    "gossip",
    "peer",
    "race",
    "coordinator",
    "contest",
    "bitcoin",
    "up",
)


def test_nodes_log_into_a_pipe_without_rich_and_without_a_dashboard():
    story = f"""
import nonsuch.networks.pool.fleets.processes
from nonsuch.cli import commands, facts, logs, terminal

for name in {NODE_COMMANDS}:
    command = commands.app().commands[name]
    for below in {{"race": ["node"], "bitcoin": ["pool", "miner"]}}.get(name, []):
        command.commands[below]

logs.fact_logger(json=False)(facts.Listening("127.0.0.1:1"))
terminal.errors.print("a notice", dim=True)
"""
    assert not imported("-c", story) & FOR_DRAWING


def test_a_pool_and_its_miner_run_without_rich(tmp_path):
    command = [sys.executable, "-X", "importtime", "-m", "nonsuch"]
    written = []

    def start(*arguments, until):
        process = stack.enter_context(
            subprocess.Popen([*command, *arguments], stderr=subprocess.PIPE, encoding="utf-8")
        )
        stack.callback(process.kill)
        for line in process.stderr:
            written.append(line)
            if until in line:
                return line
        raise AssertionError(written[-20:])

    with contextlib.ExitStack() as stack:
        journal = ("--journal", str(tmp_path / "journal"))
        listening = start("pool", "--port", "0", *journal, until=" listening address=")
        start("miner", listening.partition("=")[2].strip(), until=" pool reached ")
    assert not slow(written) & FOR_DRAWING


def test_garbage_is_collected_again_after_an_import():
    with importing():
        assert not gc.isenabled()
    gc.unfreeze()
    assert gc.isenabled()


def test_every_public_name_is_there():
    assert set(nonsuch.__all__) <= set(dir(nonsuch))
    assert all(hasattr(nonsuch, name) for name in nonsuch.__all__)
    story = "from nonsuch import *; assert presets.plain('x') == Puzzle('x')"
    subprocess.run([sys.executable, "-c", story], timeout=100, check=True)
    with pytest.raises(AttributeError, match="has no attribute 'lowest'"):
        _ = nonsuch.lowest


def test_the_function_search_is_not_hidden_by_the_package_of_that_name():
    search = "nonsuch.search(nonsuch.Puzzle(), range(9), nonsuch.Lowest())"
    story = f"import nonsuch, nonsuch.search.halt; {search}"
    subprocess.run([sys.executable, "-c", story], timeout=100, check=True)
