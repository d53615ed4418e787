"""Each default that follows the number of processors fits its limit. A job may lower them."""

import os
import re
import shlex
import socket
import subprocess
import sys

import pytest

from nonsuch.cli.commands import up
from nonsuch.fleets.processes import NODES_MAX
from nonsuch.search import machine
from nonsuch.search.choice import threads_or_default
from nonsuch.support.system.resource_limits import SLURM_VARIABLE, processor_count
from tests.machines.models import LIMITING_VARIABLES, NO_QUOTA, Machine, python
from tests.manual.test_readme import ROOT

COUNTED = "from nonsuch.search.machine import default_threads; print(default_threads())"


@pytest.fixture
def with_processors(monkeypatch: pytest.MonkeyPatch):
    def become(count: int) -> None:
        monkeypatch.setattr(machine, "processor_count", lambda: count)
        monkeypatch.setattr(machine, "processor_quota", lambda: count)

    return become


def test_up_uses_each_processor_and_leaves_room_for_more_miners(with_processors) -> None:
    for count in range(1, machine.THREADS_MAX + 1):
        with_processors(count)
        miners, threads = up._default_nodes_and_threads(None)
        assert miners <= NODES_MAX / 2
        assert count <= miners * threads < count + threads
        assert threads == 1 or count > up.USUAL_NODES_MAX
    assert up._default_nodes_and_threads(3) == (up.USUAL_NODES_MAX, 3)


@pytest.mark.parametrize("count", [1, 65, 257, 1920])
def test_a_node_may_pass_the_default_on_as_its_own_choice(with_processors, count: int) -> None:
    with_processors(count)
    threads = threads_or_default(None)
    assert threads_or_default(threads) == threads


@NO_QUOTA
@pytest.mark.posix
def test_the_model_holds_in_a_grandchild_and_slurm_limits_it(monkeypatch) -> None:
    Machine(128).install(monkeypatch)
    parent = "import subprocess, sys; subprocess.run([sys.executable, '-c', sys.argv[1]])"
    assert python(parent, COUNTED).stdout == "128\n"
    monkeypatch.setenv(SLURM_VARIABLE, "6")
    assert python(parent, COUNTED).stdout == "6\n"


@pytest.mark.parametrize("text", ["", "0", "-1", "four", "4(x2)", "²", "99999", "9" * 30])
def test_slurm_cannot_add_processors_or_take_all(monkeypatch: pytest.MonkeyPatch, text) -> None:
    monkeypatch.delenv(SLURM_VARIABLE, raising=False)
    count = processor_count()
    monkeypatch.setenv(SLURM_VARIABLE, text)
    assert processor_count() == count


@pytest.mark.linux
@pytest.mark.parametrize(
    ("variables", "count"),
    [
        ("NSLOTS=3", 3),
        ("NSLOTS=12 PE_HOSTFILE=hosts", 5),
        ("NSLOTS=12 PE_HOSTFILE=missing", 12),
        ("PBS_JOBID=7.head NCPUS=3", 3),
        ("NCPUS=3", 64),
        ("PBS_JOBID=7.head PBS_NUM_PPN=4 PBS_NP=8", 4),
        ("LSB_DJOB_NUMPROC=3", 3),
        ("LSB_DJOB_NUMPROC=12 LSB_MCPU_HOSTS='node1 8 node2 4 '", 4),
        ("LSB_DJOB_NUMPROC=12 LSB_MCPU_HOSTS='alias1 7 alias2 5'", 7),
        ("LSB_DJOB_NUMPROC=many LSB_MCPU_HOSTS=node2", 64),
        ("SLURM_CPUS_ON_NODE=8 SLURM_CPUS_PER_TASK=2", 2),
        ("SLURM_CPUS_ON_NODE=8 SLURM_TASKS_PER_NODE=8", 8),  # A batch script.
        ("SLURM_CPUS_ON_NODE=8 SLURM_STEP_TASKS_PER_NODE=16", 1),
        ("SLURM_CPUS_ON_NODE=8 SLURM_STEP_TASKS_PER_NODE=4(x3),2 SLURM_NODEID=2", 2),
        ("SLURM_CPUS_ON_NODE=8 SLURM_STEP_TASKS_PER_NODE=4(x3),2 SLURM_NODEID=3", 4),
    ],
)
def test_variables_limit_the_processors(monkeypatch, tmp_path, variables, count) -> None:
    hosts = "node1 7 all.q@node1 UNDEFINED", "node2.lan 3 all.q@node2 0,1", "node2 2 b.q@node2 0,2"
    (tmp_path / "hosts").write_text("\n".join(hosts))
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(socket, "gethostname", lambda: "node2.example.org")
    monkeypatch.setattr(os, "process_cpu_count", lambda: 64)
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: range(64), raising=False)
    for name in (*LIMITING_VARIABLES, "SLURM_STEP_TASKS_PER_NODE", "SLURM_NODEID"):
        monkeypatch.delenv(name, raising=False)
    for variable in shlex.split(variables):
        monkeypatch.setenv(*variable.split("="))
    assert processor_count() == count


@pytest.mark.linux
@pytest.mark.parametrize(
    ("options", "variable", "count"),
    [(("-X", "cpu_count=3"), "default", 3), ((), "3", 3), ((), "default", 64), ((), "100", 64)],
)
def test_pythons_own_count_limits_the_processors(monkeypatch, options, variable, count) -> None:
    for name in LIMITING_VARIABLES:
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("PYTHON_CPU_COUNT", variable)
    code = (
        "import os; os.sched_getaffinity = lambda _: range(64)\n"
        "from nonsuch.support.system.resource_limits import processor_count as n; print(n())"
    )
    assert int(subprocess.check_output([sys.executable, *options, "-c", code])) == count


def test_one_file_counts_processors_and_one_function_makes_defaults_of_them() -> None:
    def files_with(pattern: str) -> set[str]:
        files = (ROOT / "src" / "nonsuch").rglob("*.py")
        return {each.name for each in files if re.search(pattern, each.read_text(encoding="utf-8"))}

    assert files_with(r"cpu_count|sched_getaffinity|SLURM_CPUS") == {"resource_limits.py"}
    assert files_with(r"\bprocessor_count\(") == {"resource_limits.py", "machine.py"}
