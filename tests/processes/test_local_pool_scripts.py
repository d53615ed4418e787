"""Whole programs with a `LocalPool`: how they start it, and what stays when they end."""

from __future__ import annotations

import re
import shlex
import signal
import subprocess
import sys

import pytest

import nonsuch
from nonsuch.live.data_folders import remove_abandoned
from nonsuch.networks.pool.fleets.local_processes import LocalProcesses
from tests.helpers import controls
from tests.manual.test_readme import ROOT
from tests.processes.conftest import exact
from tests.processes.local_pools import script, wait_until_gone
from tests.windows import consoles

FIRST_PROGRAM = """\
import nonsuch

nonsuch.solve("hello", zeros=5).nonce                # as the command asks

with nonsuch.LocalPool(miners=3) as pool:            # real processes on loopback
    job = pool.submit("hello", upto=500_000_000)
    pool.miners[0].kill()
    pool.add_miner()
    print(job.result(timeout=120).nonce)
    jobs = pool.map([f"block {n}" for n in range(1000)], zeros=4)

    with nonsuch.Client(pool.address) as client:     # the same, at any pool that runs already
        print(client.jobs(), client.job(job.id).result())
"""

ONE_JOB = 'print("nonce", nonsuch.LocalPool(1).submit("hello", upto=999).result(60).nonce)'

IN_A_THREAD = f"""
import threading
thread = threading.Thread(target=lambda: {ONE_JOB})
thread.start()
thread.join()
"""


def python(*arguments, **options) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, *arguments]
    return subprocess.run(command, capture_output=True, text=True, check=False, **options)


@pytest.mark.timeout(300)
def test_a_first_program_runs_without_a_warning(tmp_path):
    (tmp_path / "program.py").write_text(FIRST_PROGRAM)
    done = python("-W", "error", "program.py", cwd=tmp_path)
    assert (done.returncode, done.stderr) == (0, "")
    nonce, rest = done.stdout.splitlines()
    proof = exact("hello", 500_000_000)
    assert int(nonce) == proof.nonce
    assert rest.endswith(f"] {proof}")


@pytest.mark.timeout(300)
def test_mypy_accepts_that_program_and_rejects_wrong_names(tmp_path):
    pytest.importorskip("mypy")
    pytest.importorskip("distributed")
    (tmp_path / "program.py").write_text(FIRST_PROGRAM)
    (tmp_path / "cluster.py").write_text(
        "import distributed, nonsuch\n"
        "def use(client: distributed.Client, cluster: distributed.LocalCluster) -> None:\n"
        "    nonsuch.LocalPool(engine=client)\n"
        "    nonsuch.LocalPool(engine=cluster)\n"
    )
    (tmp_path / "wrong.py").write_text(
        "import nonsuch\n"
        "nonsuch.LocalPoll()\n"
        "nonsuch.LocalPool(workers=2)\n"
        "nonsuch.LocalPool(engine=2)\n"
        "nonsuch.LocalPool().miners[0].murder()\n"
    )
    files = ("program.py", "cluster.py", "wrong.py", ROOT / "examples" / "pool" / "come_and_go.py")
    done = python("-m", "mypy", "--strict", "--follow-imports=silent", *files, cwd=tmp_path)
    errors = set(re.findall(r"^(\S+): error:", done.stdout, re.MULTILINE))
    assert errors == {f"wrong.py:{line}" for line in (2, 3, 4, 5)}, done.stdout


def test_the_example_prints_what_its_page_shows():
    folder = ROOT / "examples" / "pool"
    page = (folder / "README.md").read_text(encoding="utf-8")
    command, shown = re.search(r"```console\n\$ (.*?)\n(.*?)```", page, re.DOTALL).groups()
    done = python(*shlex.split(command)[1:], cwd=folder)
    assert (done.returncode, done.stdout, done.stderr) == (0, shown, "")


@pytest.mark.parametrize(
    ("arguments", "typed"),
    [
        (("-c", f"import nonsuch; {ONE_JOB}"), ""),
        (("-",), f"import nonsuch\n{ONE_JOB}\n"),
        (("-i",), f"import nonsuch\n{ONE_JOB}\n"),
        (("-",), f"import nonsuch\n{IN_A_THREAD}"),
    ],
    ids=["-c", "standard input", "prompt", "thread"],
)
def test_it_needs_no_file_and_no_main_guard(arguments, typed, tmp_path):
    done = python(*arguments, input=typed, cwd=tmp_path)
    expected = f"nonce {nonsuch.solve('hello', 999).nonce}\n"
    assert (done.returncode, done.stdout) == (0, expected), done.stderr
    assert "Traceback" not in done.stderr


