"""The extras' tests run commands and nodes as those of the centre do."""

from tests.cli.conftest import run, run_process
from tests.processes.conftest import network

__all__ = ["network", "run", "run_process"]
