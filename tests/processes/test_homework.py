"""COM-402's homework 9 with processes: a student's own miner among ours, and the Dockerfile."""

from __future__ import annotations

import importlib.metadata
import json
import os
import re
import shlex
import shutil
import socket
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

import nonsuch
from tests.helpers import controls
from tests.helpers.ports import free_ports
from tests.processes.conftest import EVENT_SECONDS, Network, Process
from tests.processes.test_gossip import TARGET, chain_of

EXAMPLE = Path(__file__).parents[2] / "examples" / "com402"
STUDENT = Path(__file__).parents[1] / "faces" / "homework" / "step_4_miner.py"


def test_a_student_s_miner_on_our_classes_takes_part(network: Network, tmp_path: Path) -> None:
    shutil.copytree(EXAMPLE / "miner", tmp_path / "miner")
    shutil.copy(STUDENT, tmp_path / "miner" / "miner.py")
    ports = free_ports(3)
    alice, bob, student = (f"127.0.0.1:{port}" for port in ports)
    own = subprocess.Popen(
        [sys.executable, "miner/miner.py", student, f"{alice},{bob}"],
        cwd=tmp_path,
        stdout=subprocess.PIPE,
        encoding="utf-8",
        start_new_session=True,  # with the processes that it starts
    )
    try:
        assert own.stdout is not None
        assert own.stdout.readline() == "listening\n"
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as stranger:
            stranger.sendto(b"not a block", ("127.0.0.1", ports[2]))
        options = ("--payload", "-", "--json", "--threads", "1", "--target", str(TARGET))
        second = network.start("gossip", bob, f"{alice},{student}", *options)
        second.wait_for("listening")
        first = network.start("gossip", alice, f"{bob},{student}", "genesis", *options)
        for process in (first, second):
            process.wait_for("block accepted", data="student 1")
        first.say("from alice")
        second.say("from bob")
        while not agree(json.loads(own.stdout.readline()), first, second):
            pass
    finally:
        controls.kill_all(own)
        own.wait(EVENT_SECONDS)
        own.stdout.close()


def agree(shown: list[str], *others: Process) -> bool:
    """Whether all chains are the same up to the lines of alice and bob."""
    if not {"from alice", "from bob"} <= set(shown):
        return False
    common = shown[: 1 + max(shown.index("from alice"), shown.index("from bob"))]
    return all(list(chain_of(each).values())[: len(common)] == common for each in others)


def make_wheel(folder: Path) -> None:
    """The wheel of this checkout, as `dev.py wheel` makes it, but without a download."""
    source = Path(nonsuch.__file__).parent
    installed = importlib.metadata.distribution("nonsuch")
    info = f"nonsuch-{installed.version}.dist-info"
    with zipfile.ZipFile(folder / f"nonsuch-{installed.version}-py3-none-any.whl", "w") as wheel:
        for path in source.rglob("*.py"):
            wheel.write(path, path.relative_to(source.parent))
        for name in ("METADATA", "WHEEL", "entry_points.txt"):
            wheel.writestr(f"{info}/{name}", installed.read_text(name) or "")
        names = [*wheel.namelist(), f"{info}/RECORD"]
        wheel.writestr(f"{info}/RECORD", "".join(f"{name},,\n" for name in names))


def make_python(folder: Path) -> Path:
    """A virtual environment with all packages of this one but Nonsuch. Returns its programs."""
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", folder], check=True)
    packages = folder / "packages"
    packages.mkdir()
    for each in Path(pytest.__file__).parents[1].iterdir():
        if not each.name.startswith("nonsuch"):
            (packages / each.name).symlink_to(each)
    (site,) = folder.glob("lib/python*/site-packages")
    (site / "packages.pth").write_text(f"{packages}\n")
    pip = folder / "bin" / "pip3"
    pip.write_text(f'#!/bin/sh\nexec {folder}/bin/python3 -m pip "$@"\n')
    pip.chmod(0o755)
    return folder / "bin"


@pytest.mark.posix
def test_the_steps_of_the_dockerfile_give_a_miner(tmp_path: Path) -> None:
    """Each step is done in a fresh folder, which stands for the root of the image."""
    context, root = tmp_path / "hw9", tmp_path / "image"
    shutil.copytree(EXAMPLE, context, ignore=shutil.ignore_patterns("*.whl", "__pycache__"))
    make_wheel(context)
    root.mkdir()
    programs = make_python(tmp_path / "python")
    variables = {"PATH": f"{programs}:{os.environ['PATH']}", "PIP_NO_INDEX": "1"}
    variables |= dict.fromkeys(
        ("PIP_NO_COMPILE", "PIP_NO_DEPS", "PIP_DISABLE_PIP_VERSION_CHECK"), "1"
    )

    def shell(command: str, folder: Path) -> str:
        in_image = re.sub(r"(?<= )/", f"{root}/", command)
        done = subprocess.run(
            ["sh", "-euc", in_image], cwd=folder, env=variables, capture_output=True, text=True
        )
        assert done.returncode == 0, (command, done.stderr)
        return done.stdout

    workdir, printed = root, ""
    for line in (context / "Dockerfile").read_text().splitlines():
        instruction, _, rest = line.partition(" ")
        if instruction == "COPY":
            source, target = rest.split()
            contents = f"{source}/." if (context / source).is_dir() else source
            shell(f"mkdir -p {target} && cp -r {contents} {target}", context)
        elif instruction == "WORKDIR":
            workdir = root / rest.lstrip("/")
        elif instruction == "RUN":
            shell(rest, workdir)
        elif instruction == "ENTRYPOINT":
            printed = shell(shlex.join(json.loads(rest)), workdir)
        else:
            assert instruction in ("", "#", "FROM")
    assert "ADDRESS PEERS [genesis]" in printed
    # The handout's own Dockerfile starts the file itself.
    assert shell("./miner.py", workdir) == printed
