"""Machines unlike the one that runs the tests. `model/machine_model.py` says what they change."""

import os
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

import pytest

from nonsuch.support.system.resource_limits import SLURM_VARIABLE, processor_quota
from tests.processes import ready

MODEL = Path(__file__).parent / "model"

LIMITING_VARIABLES = (
    *(SLURM_VARIABLE, "SLURM_CPUS_ON_NODE", "PYTHON_CPU_COUNT", "NSLOTS", "PE_HOSTFILE"),
    *("NCPUS", "PBS_JOBID", "PBS_NUM_PPN", "LSB_DJOB_NUMPROC", "LSB_MCPU_HOSTS"),
)

NO_QUOTA = pytest.mark.skipif(
    processor_quota() < 2048, reason="the model cannot lift this container's limit on processors"
)


class Machine(NamedTuple):
    """A value of 0 stays as on the real machine."""

    processors: int = 0
    soft_files: int = 0
    hard_files: int = 0

    def __str__(self) -> str:
        return "-".join(f"{name}={value}" for name, value in self._asdict().items() if value)

    def install(self, monkeypatch: pytest.MonkeyPatch) -> None:
        """Give this machine to all processes that the test starts, and to their children."""
        if sys.platform == "linux":
            ready._waiting()  # It serves later tests too, so it must begin on the real machine.
        monkeypatch.setenv("PYTHONPATH", str(MODEL), prepend=os.pathsep)
        monkeypatch.setenv(ready.PROGRAM_VARIABLE, str(MODEL / "machine_command.py"))
        for name in LIMITING_VARIABLES:
            monkeypatch.delenv(name, raising=False)
        for name, value in self._asdict().items():
            if value:
                monkeypatch.setenv(f"MODEL_{name.upper()}", str(value))


def python(code: str, *arguments: object) -> subprocess.CompletedProcess[str]:
    """Run a script to its end, which must be a good one."""
    command = [sys.executable, "-c", code, *map(str, arguments)]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done
