"""Runs `nonsuch` on that machine in a process of `tests/processes/ready.py`, which is a fork."""

import runpy
from pathlib import Path

runpy.run_path(str(Path(__file__).with_name("machine_model.py")))["change"]()
runpy.run_module("nonsuch", run_name="__main__", alter_sys=True)
