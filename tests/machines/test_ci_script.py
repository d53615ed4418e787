"""`.ci/run` with failures, and on other systems. Its steps are stand-ins, except for refusals.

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
from tests.manual.test_readme import ROOT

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


def ci_run(folder, system, machine, steps, *, is_root_in_ci=False, options=("--full",)):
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
        [BASH, SCRIPT, *options], env=variables, capture_output=True, text=True, check=False
    )


def steps_with(result: str, done) -> list[str]:
    """The arguments of dev.py in the lines of the summary that have this result."""
    summary = done.stdout.partition("\n== all steps\n")[2]
    return re.findall(rf"(?m)^== +\d+ s  {result}: python3 dev.py (.+)", summary)


def not_run(done) -> list[str]:
    return [line.split()[0] for line in steps_with("not run on this machine", done)]


@pytest.mark.parametrize("options", [(), ("--full",)])
def test_the_checks_come_first_and_a_failed_step_hides_no_other(tmp_path, options):
    good = ci_run(tmp_path, "Linux", "x86_64", "", options=options)
    bad = ci_run(tmp_path, "Linux", "x86_64", "dev.py*) exit 3 ;;", options=options)
    assert (good.returncode, bad.returncode) == (0, 3)
    assert steps_with("ok", good)[:2] == ["check --isolated", "test"]
    assert sorted(steps_with("FAILED with status 3", bad)) == sorted(steps_with("ok", good))


@pytest.mark.parametrize("options", [(), ("--full",)])
def test_nothing_runs_beside_wine_and_the_tests_of_check(tmp_path, options):
    steps = """*package) sleep 0.3; touch "$TMPDIR/ended" ;;
        *"--rest tests/extras/homework" | *windows*) test -e "$TMPDIR/ended" ;;"""
    done = ci_run(tmp_path, "Linux", "x86_64", steps, options=options)
    assert done.returncode == 0
    assert "--rest tests/extras/homework" in done.stdout


def failing(kinds: str, status: int = 1) -> str:
    """The case for a quick run in which tests of these kinds fail."""
    lines = (f"'{kind} a.log t.py::t[{n} *]'" for n, kind in enumerate(kinds.split()))
    listing = f'printf "%s\\n" {" ".join(lines)} >"$NONSUCH_TESTS_FAILED"'
    return f'"dev.py test") {listing}; exit {status} ;;'


def test_three_tests_in_real_time_are_repeated_once_and_named_as_flaky(tmp_path):
    done = ci_run(tmp_path, "Linux", "x86_64", failing("real-time " * 3), options=())
    assert done.returncode == 0
    tests = [f"t.py::t[{number} *]" for number in range(3)]
    assert steps_with("ok", done)[-3:] == [f"test -n 0 {test}" for test in tests]
    assert done.stdout.splitlines()[-7:-1] == [
        line for test in tests for line in (f"== FLAKY, find its cause: {test}", "   log: a.log")
    ]


@pytest.mark.parametrize(
    ("steps", "options", "repeats"),
    [
        pytest.param(failing("real-time " * 4), (), 0, id="too many"),
        pytest.param(failing("real-time final"), (), 0, id="virtual time"),
        pytest.param(failing("real-time"), ("--full",), 0, id="full"),
        pytest.param(failing("real-time", 2), (), 0, id="pytest has stopped early"),
        pytest.param(failing("real-time") + "*package) exit 1 ;;", (), 0, id="another step"),
        pytest.param(failing("real-time") + "*t.py::t*) exit 1 ;;", (), 1, id="fails again"),
    ],
)
def test_other_failures_fail_the_run(tmp_path, steps, options, repeats):
    done = ci_run(tmp_path, "Linux", "x86_64", steps, options=options)
    assert done.returncode != 0
    assert done.stdout.count("== python3 dev.py test -n 0 t.py") == repeats
    assert "FLAKY" not in done.stdout


def test_an_unknown_argument_runs_nothing(tmp_path):
    done = ci_run(tmp_path, "Linux", "x86_64", "", options=("--ful",))
    assert (done.returncode, done.stdout) == (2, "")
    assert "unknown arguments: --ful; give none, or --full" in done.stderr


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


@pytest.mark.parametrize(
    ("options", "is_root_in_ci", "is_needed"),
    [(("--full",), True, True), (("--full",), False, False), ((), True, False), ((), False, False)],
)
def test_only_the_full_run_of_ci_fails_without_namespaces(
    tmp_path, options, is_root_in_ci, is_needed
):
    steps = '*"dev.py test --rest"* | *--ci*) echo "needs $NONSUCH_TESTS_NEED" ;;'
    done = ci_run(tmp_path, "Linux", "x86_64", steps, is_root_in_ci=is_root_in_ci, options=options)
    needs = re.findall("(?m)^needs .*", done.stdout)
    assert {"namespaces" in line.split() for line in needs} == {is_needed}


def test_it_has_nothing_that_the_bash_of_macos_lacks() -> None:
    """That is bash 3.2. With `set -u`, it also ends at an empty array."""
    code = re.sub(r"(?m)^\s*#.*", "", SCRIPT.read_text(encoding="utf-8"))
    arrays, later = r"\[[@*]\]", r"mapfile|readarray|declare -A|wait -n|\|&|&>>|;;&|\$\{\w+[,^@]"
    assert re.findall(f"{arrays}|{later}", code) == []
