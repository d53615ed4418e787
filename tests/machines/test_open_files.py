"""With few open files, a command raises its limit or does less at a time. No mark is lost."""

import contextlib
import http.client
import shutil
import sys
from pathlib import Path

import pytest

from tests.helpers.ports import free_port
from tests.machines.models import NO_QUOTA, Machine, python
from tests.manual.test_readme import ROOT
from tests.processes.test_up import HAPPENS_SECONDS, Command

pytestmark = [pytest.mark.posix, pytest.mark.slow]

LIMITS = "import resource; print(*resource.getrlimit(resource.RLIMIT_NOFILE))"
CHILD = f"import subprocess, sys; subprocess.run([sys.executable, '-c', {LIMITS!r}])"
RAISES = "from nonsuch.support.system.open_files import open_files_max; open_files_max(400)"


@pytest.fixture
def on(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.chdir(ROOT)
    return lambda **values: Machine(**values).install(monkeypatch)


def test_a_child_in_the_model_inherits_the_limits_also_a_raised_one(on) -> None:
    on(soft_files=256, hard_files=300)
    assert python(CHILD).stdout == "256 300\n"
    assert python(f"{RAISES}; {CHILD}").stdout == "300 300\n"


# Checks.


def verdicts(*calls: int) -> list[str]:
    done = python(
        "import runpy; runpy.run_module('tests.machines.callers', {}, '__main__')", *calls
    )
    assert done.stderr == ""
    return done.stdout.splitlines()


def test_the_checker_raises_its_limit(on) -> None:
    on(soft_files=128)
    assert verdicts(150) == ["right"]


def test_steps_that_do_not_fit_together_run_alone(on) -> None:
    on(hard_files=128)
    assert verdicts(50, 50, 50) == ["right"] * 3


def test_a_step_that_does_not_fit_alone_cannot_tell_and_spoils_no_other(on) -> None:
    on(hard_files=128)
    assert verdicts(110, 5) == [
        "cannot tell The checker needs more files for this step; the system allows this process"
        " 128 open files: raise that limit (ulimit -n).",
        "right",
    ]


@NO_QUOTA
@pytest.mark.parametrize(
    ("limit", "pace"),
    [({"soft_files": 256}, "8 at a time"), ({"hard_files": 1024}, "2 at a time and not 8; the")],
)
def test_eight_peers_get_their_marks(on, tmp_path: Path, limit, pace: str) -> None:
    resource = pytest.importorskip("resource")
    if resource.getrlimit(resource.RLIMIT_NOFILE)[1] in range(4096):
        pytest.skip("the real hard limit is lower than the model needs")
    on(processors=128, **limit)
    for student in range(8):
        (folder := tmp_path / "class" / f"100000{student}").mkdir(parents=True)
        shutil.copy(ROOT / "tests/extras/homework/solutions/peer.py", folder)
    options = "--submissions", tmp_path / "class", "--only", "speaks"
    command = "check", "peer", *options, "--", sys.executable, "-S", "peer.py"
    done = python("from nonsuch.cli import main; raise SystemExit(main())", *command)
    assert done.stderr.startswith(f"nonsuch: checking 8 submissions, {pace}")
    assert "8 rows: 8 right." in done.stdout


# Worker processes.

WORKERS = """
import sys
from nonsuch.support.subprocesses.executor import WorkerPool
pool = WorkerPool(int(sys.argv[1]))
pool.wait_until_ready()
files = [open(sys.executable, "rb") for _ in range(32)]
print(pool.slots())
pool.close()
"""


def test_workers_raise_the_limit(on) -> None:
    on(soft_files=32)
    done = python(WORKERS, 3)
    assert (done.stdout, done.stderr) == ("3\n", "")


def test_workers_are_fewer_and_leave_files_for_the_program(on) -> None:
    on(hard_files=70)
    done = python(WORKERS, 128)
    assert 1 < int(done.stdout) < 5
    (warning,) = done.stderr.splitlines()
    assert warning.startswith("going on with fewer: 128 processes need more files; the system")


# Dashboards.


def test_a_dashboard_serves_the_six_connections_of_a_browser(on, tmp_path: Path) -> None:
    on(hard_files=256)
    with contextlib.ExitStack() as stack:
        up = Command(tmp_path, "up", "--sim", "--nodes", "2", "--port", str(free_port()))
        stack.callback(up.close)
        up.open()
        browser = [
            http.client.HTTPConnection("127.0.0.1", up.port, HAPPENS_SECONDS) for _ in range(6)
        ]
        for connection in browser:
            stack.callback(connection.close)
            connection.request("GET", "/api/stream")
            assert connection.getresponse().status == 200
        up.stop()
