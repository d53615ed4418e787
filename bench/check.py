"""Measure how long `nonsuch check` takes for correct programs, and show each verdict but "right".

    python3 dev.py bench check             all roles, about five minutes
    python3 dev.py bench check --busy 6    beside 6 processes that never sleep
    python3 dev.py bench check peer race   these roles only
    python3 dev.py bench check --mutants 100
                                           which of 100 changed programs per role lose points

Each role checks the small Python program of the tests, and our own node. The exit code is 1 if a
program is called wrong.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
NONSUCH = [sys.executable, "-m", "nonsuch"]
ENDLESS = [sys.executable, "-c", "while True: pass"]

CHECKS = (
    ("gossip --target 2**239", "gossip.py floods {target}", "gossip --target {target}"),
    ("gossip", "gossip.py floods {target}", "gossip"),
    ("peer", "peer.py right", "peer --dialect text --journal off"),
    ("peer", "peer.py pickle", "peer --dialect pickle --journal off"),
    ("pool", "liteminer.py pool right", "pool --port 0 --liteminer {port} --journal off"),
    ("miner", "liteminer.py miner right", "miner {address} --liteminer"),
    ("client", "liteminer.py client right", "submit {address} {text} --upto {upto} --liteminer"),
    ("coordinator", "coordinator.py right {port}", "coordinator --port {port} --journal off"),
    ("agent", "agent.py right {port}", "agent {address}"),
    ("race --target 2**248", "race.py right {port}", "race --port {port} --difficulty 1"),
    ("contest", "contest.py right", "miner {address} --name {code}"),
)
"""The role with its options, the program of the tests, and our own command."""


def checked(role: str, command: list[str]) -> tuple[str, list[str]]:
    """The seconds of a check, and its findings."""
    with tempfile.TemporaryDirectory() as folder:
        words = [*NONSUCH, "check", *role.split(), "--json", "--", *command]
        done = subprocess.run(words, cwd=folder, stdout=subprocess.PIPE, check=False)
    report = json.loads(done.stdout)
    found = [each for each in report["steps"] if each["verdict"] not in ("right", "skipped")]
    lines = [f"{e['verdict']} {e['step']}: {e['text']} ({shlex.join(command[1:])})" for e in found]
    return f"{report['seconds']:.0f} s", lines


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("roles", nargs="*")
    parser.add_argument("--busy", type=int, default=0, metavar="N")
    parser.add_argument("--mutants", type=int, metavar="N")
    parser.add_argument("--solutions", type=Path, default=ROOT / "bench" / "solutions")
    parser.add_argument("--seed", type=int, default=1, help="of the sample of mutants")
    parser.add_argument("--matching", action="append", default=[], help="text in a mutant's change")
    arguments = parser.parse_args()
    if arguments.mutants is not None:
        from mutants import Sample, measure  # dev.py installs mutmut only for this option.

        sample = Sample(arguments.solutions, arguments.mutants, arguments.seed, arguments.matching)
        measure(arguments.roles, sample)
        return 0
    findings: list[str] = []
    with contextlib.ExitStack() as stack:
        for _ in range(arguments.busy):
            # Linux may share processors by session, and each checked program has its own.
            busy = stack.enter_context(subprocess.Popen(ENDLESS, start_new_session=True))
            stack.callback(busy.kill)
        print(f"{'role':24}{'Python':>8}{'Nonsuch':>9}")
        for role, program, ours in CHECKS:
            if arguments.roles and role.split()[0] not in arguments.roles:
                continue
            name, *habits = program.split()
            script = str(ROOT / "tests" / "extras" / "homework" / "programs" / name)
            first, found = checked(role, [sys.executable, script, *habits])
            second, more = checked(role, [*NONSUCH, *ours.split()])
            print(f"{role:24}{first:>8}{second:>9}", *found, *more, sep="\n  ", flush=True)
            findings += (*found, *more)
    return any(each.startswith("wrong") for each in findings)


if __name__ == "__main__":
    sys.exit(main())
