"""`nonsuch.solve`: the command's options, and a timeout, a halt, an engine and a pool."""

import asyncio
import hashlib
import inspect
import json
import multiprocessing
import pickle
import subprocess
import sys
import threading
from concurrent.futures import Executor, ProcessPoolExecutor, ThreadPoolExecutor

import pytest

import nonsuch
from nonsuch import Halt, LocalError, NoProof, SearchStopped, SearchTimeout
from nonsuch.cli.commands import app
from nonsuch.solving import SolveOptions
from tests.cli.conftest import run_here

OTHER_NAMES = {
    "token_file": "token",
    "key": "token",
    "tls_ca": "tls",
    "resume": "checkpoint",
}
"""Options of the command that Python has under the name of another one."""


def plain_proofs(message, zeros, nonces):
    digests = ((nonce, hashlib.sha256(b"%s%d" % (message, nonce)).hexdigest()) for nonce in nonces)
    return [nonce for nonce, digits in digests if digits.startswith("0" * zeros)]


def test_the_function_has_each_option_of_the_command():
    command = app().commands["solve"]
    flags = {flag for option in command.params for flag in option.opts if flag.startswith("--")}
    names = {flag.removeprefix("--").replace("-", "_") for flag in flags} - {"json"}
    parameters = inspect.signature(nonsuch.solve).parameters.keys()
    only_python = {"subject", "halt", "progress"}
    assert {OTHER_NAMES.get(name, name) for name in names} == parameters - only_python
    assert SolveOptions.__optional_keys__ == parameters - {"subject", "upto", "count"}
    assert inspect.signature(nonsuch.solve_async).parameters.keys() == parameters


@pytest.mark.parametrize(
    "options",
    [
        {"upto": 3000},
        {"upto": 3000, "start": 2000, "hash": "md5"},
        {"zeros": 3},
        {"zero_bits": 9, "threads": 2},
        {"bits": "1f0fffff"},
        {"target": "2**245", "engine": "threads"},
        {"difficulty": 0.0000005},
        {"begins": "be"},
        {"ends": "ef", "start": 1000},
        {"least": "ff" + "0" * 62},
        {"equals": hashlib.sha256(b"cafe77").hexdigest()},
        {"preset": "race"},
        {"preset": "liteminer", "upto": 999},
        {"zeros": 2, "hex": True},
    ],
    ids=str,
)
def test_the_function_and_the_command_give_the_same_answer(options):
    flags = [f"--{name.replace('_', '-')}={value}" for name, value in options.items()]
    words = [flag.removesuffix("=True") for flag in flags]
    report = json.loads(run_here("solve", "cafe", *words, "--json").output)
    proof = nonsuch.solve("cafe", **options)
    assert (proof.nonce, proof.hexdigest) == (report["nonce"], report["hash"])


def test_a_file_is_read_as_the_command_reads_it(tmp_path):
    file = tmp_path / "message"
    file.write_bytes("c0 ff\r\n".encode("utf-16"))
    assert nonsuch.solve(file=file, upto=9).puzzle.prefix == b"c0 ff"
    assert nonsuch.solve(file=str(file), hex=True, upto=9).puzzle.prefix == b"\xc0\xff"
    assert nonsuch.solve(file=file, binary=True, upto=9).puzzle.prefix == file.read_bytes()
    file.write_text("block {nonce} of Anna\n")
    assert nonsuch.solve(template="-", file=file, zeros=4) == nonsuch.solve(
        template="block {nonce} of Anna", zeros=4
    )
    file.write_bytes(b"\xff")
    with pytest.raises(LocalError, match="use binary=True"):
        nonsuch.solve(file=file, upto=9)


def test_a_count_gives_a_list_and_a_range_without_a_proof_raises():
    right = plain_proofs(b"x", 2, range(3001))
    assert [proof.nonce for proof in nonsuch.solve("x", zeros=2, count=5)] == right[:5]
    assert [proof.nonce for proof in nonsuch.solve("x", 3000, zeros=2, count=1e3)] == right
    assert nonsuch.solve("x", 9, zeros=9, count=1) == []
    assert len(nonsuch.solve("x", 10**9, preset="race", count=2)) == 2
    with pytest.raises(NoProof, match="no nonce from 0 to 9 meets"):
        nonsuch.solve("x", 9, zeros=9)


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ({"count": 2}, "count needs a target"),
        ({"count": 0}, "count must be at least 1"),
        ({"timeout": -1}, "timeout must be a number"),
        ({"timeout": float("nan")}, "timeout must be a number"),
        ({"timeout": "5"}, "timeout must be a number"),
        ({"halt": threading.Event()}, "halt must be a nonsuch.Halt"),
        ({"engine": "steam"}, "there is no engine 'steam'"),
        ({"engine": 4}, "an Executor or a Dask client, not int"),
        ({"engine": Executor()}, "executor.slots = 8"),
        ({"engine": Executor(), "threads": 2}, "has its own workers"),
        ({"engine": "gpu", "threads": 2}, 'engine="gpu" has its own workers: leave out threads='),
        ({"insecure": True}, 'insecure=True is only for engine="dask://HOST:PORT"'),
        ({"token": "secret"}, "token is of no use here"),
        ({"pool": "127.0.0.1:1", "threads": 2}, "threads is of no use here"),
        ({"pool": "127.0.0.1:1", "checkpoint": "a"}, "checkpoint is of no use here"),
        ({"checkpoint": True}, "checkpoint must be the name of a file"),
        ({"file": "a"}, "a message or file=, not both"),
        ({"hex": True}, "must be hex digits"),
        ({"hex": True, "binary": True}, "hex or binary, not both"),
    ],
)
def test_an_invalid_argument_is_refused_by_its_own_name(options, words):
    with pytest.raises(LocalError, match=words) as raised:
        nonsuch.solve("x", 9, **options)
    assert "--" not in str(raised.value)


