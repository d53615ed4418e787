"""`.ci/run` on other systems. Its steps are stand-ins, but those that refuse a system are real.

`NONSUCH_TESTS_BASH` names another shell for it, such as a bash 3.2.
"""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.macos.conftest import MODEL
from tests.test_readme import ROOT

BASH = os.environ.get("NONSUCH_TESTS_BASH") or shutil.which("bash", path="/bin")
SCRIPT = ROOT / ".ci" / "run"

pytestmark = [
    pytest.mark.posix,
    pytest.mark.slow,
    pytest.mark.skipif(not (BASH and SCRIPT.exists()), reason="there is no bash, or no .ci/run"),
]

ON_A_MAC = f"""
    *"dev.py windows"* | *--macos*) PYTHONPATH='{MODEL}' exec '{sys.executable}' "$@" ;;
    *realnode*) exit 69 ;;
"""


def ci_run(folder: Path, system: str, machine: str, steps: str, *, is_root_in_ci: bool = False):
    """`steps` are cases of a shell for the arguments of Python. All other steps pass."""
    programs = {
        "python3": f'case "$*" in {steps}\n esac',
        "uname": f'if [ "$1" = -m ]; then echo {machine}; else echo {system}; fi',
        "id": "echo 0",
        "apt-get": "",
        "micromamba": "",
    }
    for name, text in programs.items():
        (folder / name).write_text(f"#!/bin/sh\n{text}\n")
        (folder / name).chmod(0o755)
    variables = {"PATH": f"{folder}:{os.defpath}", "TMPDIR": str(folder)}
    variables |= {"CI": "true"} if is_root_in_ci else {}
    return subprocess.run(
        [BASH, SCRIPT], env=variables, capture_output=True, text=True, check=False
    )


def not_run(done) -> list[str]:
    return re.findall(
        r"^== not run on this machine: python3 dev.py (\w+)", done.stdout, re.MULTILINE
    )


def test_it_passes_on_a_mac_and_names_the_steps_that_have_not_run(tmp_path: Path) -> None:
    done = ci_run(tmp_path, "Darwin", "arm64", ON_A_MAC)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "windows needs Linux" in done.stdout
    assert not_run(done) == ["realnode", "windows"]
    assert "dev.py test --without-llvmlite" in done.stdout


def test_a_failed_step_fails_it_on_a_mac_too(tmp_path: Path) -> None:
    assert ci_run(tmp_path, "Darwin", "arm64", "*realnode*) exit 1 ;;").returncode == 1


@pytest.mark.parametrize(
    ("machine", "lacking", "code"),
    [("aarch64", "windows", 0), ("x86_64", "windows", 69), ("aarch64", "realnode", 69)],
)
def test_in_ci_on_linux_only_arm64_may_lack_wine(tmp_path: Path, machine, lacking, code) -> None:
    steps = f'*"dev.py {lacking}"*) exit 69 ;;'
    done = ci_run(tmp_path, "Linux", machine, steps, is_root_in_ci=True)
    assert done.returncode == code, done.stdout + done.stderr
    assert not_run(done) == ([] if code else [lacking])


def test_it_has_nothing_that_the_bash_of_macos_lacks() -> None:
    """That is bash 3.2. With `set -u`, it also ends at an empty array."""
    code = re.sub(r"(?m)^\s*#.*", "", SCRIPT.read_text(encoding="utf-8"))
    arrays, later = r"\[[@*]\]", r"mapfile|readarray|declare -A|wait -n|\|&|&>>|;;&|\$\{\w+[,^@]"
    assert re.findall(f"{arrays}|{later}", code) == []
