"""dev.py on a fresh machine, told with real processes on a very small project.

The project has no dependencies, and its build backend is one file beside it, so that everything
is really made, installed and run, and nothing is downloaded.
"""

from __future__ import annotations

import ast
import contextlib
import json
import os
import re
import runpy
import shlex
import shutil
import signal
import subprocess
import sys
import tomllib
import zipfile
from pathlib import Path

import pytest
from packaging import tags
from packaging.requirements import Requirement

from tests.helpers.controls import WINDOWS
from tests.helpers.ports import free_port
from tests.windows import consoles

DEV = Path(__file__).parents[2] / "dev.py"

SECONDS_MAX = 240
"""An environment takes about four seconds, and ten times that on a busy machine."""

PYPROJECT = """
[build-system]
requires = []
build-backend = "backend"
backend-path = ["build"]

[project]
name = "nonsuch"
version = "0"

[dependency-groups]
dev = []
"""

BACKEND = '''
import zipfile
from pathlib import Path

def build_editable(wheel_directory, config_settings=None, metadata_directory=None):
    """The smallest wheel there can be: a script's entry point and a path to the source."""
    info = "nonsuch-0.dist-info/"
    files = {
        "nonsuch.pth": str(Path(__file__).parents[1] / "src"),
        info + "METADATA": "Metadata-Version: 2.1\\nName: nonsuch\\nVersion: 0\\n",
        info + "WHEEL": "Wheel-Version: 1.0\\nRoot-Is-Purelib: true\\nTag: py3-none-any\\n",
        info + "entry_points.txt": "[console_scripts]\\nnonsuch = nonsuch:main\\n",
    }
    files[info + "RECORD"] = "".join(f"{name},,\\n" for name in [*files, info + "RECORD"])
    with zipfile.ZipFile(f"{wheel_directory}/nonsuch-0-py3-none-any.whl", "w") as wheel:
        for name, text in files.items():
            wheel.writestr(name, text)
    return "nonsuch-0-py3-none-any.whl"

build_wheel = build_editable
'''

PROGRAM = """
import os
import signal
import sys
import time

def main():
    pressed = []
    signal.signal(signal.SIGINT, lambda *_: pressed.append(True))
    print("nonsuch", *sys.argv[1:], flush=True)
    if sys.argv[1:] == ["name"]:
        print(os.environ["NONSUCH_PROGRAM"])
    if sys.argv[1:] == ["wait"]:
        while not pressed:
            time.sleep(0.01)
        time.sleep(0.5)  # After Ctrl-C, `subprocess` waits only 0.25 s for a child.
        print("saved")
        return 130
    return 7

if __name__ == "__main__":
    sys.exit(main())
"""

PYTHON = ".venv/Scripts/python.exe" if WINDOWS else ".venv/bin/python"

pytestmark = pytest.mark.timeout(2 * SECONDS_MAX)