def test_a_halt_raises_with_all_proofs_so_far():
    halt = Halt()

    def progress(now):
        if now.next_nonce > 20_000:
            halt.set()

    with pytest.raises(SearchStopped, match="was halted") as raised:
        nonsuch.solve("x", zeros=2, count=10**9, halt=halt, progress=progress)
    stopped = pickle.loads(pickle.dumps(raised.value))
    assert not isinstance(stopped, TimeoutError)
    assert stopped.next_nonce > 20_000
    right = plain_proofs(b"x", 2, range(stopped.next_nonce))
    assert [proof.nonce for proof in stopped.proofs] == right


def test_a_timeout_raises_with_the_best_so_far_and_leaves_the_halt_alone():
    halt = Halt()
    with pytest.raises(TimeoutError) as raised:
        nonsuch.solve("x", 2**60, timeout=0, halt=halt)
    stopped = pickle.loads(pickle.dumps(raised.value))
    assert (type(stopped), stopped.proofs, bool(halt)) == (SearchTimeout, [], False)
    assert stopped.best.merit <= nonsuch.solve("x", stopped.next_nonce - 1).merit


async def test_the_awaited_form_takes_the_same(caplog):
    assert await nonsuch.solve_async("x", zeros=2, count=3) == nonsuch.solve("x", zeros=2, count=3)
    with pytest.raises(SearchTimeout):
        await nonsuch.solve_async("x", zeros=30, timeout=0)
    with pytest.raises(TypeError, match="zeroes"):
        await nonsuch.solve_async("x", zeroes=3)
    halt, begun = Halt(), asyncio.Event()
    search = nonsuch.solve_async("x", zeros=30, halt=halt, progress=lambda _: begun.set())
    task = asyncio.ensure_future(search)
    await begun.wait()
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert not halt
    assert not [record for record in caplog.records if record.name == "asyncio"]


def spawned():
    return ProcessPoolExecutor(2, multiprocessing.get_context("spawn"))


@pytest.mark.parametrize(
    "make", [ThreadPoolExecutor, pytest.param(spawned, marks=pytest.mark.slow)]
)
def test_an_executor_searches_and_stays_open(make, monkeypatch):
    with make() as executor:
        calls, submit = [], executor.submit
        monkeypatch.setattr(executor, "submit", lambda *call: calls.append(call) or submit(*call))
        assert nonsuch.solve("x", zeros=3, engine=executor) == nonsuch.solve("x", zeros=3)
        assert calls
        with pytest.raises(SearchTimeout):
            nonsuch.solve("x", zeros=30, engine=executor, timeout=0)
        assert executor.submit(abs, -1).result() == 1


@pytest.mark.slow
def test_a_dask_client_searches_and_stays_open():
    pytest.importorskip("distributed")
    story = """
import distributed, nonsuch
with distributed.Client(processes=False, protocol="inproc://", dashboard_address=None) as client:
    with distributed.get_task_stream() as tasks:
        print(nonsuch.solve("Your transaction data", 1e6, engine=client).nonce)
    print(bool(tasks.data), client.submit(abs, -1).result())
"""
    done = subprocess.run(
        [sys.executable, "-c", story], capture_output=True, text=True, check=False
    )
    assert done.stdout.split() == ["496599", "True", "1"], done.stderr


def test_a_plain_call_imports_no_journal_no_engine_and_no_asyncio():
    story = "import sys, nonsuch; nonsuch.solve('x', zeros=1); print(*sys.modules)"
    done = subprocess.run([sys.executable, "-c", story], capture_output=True, text=True, check=True)
    assert {"asyncio", "nonsuch.live", "nonsuch.search.engines"}.isdisjoint(done.stdout.split())


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_mypy_knows_the_result_and_rejects_a_wrong_name(tmp_path):
    pytest.importorskip("mypy")
    (tmp_path / "program.py").write_text(
        "import nonsuch\n"
        "nonce: int = nonsuch.solve('hello', zeros=5).nonce\n"
        "nonce = nonsuch.solve('hello', 99, zeros=1, count=2)[0].nonce\n"
        "nonsuch.solve('hello', zeroes=5)\n"
        "nonsuch.solved\n"
    )
    command = [sys.executable, "-m", "mypy", "--follow-imports=silent", "program.py"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    errors = {line.split(":")[1] for line in done.stdout.splitlines() if ": error:" in line}
    assert errors == {"4", "5"}, done.stdout