def test_it_works_in_a_program_that_has_chosen_uvloop(tmp_path):
    pytest.importorskip("uvloop")
    chosen = "import asyncio, uvloop; asyncio.set_event_loop_policy(uvloop.EventLoopPolicy())"
    done = python("-c", f"{chosen}; import nonsuch; {ONE_JOB}", cwd=tmp_path)
    assert done.stdout == f"nonce {nonsuch.solve('hello', 999).nonce}\n", done.stderr
    assert "Traceback" not in done.stderr


def test_the_script_imports_no_compiler_no_command_and_no_dashboard():
    story = "import sys, nonsuch\nwith nonsuch.LocalPool(1): print(*sys.modules)"
    imported = set(python("-c", story).stdout.split())
    assert "nonsuch.fleets.processes" in imported
    slow = {"llvmlite", "nonsuch.web.picture", "starlette", "click"}
    assert imported & slow == set()


def test_its_nodes_start_without_what_a_short_job_does_not_need(monkeypatch):
    imported, hear = {"pool": set(), "miner-1": set()}, LocalProcesses._on_output_line

    def note(fleet, name, line):
        imported[name].add(line.rpartition("|")[2].strip())
        hear(fleet, name, line)

    def without_audits(fleet, member, ports, usual=LocalProcesses.arguments):
        """The pool would search one shard in 100 again, and import the searcher for that."""
        return *usual(fleet, member, ports), *["--audit", "0"] * (member.name == "pool")

    monkeypatch.setattr(LocalProcesses, "arguments", without_audits)
    monkeypatch.setenv("PYTHONPROFILEIMPORTTIME", "1")
    monkeypatch.setattr(LocalProcesses, "_on_output_line", note)
    with nonsuch.LocalPool(1) as pool:
        assert pool.submit("hello", upto=999).result(60) == nonsuch.solve("hello", 999)
    searcher, contest = "nonsuch.search.searcher", "nonsuch.extras.contest.player"
    watched = {"rich", "starlette", searcher, contest}
    assert imported["pool"] & {*watched, "llvmlite", "sqlite3"} == {"sqlite3"}
    assert imported["miner-1"] & watched == {searcher}


# The end of a script.

BUSY = """
    pool = nonsuch.LocalPool(miners=2)
    job = pool.submit("hello", upto=2**50)
    pool.miners[0].freeze()
    say_processes(pool)
    input()
"""


@pytest.mark.parametrize(
    ("ending", "status", "last_error"),
    [
        ("pool.close()", 0, []),
        ("with pool: 1 / 0", 1, ["ZeroDivisionError: division by zero"]),
        ("1 / 0", 1, ["ZeroDivisionError: division by zero"]),
        (
            "del pool, job",
            0,
            ["a LocalPool was not closed; it ends when no open job of it is in use"],
        ),
    ],
)
def test_nothing_stays_after_a_script_that_ends_by_itself(tmp_path, ending, status, last_error):
    with script(f"{BUSY}    {ending}", tmp_path) as running:
        numbers = running.read_processes() + running.descendants()
        assert len(running.folders()) == 1
        running.go_on()
        code, errors = running.end()
        assert (code, errors.splitlines()[-1:]) == (status, last_error)
        assert (controls.living(numbers), running.folders()) == (set(), [])


STUCK_ENGINE = "import os, threading\nos.mkdir('opening')\nthreading.Event().wait()\n"

STARTING = """
    import threading
    def watch():
        while not os.path.exists("opening"):
            time.sleep(0.01)
        say(os.getpid())
    threading.Thread(target=watch).start()
    nonsuch.LocalPool(engine="stuck:engine")
"""


@pytest.mark.posix
def test_a_miner_whose_engine_is_opening_ends_with_a_killed_script(tmp_path):
    (tmp_path / "stuck.py").write_text(STUCK_ENGINE)
    with script(STARTING, tmp_path) as running:
        running.line()
        numbers = running.descendants()
        running.process.kill()
        wait_until_gone(numbers)


