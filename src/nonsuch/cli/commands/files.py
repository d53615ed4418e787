"""`nonsuch files`: write a script, a unit or a manifest that the documentation names."""

from __future__ import annotations

import difflib
import os
import sys
from importlib import resources
from pathlib import Path
from typing import Annotated, NamedTuple

from nonsuch import LocalError
from nonsuch.cli.options import argument, flag, option
from nonsuch.cli.terminal import output, printable
from nonsuch.errors import as_local_error
from nonsuch.support.system import programs, quoting
from nonsuch.support.system.durable_files import has_content, write_common
from nonsuch.support.text.program_name import program
from nonsuch.support.text.rows import align_columns


class Sample(NamedTuple):
    """A file of `samples/`. If it `is_program`, it is written so that a shell can start it."""

    summary: str
    is_program: bool = False


SAMPLES = {
    "liar.py": Sample("A miner that hides half of its shares", True),
    "rewrite_history.py": Sample("An attack on a blockchain whose proofs ignore its content", True),
    "majority.py": Sample("A 51 % attack, simulated", True),
    "kills.py": Sample("A simulated pool's time to an answer while its miners crash", True),
    "form.py": Sample("A form that asks for a proof, and what the proof costs", True),
    "pool_client.py": Sample("A program that submits a job to a pool", True),
    "web_service.py": Sample("A web service that keeps its jobs in a pool", True),
    "double_spend.py": Sample("A double spend at real peers", True),
    "own_node.py": Sample("A server and a client of your own", True),
    "own_scenario.py": Sample("A simulation of your own", True),
    "patient.py": Sample("An attack of your own, for a study"),
    "quiet.py": Sample("A node of your own, for a simulated network"),
    "miner.py": Sample("A first miner for a contest, in Python"),
    "miner.mjs": Sample("A first miner for a contest, in JavaScript"),
    "Miner.java": Sample("A first miner for a contest, in Java"),
    "miner.c": Sample("A first miner for a contest, in C with OpenSSL"),
    "miner.sh": Sample("A first miner for a contest, for a shell with nc"),
    "talk.py": Sample("A way to type lines to a contest without nc"),
    "gossip_miner.py": Sample("Starter code of a gossip miner, for homework"),
    "pool_miner.py": Sample("Starter code of a pool's miner, for homework"),
    "setup.sh": Sample("The installation of Nonsuch, for Gradescope"),
    "run_autograder": Sample("The check of one submission, for Gradescope"),
    "nonsuch-pool.service": Sample("A pool as a systemd service"),
    "nonsuch-miner.service": Sample("A pool's miner as a systemd service"),
    "nonsuch-bitcoin.service": Sample("A Bitcoin pool as a systemd service"),
    "nonsuch-bitcoin.xml": Sample("A Bitcoin pool as a scheduled task of Windows"),
    "nonsuch-alarms.yaml": Sample("Alerting rules for Prometheus"),
    "kubernetes.yaml": Sample("A Dask cluster and its miner, for Kubernetes"),
}

SIMILARITY_MIN = 0.75
"""`from` is this similar to `form`, and `later` is less similar to `liar`."""


def files(
    name: Annotated[
        str | None,
        argument("NAME", "File to write; without it, a list of all", choices=SAMPLES.keys),
    ] = None,
    to: Annotated[Path, option("FOLDER", "Folder for the file", usual="this folder")] = Path(),
    force: Annotated[bool, flag("Permission to replace a changed file", "--force")] = False,
) -> int:
    """After a script, it prints the command that runs it with the Python of this installation.

    Example: nonsuch files form.py
    """
    if name is None:
        _list_sample_files()
        return 0
    sample, path = _find_sample(name), to / name
    first_line = programs.shebang_line() if sample.is_program else b""
    content = (resources.files("nonsuch") / "samples" / name).read_bytes()
    _save_sample(path, first_line + content, force)
    message = f"wrote {path}"
    if sample.is_program:
        is_executable = bool(first_line) and programs.try_make_executable(path)
        python = programs.short_name(sys.executable)
        start = [os.path.join(os.curdir, path)] if is_executable else [python, str(path)]  # noqa: PTH118
        message += f"; to run it: {quoting.join_command(start)}"
    output.print(printable(message))
    return 0


def _list_sample_files() -> None:
    output.print(align_columns([(name, sample.summary) for name, sample in SAMPLES.items()]))
    output.print(f"\n`{program()} files NAME` writes one into this folder.")


def _find_sample(name: str) -> Sample:
    if name in SAMPLES:
        return SAMPLES[name]
    stems = {Path(file).stem: file for file in reversed(SAMPLES)}  # The first one of a stem counts.
    similar = difflib.get_close_matches(Path(name).stem, stems, n=1, cutoff=SIMILARITY_MIN)
    cased = [file for file in SAMPLES if file.lower() == name.lower()]
    meant = cased or [stems[stem] for stem in similar]
    guess = f" (did you mean {meant[0]}?)" if meant else ""
    raise LocalError(f"unknown file {name!r}{guess}; nonsuch files lists all names")


def _save_sample(path: Path, data: bytes, force: bool) -> None:
    with as_local_error(f"cannot write {path}"):
        if not path.parent.is_dir():
            raise LocalError(f"--to needs a folder that exists, not '{path.parent}'")
        # People edit these files.
        if not force and path.exists() and not has_content(path, data):
            raise LocalError(
                f"{path} exists and differs; --force replaces it, and --to names another folder"
            )
        write_common(path, data)
