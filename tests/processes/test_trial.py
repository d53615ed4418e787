"""Real miners with a planted fault in their generated code."""

import pytest

from nonsuch import Puzzle
from nonsuch.networks.pool.facts import CAUGHT
from tests.cli.conftest import run_here
from tests.helpers.needs import lacks
from tests.processes.conftest import answer_of, exact
from tests.processes.test_resuming import has_gpu

pytest.importorskip("llvmlite")

FAULT = """\
from importlib.machinery import SourceFileLoader

def load_with_fault(loader, module, load=SourceFileLoader.exec_module):
    load(loader, module)
    if module.__name__ == "nonsuch.search.{module}":
        scan = module.{scanner}._scan_step
        module.{scanner}._scan_step = lambda *step: [n for n in scan(*step) if n % 8 != 1]

SourceFileLoader.exec_module = load_with_fault
"""
"""It hides 8573337, the answer for "Alice pays Bob 44"."""


def faulty_miner(network, scanner, engine="--engine threads --threads 1"):
    """Its worker processes have the fault too."""
    module = {"GpuScanner": "gpus", "ScryptScanner": "scrypt.scanner"}.get(scanner, "cpu.scanners")
    (network.folder / "sitecustomize.py").write_text(FAULT.format(module=module, scanner=scanner))
    # With `--engine` or `before`, it starts a new interpreter.
    before = () if "--engine" in engine else ("env",)
    options = "--json", "--name", "faulty", *engine.split()
    return network.start(
        "miner", network.address, *options, before=before, PYTHONPATH=str(network.folder)
    )


@pytest.mark.parametrize(
    ("scanner", "engine"),
    [
        ("GeneralScanner", "threads --threads 1"),
        ("KernelScanner", "threads --threads 1"),
        ("KernelScanner", "processes --threads 1"),
        ("KernelScanner", "dask --threads 1"),
    ],
)
def test_a_fault_in_generated_code_spoils_no_answer(network, scanner, engine):
    if "dask" in engine:
        pytest.importorskip("distributed")
    pool = network.pool("--verbose")
    faulty_miner(network, scanner, f"--engine {engine}")
    pool.wait_for("miner joined", miner="faulty")
    for number in range(10 * (scanner == "KernelScanner")):  # These jobs need no kernel.
        tiny = network.submit(f"tiny {number}", 99)
        assert answer_of(tiny).nonce == exact(f"tiny {number}", 99).nonce
    client = network.submit("Alice pays Bob 44", 9_999_999)
    pool.wait_for("cheated", miner="faulty")
    network.miner("honest")
    assert answer_of(client).nonce == 8573337
    assert {fact["miner"] for fact in pool.has_seen("cheated")} == {"faulty"}


@pytest.mark.parametrize("engine", ["--engine gpu", "--threads 1"])
def test_a_miner_continues_without_a_gpu_that_fails_its_trial(network, engine):
    if not has_gpu():
        lacks("gpu", "there is no GPU here")
    pool = network.pool()
    miner = faulty_miner(network, "GpuScanner", f"{engine} --device 1")
    assert answer_of(network.submit("Alice pays Bob 44", 9_999_999)).nonce == 8573337
    miner.wait_for_complaint("it has missed the share")
    assert not pool.has_seen("cheated")


def test_a_fault_in_the_code_for_scrypt_spoils_no_answer(network):
    pool, puzzle = network.pool(), Puzzle("Alice pays Bob 44", hash="scrypt")
    faulty_miner(network, "ScryptScanner")
    client = network.submit("Alice pays Bob 44", 4000, "--hash", "scrypt")
    assert pool.wait_for("cheated", miner="faulty")["results"] <= 12  # All were of its trial.
    network.miner("honest")
    assert answer_of(client).nonce == min(range(4001), key=puzzle.digest)


def test_status_says_why_a_job_stands_still_with_only_such_a_miner(network):
    pool = network.pool()
    faulty_miner(network, "KernelScanner")
    detached = run_here("submit", network.address, "stands still", "--zeros", "15", "--detach")
    for _ in range(3):
        pool.wait_for("cheated")
    for job in (), (detached.output.strip(),):
        assert CAUGHT in " ".join(run_here("status", network.address, *job).output.split())