@pytest.mark.parametrize("when", ["while it starts", "while it waits"])
def test_nothing_stays_after_ctrl_c(tmp_path, when):
    (tmp_path / "stuck.py").write_text(STUCK_ENGINE)
    waits = BUSY.replace("input()", "job.result()")
    with script(STARTING if when == "while it starts" else waits, tmp_path) as running:
        numbers = running.read_processes() + running.descendants()
        consoles.press(running.process)
        _, errors = running.end()
        assert errors.splitlines()[-1] == "KeyboardInterrupt"
        assert (controls.living(numbers), running.folders()) == (set(), [])


def test_a_ctrl_c_that_the_script_catches_leaves_the_pool_running(tmp_path):
    text = """
    with nonsuch.LocalPool(miners=1) as pool:
        job = pool.submit("hello", upto=2**50)
        try:
            say_processes(pool)
            job.result()
        except KeyboardInterrupt:
            job.cancel()
        say(pool.submit("hello", upto=999).result().nonce)
        say_processes(pool)
        input()
    """
    with script(text, tmp_path) as running:
        numbers = running.read_processes()
        consoles.press(running.process)
        assert running.line() == str(nonsuch.solve("hello", 999).nonce)
        assert running.read_processes() == numbers
        running.go_on()
        assert running.end() == (0, "")


FORKS = """
    import multiprocessing, warnings
    warnings.simplefilter("ignore", DeprecationWarning)  # for a fork beside threads
    fork = multiprocessing.get_context("fork").Process(target=time.sleep, args=[600])
    fork.start()
    say(fork.pid)
    input()
"""


@pytest.mark.posix
@pytest.mark.parametrize("number", ["SIGTERM", "SIGKILL"])
def test_the_processes_end_with_a_killed_script_whose_fork_lives_on(tmp_path, number):
    with script(BUSY + FORKS, tmp_path) as running:
        numbers = running.read_processes() + running.descendants()
        running.go_on()
        fork = running.read_processes()
        running.process.send_signal(signal.Signals[number])
        running.process.wait()
        wait_until_gone(numbers)
        assert len(running.folders()) == 1
        remove_abandoned(running.temporary)  # Each later pool begins with this.
        assert running.folders() == []
        assert controls.living(fork) == set(fork)


@pytest.mark.posix
@pytest.mark.timeout(240)
@pytest.mark.parametrize("engine", ["processes", "dask"])
def test_the_workers_of_a_frozen_miner_end_with_a_killed_script(tmp_path, engine):
    if engine == "dask":
        pytest.importorskip("distributed")
    text = f"""
    pool = nonsuch.LocalPool(engine={engine!r}, threads=1)
    say(pool.submit("hello", upto=99_999).result().nonce)
    pool.miners[0].freeze()
    say_processes(pool)
    input()
    """
    # Too long for the path of a Unix socket, as the temporary folders of some batch systems are.
    folder = tmp_path / ("long" * 20)
    folder.mkdir()
    with script(text, folder) as running:
        assert running.line() == str(nonsuch.solve("hello", 99_999).nonce)
        numbers = running.read_processes()
        assert controls.children(numbers[1])
        numbers += running.descendants()
        running.process.kill()
        wait_until_gone(numbers)


@pytest.mark.posix
def test_a_fork_that_exits_leaves_the_pool_to_its_parent(tmp_path):
    text = """
    import glob, warnings
    warnings.simplefilter("ignore", DeprecationWarning)  # for a fork beside threads
    with nonsuch.LocalPool(miners=1) as pool:
        if not (fork := os.fork()):
            try:
                pool.add_miner()
            except nonsuch.LocalError as error:
                say(error)
            sys.exit()
        os.waitpid(fork, 0)
        pool.add_miner()
        pool.miners[0].kill()
        say(pool.submit("hello", upto=999).result().nonce)
        say(len(glob.glob("temporary/*/pool.journal")))
    """
    with script(text, tmp_path) as running:
        assert running.line() == "only the process that made a LocalPool can control its miners"
        assert running.line() == str(nonsuch.solve("hello", 999).nonce)
        assert running.line() == "1"
        assert running.end() == (0, "")
        assert running.folders() == []