class Checkout:
    """A folder with dev.py and a very small project."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.variables = {"PATH": str(folder), "HOME": str(folder)}
        if WINDOWS:
            needed = ("SYSTEMROOT", "PATHEXT", "TEMP", "USERPROFILE", "LOCALAPPDATA")
            self.variables |= {name: os.environ[name] for name in needed}

    def fill(self) -> Checkout:
        """Write the files."""
        folder = self.folder
        shutil.copy(DEV, folder)
        (folder / "build").mkdir()
        (folder / "src").mkdir()
        for name, text in (
            ("pyproject.toml", PYPROJECT),
            ("build/backend.py", BACKEND),
            ("src/nonsuch.py", PROGRAM),
            # Students may have files with the names of modules of Python. These must not run.
            *((f"{name}.py", "raise SystemExit(99)") for name in ("random", "token", "types")),
        ):
            (folder / name).write_text(text, encoding="utf-8")
        return self

    def start(self, *arguments: str) -> subprocess.Popen[str]:
        """Start dev.py as a shell with nothing else on its path would: there is no uv."""
        return consoles.start(
            [sys.executable, "dev.py", *arguments],
            cwd=self.folder,
            env=self.variables,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            encoding="utf-8",
        )

    def dev(self, *arguments: str) -> tuple[int, str, str]:
        """Run dev.py to its end: exit code, standard output, standard error."""
        process = self.start(*arguments)
        output, errors = process.communicate(timeout=SECONDS_MAX)
        return process.returncode, output, errors

    @property
    def stamp(self) -> Path:
        return self.folder / ".venv" / "nonsuch-stamp.json"

    def leave_unfinished(self) -> None:
        """Leave an environment as an interrupted set-up and an upgrade of Python leave it."""
        python = self.folder / PYTHON
        python.parent.mkdir(parents=True)
        if not WINDOWS:  # There it is no link.
            python.symlink_to("/gone/with/the/upgrade/python")
        self.stamp.write_text("{ half a sta", encoding="utf-8")

    def add_uv(self) -> None:
        """Put uv on the path."""
        found = Path(shutil.which("uv") or pytest.skip("there is no uv"))
        (shutil.copy if WINDOWS else os.symlink)(found, self.folder / found.name)

    def waiting(self) -> subprocess.Popen[str]:
        """A command that runs until Ctrl-C."""
        process = self.start("run", "wait")
        assert process.stdout.readline() == "nonsuch wait\n"
        return process

    def forget_group(self) -> None:
        """Leave the environment as `run` makes it, which does not install the group."""
        found = json.loads(self.stamp.read_text())
        found.pop("dev group", None)
        self.stamp.write_text(json.dumps(found), encoding="utf-8")


@pytest.fixture
def fresh(tmp_path: Path) -> Checkout:
    return Checkout(tmp_path).fill()


@pytest.fixture(scope="module")
def checkout(tmp_path_factory: pytest.TempPathFactory) -> Checkout:
    """A checkout whose environment two commands have made, started at the same time.

    They find one whose set-up did not finish, and whose Python is gone.
    """
    folder = tmp_path_factory.mktemp("checkout") / ("Jiří Novák" if WINDOWS else "")
    folder.mkdir(exist_ok=True)
    checkout = Checkout(folder).fill()
    checkout.leave_unfinished()
    processes = [checkout.start("run", name) for name in ("one", "two")]
    outputs = [process.communicate(timeout=SECONDS_MAX) for process in processes]
    assert [process.returncode for process in processes] == [7, 7], outputs
    assert [output for output, _ in outputs] == ["nonsuch one\n", "nonsuch two\n"]
    again = "dev.py: making .venv again, for its set-up did not finish\n"
    makers = [errors for _, errors in outputs if again in errors]
    assert len(makers) == 1, outputs
    return checkout


def test_when_all_is_ready_only_the_command_speaks(checkout: Checkout) -> None:
    assert checkout.dev("run", "a", "b c", "--help") == (7, "nonsuch a b c --help\n", "")


def test_the_program_knows_what_people_type_to_start_it(checkout: Checkout) -> None:
    assert checkout.dev("run", "name")[1].endswith(" dev.py run\n")


TASK_FILES = [
    path
    for task in ("pool", "race", "comp3221", "com402", "coordinator")
    for path in sorted((DEV.parent / "examples" / task).rglob("*.py"))
]

IN_EXAMPLE = """
import os, subprocess, nonsuch
print(os.environ["NONSUCH_PROGRAM"].split()[1:], os.path.basename(os.getcwd()), flush=True)
subprocess.run([sys.executable, "-P", "-m", "nonsuch", "child"])
print(sys.executable, flush=True)
sys.exit(nonsuch.main())
"""


def without_packages(
    checkout: Checkout, *arguments: str | Path, folder: Path | None = None, **variables: str
) -> tuple[int, str, str]:
    command, folder = [sys.executable, "-S", *arguments], folder or checkout.folder / "build"
    options = {"cwd": folder, "env": checkout.variables | variables, "encoding": "utf-8"}
    done = subprocess.run(command, capture_output=True, check=False, **options)
    return done.returncode, done.stdout, done.stderr


def beginning_of(task_file: Path, checkout: Checkout) -> Path:
    """A copy in the small checkout, which goes on with `IN_EXAMPLE` after it has found Nonsuch."""
    (checkout.folder / "src" / "nonsuch").mkdir(exist_ok=True)
    beginning, call, _ = task_file.read_text(encoding="utf-8").partition('run_name="example")')
    copy = checkout.folder / task_file.relative_to(DEV.parent)
    copy.parent.mkdir(parents=True, exist_ok=True)
    copy.write_text(beginning + call + IN_EXAMPLE, encoding="utf-8")
    return copy


@pytest.mark.parametrize("path", TASK_FILES, ids=lambda path: path.name)
def test_a_file_of_a_task_uses_the_environment_of_its_checkout(checkout: Checkout, path) -> None:
    code, output, errors = without_packages(checkout, beginning_of(path, checkout), "a", "b c")
    hints, child, python, arguments = output.splitlines()
    assert (code, errors, child, arguments) == (7, "", "nonsuch child", "nonsuch a b c")
    assert hints == f"{[shlex.quote(str(Path('../dev.py'))), 'run']} build"
    assert Path(python) == checkout.folder / PYTHON


@pytest.mark.parametrize("path", TASK_FILES, ids=lambda path: path.name)
def test_such_a_file_uses_it_also_if_dev_py_has_started_it(checkout: Checkout, path) -> None:
    """It inherits the path of the source, but not that of the packages."""
    program, source = beginning_of(path, checkout), str(checkout.folder / "src")
    code, output, errors = without_packages(checkout, program, PYTHONPATH=source)
    assert (code, errors) == (7, "")
    assert Path(output.splitlines()[2]) == checkout.folder / PYTHON


@pytest.mark.parametrize("path", TASK_FILES, ids=lambda path: path.name)
@pytest.mark.parametrize("first", ["pass", "import nonsuch"])
def test_a_folder_named_nonsuch_is_not_the_package(checkout: Checkout, path, first, tmp_path):
    (tmp_path / "nonsuch").mkdir()
    script = f"import runpy, sys; {first}; runpy.run_path(sys.argv.pop())"
    program = beginning_of(path, checkout)
    code, output, errors = without_packages(checkout, "-c", script, program, folder=tmp_path)
    assert (code, errors, output.splitlines()[-1]) == (7, "", "nonsuch")


def test_a_child_with_another_python_does_not_make_the_environment_again(checkout: Checkout):
    program, before = beginning_of(TASK_FILES[0], checkout), checkout.stamp.read_bytes()
    other = json.dumps(json.loads(before) | {"Python": "3.13.0 in /elsewhere"}).encode()
    inherited = {"PYTHONPATH": str(checkout.folder / "src"), "NONSUCH_PROGRAM": "parent"}
    script = "import runpy, sys; runpy.run_path(sys.argv.pop())"
    with contextlib.ExitStack() as restoring:
        restoring.callback(checkout.stamp.write_bytes, before)
        checkout.stamp.write_bytes(other)
        code, output, errors = without_packages(checkout, program, "a", **inherited)
        assert (code, errors, output.splitlines()[-1]) == (7, "", "nonsuch a")
        # A user's script cannot start again: its first lines would run twice.
        code, _, errors = without_packages(checkout, "-c", script, program, **inherited)
        assert (code, ".venv is in use with another Python" in errors) == (2, True)
        assert checkout.stamp.read_bytes() == other


@pytest.mark.parametrize("path", TASK_FILES, ids=lambda path: path.name)
def test_a_copy_of_such_a_file_says_what_to_install(fresh: Checkout, path) -> None:
    code, output, errors = without_packages(fresh, shutil.copy(path, fresh.folder / "build"))
    assert (code, output, errors.count("\n")) == (1, "", 1)
    assert "pip install ." in errors


@pytest.mark.slow
def test_a_file_of_a_task_makes_the_environment_or_says_why_it_cannot(fresh: Checkout) -> None:
    program, backend = beginning_of(TASK_FILES[0], fresh), fresh.folder / "build" / "backend.py"
    backend.write_text("raise SystemExit(5)", encoding="utf-8")
    code, output, errors = without_packages(fresh, program)
    assert (code, output) == (2, "")
    assert "dev.py: could not install" in errors
    backend.write_text(BACKEND, encoding="utf-8")
    code, output, errors = without_packages(fresh, program)
    assert (code, output.splitlines()[-1]) == (7, "nonsuch")
    assert "dev.py: ready after" in errors


def test_a_command_needs_no_file_that_the_installer_has_generated(checkout: Checkout) -> None:
    """iCloud hides the `.pth` file from Python, and Smart App Control blocks the launcher."""
    launcher = Path(shutil.which("nonsuch", path=(checkout.folder / PYTHON).parent))
    paths = next(checkout.folder.rglob("nonsuch.pth"))
    with contextlib.ExitStack() as restoring:
        for file in (launcher, paths):
            restoring.callback(file.write_bytes, file.read_bytes())
            file.write_bytes(b"")
        assert checkout.dev("run") == (7, "nonsuch\n", "")


def test_ctrl_c_reaches_the_command_and_its_exit_code_comes_back(checkout: Checkout) -> None:
    process = checkout.waiting()
    consoles.press(process)
    assert (*process.communicate(timeout=SECONDS_MAX), process.returncode) == ("saved\n", "", 130)


def test_a_signal_ends_the_command_itself(checkout: Checkout) -> None:
    process = checkout.waiting()
    process.terminate()
    process.communicate(timeout=SECONDS_MAX)  # Until no process has the pipes.
    assert process.returncode == (1 if WINDOWS else -signal.SIGTERM)


def test_an_environment_in_use_gets_more_packages_and_is_not_damaged(checkout: Checkout) -> None:
    process = checkout.waiting()
    program = Path(shutil.which("nonsuch", path=(checkout.folder / PYTHON).parent))
    made_at = program.stat().st_mtime_ns
    checkout.forget_group()
    assert checkout.dev("setup")[0] == 0
    assert program.stat().st_mtime_ns == made_at, "Windows cannot replace a running program"
    consoles.press(process)
    assert process.communicate(timeout=SECONDS_MAX) == ("saved\n", "")


def test_if_windows_cannot_move_an_environment_it_says_what_to_stop(tmp_path, monkeypatch) -> None:
    """Windows renames no folder in which a file is open ("MoveFileEx"). Wine does."""

    def refuse(path: Path, _new: Path) -> None:
        raise PermissionError(13, "Access is denied", str(path))

    kept = runpy.run_path(str(DEV))["old_one_kept"]
    dev = kept.__wrapped__.__globals__
    environment = dev["Environment"](tmp_path / ".venv")
    environment.folder.mkdir()
    environment.stamp.touch()
    monkeypatch.setitem(dev, "WINDOWS", True)
    monkeypatch.setattr(Path, "rename", refuse)
    with pytest.raises(dev["SetupError"], match=r"(?s)\.venv is in use.*stop the commands"):
        kept(environment).__enter__()
    assert environment.stamp.exists()


def test_a_missing_group_is_added_to_what_is_there(checkout: Checkout) -> None:
    checkout.forget_group()
    keepsake = checkout.folder / ".venv" / "keepsake"
    keepsake.touch()
    code, output, errors = checkout.dev("setup")
    assert (code, output) == (0, "")
    assert "installing" in errors
    assert "making" not in errors
    assert keepsake.exists()
    assert "dev group" in json.loads(checkout.stamp.read_text())
    assert checkout.dev("setup") == (0, "", "")
    assert checkout.dev("run") == (7, "nonsuch\n", "")


def test_the_first_command_with_a_chain_for_tests_adds_its_extra(checkout: Checkout) -> None:
    checkout.dev("run")
    stamp = json.loads(checkout.stamp.read_text())
    stamp.pop("bitcoin extra", None)
    checkout.stamp.write_text(json.dumps(stamp), encoding="utf-8")
    for without_a_chain in ("bitcoin pool --node 8332", "bitcoin --help", "solve bitcoin"):
        assert checkout.dev("run", *without_a_chain.split())[2] == ""
    code, output, errors = checkout.dev("run", "bitcoin", "--host", "0.0.0.0")
    assert (code, output) == (7, "nonsuch bitcoin --host 0.0.0.0\n")
    assert "installing" in errors
    assert "making" not in errors
    assert "bitcoin extra" in json.loads(checkout.stamp.read_text())
    assert stamp.items() < json.loads(checkout.stamp.read_text()).items()
    assert checkout.dev("run", "bitcoin")[2] == checkout.dev("run")[2] == ""


@pytest.mark.parametrize(
    ("line", "is_needed"),
    [
        ("bitcoin node --port 0", True),
        ("up --network bitcoin", True),
        ("up --control --network=bitcoin", True),
        ("up --network bitcoin --sim", False),
        ("up --data bitcoin", False),
        ("simulate --network bitcoin", False),
        ("", False),
    ],
)
def test_only_commands_that_start_a_bitcoin_node_need_its_extra(line: str, is_needed: bool) -> None:
    assert runpy.run_path(str(DEV))["needs_regtest"](line.split()) == is_needed


def test_a_wheel_replaces_older_ones_in_its_folder(checkout: Checkout) -> None:
    folder = checkout.folder / "image"
    folder.mkdir()
    for name in ("nonsuch-0.0.9-py3-none-any.whl", "other-1-py3-none-any.whl"):
        (folder / name).touch()
    code, output, errors = checkout.dev("wheel", "image")
    assert (code, output, errors) == (0, f"image{os.sep}nonsuch-0-py3-none-any.whl\n", "")
    wheels = {each.name for each in folder.iterdir()}
    assert wheels == {"nonsuch-0-py3-none-any.whl", "other-1-py3-none-any.whl"}
    code, _, errors = checkout.dev("wheel", "nowhere")
    assert (code, errors) == (2, "dev.py: wheel takes one folder that exists, not nowhere\n")


def test_older_wheels_stay_until_the_new_one_is_there(checkout: Checkout) -> None:
    folder = checkout.folder / "wheels"
    folder.mkdir()
    older = {f"nonsuch-0.0.{number}-py3-none-any.whl" for number in range(9)}
    for name in older:
        (folder / name).touch()
    (folder / "nonsuch-0-py3-none-any.whl").mkdir()  # It is in the way.
    code, output, errors = checkout.dev("wheel", "wheels")
    assert (code, output, "error of the operating system" in errors) == (2, "", True)
    assert older < {each.name for each in folder.iterdir()}


@pytest.mark.parametrize(
    ("setting", "command"), [("dev = []", "setup"), ("[dependency-groups]", "run")]
)
def test_what_cannot_be_installed_costs_no_environment(
    checkout: Checkout, setting: str, command: str
) -> None:
    checkout.forget_group()
    missing = f'"nowhere @ {checkout.folder.as_uri()}/nowhere-1-py3-none-any.whl"'
    wanted = {
        "dev = []": f"dev = [{missing}]",  # A group is added to the environment.
        "[dependency-groups]": f"dependencies = [{missing}]\n[dependency-groups]",
    }
    project = checkout.folder / "pyproject.toml"
    project.write_text(PYPROJECT.replace(setting, wanted[setting]), encoding="utf-8")
    code, output, errors = checkout.dev(command)
    project.write_text(PYPROJECT, encoding="utf-8")
    assert (code, output) == (2, "")
    assert "could not install what Nonsuch needs" in errors
    assert "No such file or directory" in errors
    assert "What to do:" in errors
    assert checkout.dev("run") == (7, "nonsuch\n", ""), "the environment is as it was"


@pytest.mark.skipif(not WINDOWS, reason="elsewhere the environment follows the checkout")
def test_a_copied_checkout_gets_a_new_environment(checkout: Checkout, tmp_path: Path) -> None:
    copy = Checkout(shutil.copytree(checkout.folder, tmp_path / "copy"))
    (copy.folder / "src/nonsuch.py").write_text(PROGRAM.replace('"nonsuch"', '"copy"'))
    code, output, errors = copy.dev("run")
    assert (code, output) == (7, "copy\n")
    assert "making .venv again, for its checkout's path changed" in errors
    assert checkout.dev("run") == (7, "nonsuch\n", "")


@pytest.mark.posix
def test_the_environment_follows_a_checkout_that_is_copied_or_renamed(
    checkout: Checkout, tmp_path: Path
) -> None:
    checkout.dev("run")
    data = f"\0/usr{checkout.folder}/x {checkout.folder}/x".encode()
    (checkout.folder / ".venv/bin/compiled").write_bytes(data)  # As ruff and deno are.
    copy = Checkout(shutil.copytree(checkout.folder, tmp_path / "copy", symlinks=True))
    program = copy.folder / "src/nonsuch.py"
    program.write_text(PROGRAM.replace('"nonsuch"', '"copy"'), encoding="utf-8")
    code, output, errors = copy.dev("run")
    assert (code, output) == (7, "copy\n")
    assert "making" not in errors
    assert "installing" not in errors
    assert (copy.folder / ".venv/bin/compiled").read_bytes() == data
    assert copy.dev("run") == (7, "copy\n", "")
    launcher = copy.folder / ".venv/bin/nonsuch"
    assert subprocess.run([launcher], env={}, capture_output=True).stdout == b"copy\n"
    assert checkout.dev("run") == (7, "nonsuch\n", "")


def test_uv_makes_an_environment_where_there_is_none(fresh: Checkout) -> None:
    fresh.add_uv()
    code, output, errors = fresh.dev("run")
    assert (code, output) == (7, "nonsuch\n")
    assert "dev.py: making .venv\n" in errors
    assert fresh.dev("run") == (7, "nonsuch\n", "")


def depend_on(checkout: Checkout, settings: str, *wheels: str, **needs: str) -> None:
    """Add settings to the project, and make an index of these wheels, each with one module."""
    text = PYPROJECT.replace("[dependency-groups]", f"{settings}\n[dependency-groups]")
    (checkout.folder / "pyproject.toml").write_text(text, encoding="utf-8")
    index = checkout.folder / "index"
    index.mkdir(exist_ok=True)
    for each in wheels:
        name, version, tag = each.split("-", 2)
        project, info = name.replace("_", "-"), f"{name}-{version}.dist-info"
        (index / project).mkdir(exist_ok=True)
        with (index / project / "index.html").open("a") as page:
            page.write(f'<a href="{each}.whl">{each}.whl</a>')
        with zipfile.ZipFile(index / project / f"{each}.whl", "w") as wheel:
            wheel.writestr(f"{name}.py", f"version = {version}")
            metadata = f"Metadata-Version: 2.1\nName: {project}\nVersion: {version}\n"
            metadata += f"Requires-Dist: {needs[name]}\n" if name in needs else ""
            wheel.writestr(f"{info}/METADATA", metadata)
            wheel.writestr(f"{info}/WHEEL", f"Wheel-Version: 1.0\nTag: {tag}\n")
            wheel.writestr(f"{info}/RECORD", f"{name}.py,,\n")
    use_index(checkout, index.as_uri())


def use_index(checkout: Checkout, address: str) -> None:
    checkout.variables |= {"PIP_INDEX_URL": address, "UV_DEFAULT_INDEX": address}
    checkout.variables |= {"PIP_CONFIG_FILE": os.devnull, "PIP_DISABLE_PIP_VERSION_CHECK": "1"}
    checkout.variables |= {"PIP_RETRIES": "1", "UV_HTTP_RETRIES": "0"}


@pytest.fixture(params=["pip", "uv"])
def installer(request: pytest.FixtureRequest, fresh: Checkout) -> Checkout:
    """A checkout in which dev.py uses this program. Each has its own words for a failure."""
    if request.param == "uv":
        fresh.add_uv()
    return fresh


def test_a_system_gets_the_packages_that_it_can_use_or_hears_why_not(installer: Checkout) -> None:
    minor, platform = sys.version_info[1], next(tags.platform_tags())
    depend_on(
        installer,
        f"""dependencies = ["llvmlite>=1", "needed"]
        [project.optional-dependencies]
        bitcoin = ["py-bitcoinkernel==1; python_version < '3.{minor}'"]
        dask = ["foreign>=1"]""",
        "llvmlite-1-py3-none-aix_ppc64",
        "needed-1-py3-none-any",
        f"py_bitcoinkernel-1-cp3{minor - 1}-cp3{minor - 1}-{platform}",
        "foreign-1-py3-none-aix_ppc64",
    )
    code, output, errors = installer.dev("run", "bitcoin")
    assert (code, output) == (7, "nonsuch bitcoin\n"), errors
    assert f"llvmlite has no wheel for Python 3.{minor} on " in errors
    python = installer.folder / PYTHON
    subprocess.run([python, "-c", "import needed, py_bitcoinkernel"], check=True)

    code, _, errors = installer.dev("setup")
    assert code == 2
    assert f"The package index has no foreign for Python 3.{minor} on " in errors
    assert "network" not in errors

    use_index(installer, f"http://127.0.0.1:{free_port()}")
    code, _, errors = installer.dev("setup")
    assert code == 2
    assert "A download has failed" in errors
    assert "has no wheel" not in errors


@pytest.mark.parametrize("missing", ["cryptography", "cffi"])
def test_a_system_without_these_wheels_gets_all_others(installer, missing):
    wheels = ["llvmlite-1-py3-none-aix_ppc64", "needed-1-py3-none-any"]
    wheels += [f"cryptography-1-py3-none-{'any' if missing == 'cffi' else 'aix_ppc64'}"]
    settings = 'dependencies = ["cryptography>=1", "llvmlite>=1", "needed"]'
    depend_on(installer, settings, *wheels, "cffi-1-py3-none-aix_ppc64", cryptography="cffi")
    code, _, errors = installer.dev("run")
    assert code == 7, errors
    assert "cryptography has no wheel" in errors
    assert "llvmlite has no wheel" in errors
    subprocess.run([installer.folder / PYTHON, "-c", "import needed"], check=True)


def test_the_tested_versions_are_installed_unless_python_is_newer(installer: Checkout) -> None:
    def installed() -> int:
        line = "import needed; print(needed.version)"
        return int(subprocess.check_output([installer.folder / PYTHON, "-c", line]))

    minor = sys.version_info[1]
    settings = """dependencies = ["llvmlite>=1", "needed"]
        classifiers = ["Programming Language :: Python :: 3.{}"]
        optional-dependencies.dask = ["foreign"]"""
    wheels = (f"{each}-py3-none-any" for each in ("needed-1", "needed-2", "foreign-2"))
    depend_on(installer, settings.format(minor), "llvmlite-1-py3-none-aix_ppc64", *wheels)
    (installer.folder / "constraints.txt").write_text("foreign==1\nllvmlite==1\nneeded==1\n")
    assert "llvmlite has no wheel" in installer.dev("run")[2]
    assert installed() == 1
    assert re.search(r"(?s)index has no foreign.*constraints\.txt", installer.dev("setup")[2])

    depend_on(installer, settings.format(minor - 1))
    assert f"no tested versions are listed for Python 3.{minor} " in installer.dev("run")[2]
    assert installed() == 2


@pytest.mark.parametrize("change", ["sync", "pip install needed==1"])
def test_an_environment_that_another_tool_has_changed_is_made_again(fresh, change):
    fresh.add_uv()
    settings = 'optional-dependencies = { dask = ["nonsuch[more]"], more = ["needed"] }'
    depend_on(
        fresh, settings, *(f"{name}-py3-none-any" for name in ("needed-1", "needed-2", "own-1"))
    )
    assert fresh.dev("setup")[0] == 0

    def uv(line):
        command = [shutil.which("uv"), *line.split()]
        subprocess.run(command, cwd=fresh.folder, env=fresh.variables, check=True)

    uv("pip install own")
    assert fresh.dev("setup") == (0, "", ""), "one more package does no harm"
    uv(change)
    code, _, errors = fresh.dev("setup")
    assert code == 0
    assert "making .venv again, for another tool has removed or replaced needed-2" in errors
    story = "import needed; assert needed.version == 2"
    subprocess.run([fresh.folder / PYTHON, "-c", story], check=True)
    assert fresh.dev("setup") == (0, "", "")


@pytest.mark.parametrize("name", ["COVERAGE", "RELEASE", "LOWEST"])
def test_each_requirement_has_a_tested_version_and_no_address(name: str) -> None:
    dev = runpy.run_path(str(DEV))
    lines = (DEV.parent / dev[name].constraints).read_text(encoding="utf-8").splitlines()
    assert [line for line in lines if "/" in line] == []
    tested = [line.split()[0].split("==") for line in lines if not line.startswith("#")]
    wanted = dev["all_requirements"](dev[name]) + dev["read_project"]().builders
    for each in map(Requirement, wanted):
        versions = [version for package, version in tested if package == each.name]
        assert any(each.specifier.filter(versions)), f"{each}: run `dev.py constraints --keep`"


def test_the_weekly_workflow_lifts_all_caps_except_those_for_intel_macs() -> None:
    def capped(text):
        tables = tomllib.loads(text)
        lists = [tables["project"]["dependencies"], *tables["dependency-groups"].values()]
        lists += tables["project"]["optional-dependencies"].values()
        return [
            line for lines in lists for line in lines if "9000" not in Requirement(line).specifier
        ]

    text = (DEV.parent / "pyproject.toml").read_text(encoding="utf-8")
    lifted = runpy.run_path(str(DEV))["lift_caps"](text)
    assert capped(lifted) == [line for line in capped(text) if "== 'darwin'" in line]
    assert "constraints --lift-caps" in (DEV.parent / ".github/workflows/checks.yml").read_text()


def test_an_unfinished_environment_stays_until_there_is_a_new_one(tmp_path: Path) -> None:
    """Adding a group may have been interrupted: all else in it still works."""
    dev = runpy.run_path(str(DEV))
    environment = dev["Environment"](tmp_path / ".venv")
    program = environment.folder / "program"
    program.parent.mkdir()
    program.touch()

    def fail() -> None:
        with dev["old_one_kept"](environment):
            dev["remove"](environment.folder)
            raise dev["SetupError"]("no network")

    for _ in range(2):
        with pytest.raises(dev["SetupError"]):
            fail()
        assert program.exists()


@pytest.mark.parametrize("arguments", [(), ("--help",)])
def test_help_names_every_command(fresh: Checkout, arguments: tuple[str, ...]) -> None:
    code, output, errors = fresh.dev(*arguments)
    assert (code, errors) == (0, "")
    assert all(
        f"dev.py {command}" in output
        for command in ("run", "test", "check", "bench", "files", "docs", "reference")
    )


def test_an_unknown_command_is_answered_with_the_known_ones(fresh: Checkout) -> None:
    code, output, errors = fresh.dev("frobnicate")
    assert (code, output) == (2, "")
    assert errors == (
        "dev.py: there is no command 'frobnicate'; there are run, test, torture, realnode,"
        " windows, check, bench, files, docs, reference, wheel, version, package, systems,"
        " constraints, setup\n"
    )
    assert not (fresh.folder / ".venv").exists()


def test_a_broken_project_file_is_one_line_and_no_traceback(fresh: Checkout) -> None:
    (fresh.folder / "pyproject.toml").write_text("[[", encoding="utf-8")
    code, output, errors = fresh.dev("run")
    assert (code, output) == (2, "")
    assert errors.startswith("dev.py: pyproject.toml is not valid:")
    assert errors.count("\n") == 1


@pytest.mark.skipif(not (DEV.parent / ".git").exists(), reason="this is not a clone")
def test_git_for_windows_checks_out_the_same_files(tmp_path: Path) -> None:
    git = [shutil.which("git") or pytest.skip("there is no git"), "-C", DEV.parent]
    git += ["-c", "safe.directory=*"]
    copies = []
    for setting in ("true", "false"):
        folder = tmp_path / setting
        export = ["-c", f"core.autocrlf={setting}", "checkout-index", "-a", f"--prefix={folder}/"]
        subprocess.run([*git, *export], check=True)
        files = [each for each in folder.rglob("*") if not each.is_dir()]
        assert not any(each.is_symlink() for each in files)
        copies.append({each.relative_to(folder).as_posix(): each.read_bytes() for each in files})
    names = [*copies[0]]
    assert [name for name in names if copies[0][name] != copies[1][name]] == []
    assert len({name.lower() for name in names}) == len(names)
    # Microsoft's "Naming Files, Paths, and Namespaces". A whole path has at most 259 characters.
    refused = r'(?i)[<>:"|?*\\]|[. ](/|$)|(^|/)(con|prn|aux|nul|com\d|lpt\d)([./]|$)|.{120}'
    assert [name for name in names if re.search(refused, name)] == []


def test_an_old_python_can_read_the_file_that_turns_it_away() -> None:
    ast.parse(DEV.read_text(encoding="utf-8"), feature_version=(3, 6))


def test_apple_s_old_python_says_where_to_get_a_newer_one(capsys) -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(sys, "version_info", (3, 9, 6))
        patch.setattr(sys, "platform", "darwin")
        with pytest.raises(SystemExit, match="2"):
            exec(DEV.read_text(encoding="utf-8"), {})
    assert "python.org/downloads/, or with `brew install python@3.15`" in capsys.readouterr().err
