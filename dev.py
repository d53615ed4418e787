#!/usr/bin/env python3
"""Set up Nonsuch and run it, on a machine that has Python 3.13 or newer and nothing else.

    python3 dev.py run ARGS...     run `nonsuch ARGS...`
    python3 dev.py test            run the quick tests: no browser, cluster or network
    python3 dev.py test --ci       run the tests of .ci/run; --all: all tests; --rest leaves out
                                   those of the last quick run
    python3 dev.py test ARGS...    ARGS go to pytest; a path, -k or -m chooses among all tests, and
                                   with --fast among the quick ones
    python3 dev.py test --macos ARGS...
                                   on Linux: tests with system calls, under a model of macOS
    python3 dev.py test --without-llvmlite ARGS...
                                   the tests marked `without_llvmlite`, without llvmlite and uvloop
    python3 dev.py test --invite ARGS...
                                   as root on Linux: the pool's tests, with `pool --invite` in
                                   another network namespace, and without extras
    python3 dev.py test --lowest-versions ARGS...
                                   all tests, with the oldest Python and packages that
                                   pyproject.toml allows
    python3 dev.py test --coverage ARGS...
                                   all tests, and then the lines and branches that did not run
    python3 dev.py torture [MINUTES] [--seed SEED]
                                   kill nodes, fill disks and damage files at random, and say what
                                   was lost or wrong
    python3 dev.py realnode [--long] ARGS...
                                   run the Bitcoin pool in front of a real node; ARGS go to pytest
    python3 dev.py windows [--short] [--python X.Y] ARGS...
                                   on Linux: try the program with a Windows Python under Wine; ARGS
                                   go to pytest
    python3 dev.py check [--fix]   run ruff, mypy (also as for Windows), deno for the JavaScript,
                                   and actionlint if it is installed; --fix corrects what they can;
                                   --isolated installs them in .venv-check, and not in .venv
    python3 dev.py bench ARGS...   measure the search kernel on this machine
    python3 dev.py bench pool      measure the pool; likewise bitcoin, chain, check, clients, coins,
                                   coordinator, engines, flood, forms, functions, gossip, gpu,
                                   hashes, journal, mutation, peer, play, pooled, propagation,
                                   scale, slow_paths, small, speedup, start, stratum2, study, tabs,
                                   variants and web
    python3 dev.py files [FOLDER]  list the source files, and what each is for
    python3 dev.py docs            build the website in docs/_build; warnings are errors
    python3 dev.py reference [--check]
                                   write commands, limits, routes and Python names into the
                                   Markdown files of docs; --check only lists the stale pages
    python3 dev.py wheel [FOLDER]  build a wheel in this folder (otherwise in dist)
    python3 dev.py version [X.Y.Z] print the version; or set it, and date the changelog
    python3 dev.py package [--tag vX.Y.Z]
                                   build the sdist and the wheel in dist, check them, and try the
                                   wheel in an empty environment
    python3 dev.py systems         check that each system of the installation page gets wheels
    python3 dev.py constraints [--keep | --lift-caps]
                                   write the newest versions of all packages into constraints.txt;
                                   --keep changes only what pyproject.toml makes necessary;
                                   --lift-caps first lifts the upper bounds in pyproject.toml
    python3 dev.py setup           only make the environment

Each command first makes the environment that it needs, if that is missing:

1. An environment is a folder beside this file. When it is complete it gets a stamp, which says for
   which Python and which dependencies it was made, and which packages it has. If the stamp fits,
   there is nothing to do. That is the usual case, and takes 0.05 s.
2. Otherwise take a lock, so that two commands do not make the environment at the same time, and
   delete the stamp, so that an interrupted set-up is noticed.
3. If only a group of dependencies is missing, add it. If only the checkout has another place, write
   its path anew. In every other case (no stamp, another Python, other dependencies, a package that
   another tool has removed or replaced) start with an empty folder, so that nothing old can remain.
   The old folder waits beside it as `.venv-old`, and comes back if the new one cannot be made.
4. Make the environment with `uv` if it is installed, or else with venv and pip. Some systems, such
   as Debian, have Python without pip's installer; then use the system's pip, or virtualenv.
   Install the tested versions that constraints.txt lists; without that file, the newest.
5. Replace this process by the command, which so gets all signals and gives the exit code. Windows
   cannot do that, so there this process waits for the command.

A program of the five tasks in examples/ runs this file if its Python lacks Nonsuch. In place of
step 5, its own process then imports from the environment, so an import at `>>>` works too.

Do not install anything else in these folders: it is lost when they are made again.
"""

import sys

# Older Pythons must be able to parse this file, or they could not show this message.
if sys.version_info < (3, 13):
    newer = "py -3.15" if sys.platform == "win32" else "python3.15"
    source = {
        "darwin": "from https://www.python.org/downloads/, or with `brew install python@3.15`",
        "win32": "from https://www.python.org/downloads/",
    }.get(sys.platform, "from your system's packages, or with `uv python install 3.15`")
    sys.stderr.write(
        f"Nonsuch needs Python 3.13 or newer; {sys.executable} is {sys.version.split()[0]}.\n"
        f"Get a newer one {source}.\n"
        f"Then run the same command with it, for example: {newer} dev.py run\n"
    )
    sys.exit(2)

# Python imports from this file's folder first. Files there may have the names of modules of the
# standard library, such as random.py.
if __name__ == "__main__" and not sys.flags.safe_path:
    del sys.path[0]

import ast
import contextlib
import functools
import hashlib
import importlib
import itertools
import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import sysconfig
import tempfile
import time
import tomllib
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parent

WINDOWS = sys.platform == "win32"

RECIPE = "3"
"""Raise this when environments made by an older version of this file must be made again."""

BENCHMARKS = (
    "bitcoin",
    "chain",
    "check",
    "clients",
    "coins",
    "coordinator",
    "engines",
    "flood",
    "forms",
    "functions",
    "gossip",
    "gpu",
    "hashes",
    "journal",
    "mutation",
    "peer",
    "play",
    "pool",
    "pooled",
    "propagation",
    "scale",
    "slow_paths",
    "small",
    "speedup",
    "start",
    "stratum2",
    "study",
    "tabs",
    "variants",
    "web",
)
"""Files in bench/ that `bench NAME` runs; without a name it runs the kernel's."""

CHECKOUT = "checkout's path"
"""This entry of a stamp says for which place the environment was made."""

PACKAGES = "packages"
"""This entry lists the installed packages, with their versions."""

ROOT_CHARACTERS_MAX = 90
"""Length of a path that fits into the first line of a script: Linux reads 127 characters of it."""

TAIL_LINES = 15
"""Lines of a failed command's output to show: pip and uv print the reason last."""

LINE_CHARACTERS_MAX = 200
"""Length of these lines: pip may list all versions of a package in one line."""

LOCK_POLL_SECONDS = 0.1

# Constants of Windows' functions. A job with these limits ends its process when its last handle is
# closed, and does not take in the children of that process, such as a browser.
GENERIC_WRITE, OPEN_ALWAYS, ERROR_SHARING_VIOLATION = 0x4000_0000, 4, 32
EXTENDED_LIMITS, KILL_ON_JOB_CLOSE, SILENT_BREAKAWAY_OK = 9, 0x2000, 0x1000

CANNOT_SET_UP = 2
UNAVAILABLE = 69  # EX_UNAVAILABLE of Unix: the machine lacks something, and no test has run
INTERRUPTED = 130  # 128 + SIGINT, as in shells

MISLEADING = ("PIP_PREFIX", "PIP_PYTHON", "PIP_TARGET", "PIP_USER", "PYTHONHOME", "VIRTUAL_ENV")
"""Variables that would make pip or uv install into another folder."""

CONSTRAINING = ("PIP_CONSTRAINT", "PIP_BUILD_CONSTRAINT", "UV_CONSTRAINT", "UV_BUILD_CONSTRAINT")
"""Variables that list files of constraints. Unlike options, they reach the build of the package in
every version of pip."""

OPTIONAL = {
    "cryptography": "coins, wallets and `pool --invite` will not work on this machine",
    "llvmlite": "searches use hashlib, which is slower",
}
"""Dependencies that are left out if they have no wheel, and the consequence. No marker in
pyproject.toml tells Alpine from other Linux systems, or a 32-bit system from its 64-bit kernel."""

NEEDED_BY = {"cffi": "cryptography"}
"""Packages that an optional one needs. cffi has no wheel for 32-bit Arm, and needs libffi-dev."""

PORTABLE = "py-bitcoinkernel"
"""It loads a library with ctypes and has no compiled module, so its wheels work in newer Pythons
than they name."""

NO_NETWORK = r"(?i)retrying|could not fetch URL|failed to (fetch|download)|timed out"
NO_WHEEL = (
    r"(?:No matching distribution found for |Wheels are required for `)([\w.-]+)"
    r"|([\w.-]+)(?:[<>=]\S+)? ha(?:s|ve) no wheels"
    r"|(?:The user requested \(constraint\)|there is no version of) ([\w.-]+)=="
)
NOT_BUILT = r"Failed (?:building wheel for|to build) [`']?([\w.-]+)"
"""How pip and uv report these causes; a group has the name of the package."""


class SetupError(Exception):
    """The environment cannot be made; the message says why, and what to do."""


class StepFailed(Exception):
    """A command of the set-up failed; the message shows it and the end of what it printed."""

    def __init__(self, command: list[str], output: str) -> None:
        lines = output.splitlines()[-TAIL_LINES:]
        tail = "\n".join(f"    {line[:LINE_CHARACTERS_MAX]}" for line in lines)
        line = subprocess.list2cmdline(command) if WINDOWS else shlex.join(command)
        super().__init__(f"$ {line}\n{tail}")
        self.output = output

    def package(self, cause: str) -> str:
        """The package that has failed for this cause; empty if the cause is another one."""
        found = re.search(cause, self.output)
        if found is None or re.search(NO_NETWORK, self.output):
            return ""
        return next(filter(None, found.groups()))


class Environment(NamedTuple):
    """A folder with installed packages: the dependencies, and these extras and groups.

    With `lowest`, the package's own dependencies have the oldest allowed version. `constraints` is
    the file with the versions of all packages; if it is empty, they are the newest.
    """

    folder: Path
    extras: tuple[str, ...] = ()
    groups: tuple[str, ...] = ()
    lowest: bool = False
    constraints: str = "constraints.txt"

    @property
    def python(self) -> Path:
        """The environment's own Python."""
        return self.program("python")

    @property
    def stamp(self) -> Path:
        """The file that marks the environment as complete. It is written last."""
        return self.folder / "nonsuch-stamp.json"

    def program(self, name: str) -> Path:
        """The path of an installed program."""
        if WINDOWS:
            return self.folder / "Scripts" / f"{name}.exe"
        return self.folder / "bin" / name

    @property
    def packages(self) -> Path:
        """The folder of the installed packages."""
        folders = dict.fromkeys(("base", "platbase"), str(self.folder))
        return Path(sysconfig.get_path("platlib", "venv", folders))


EXTRAS = ("argon2", "bitcoin", "dask", "fast", "gpu", "keccak", "plots", "stratum2")

USER = Environment(ROOT / ".venv")
REGTEST = Environment(ROOT / ".venv", ("bitcoin",))
QUICK = Environment(ROOT / ".venv", groups=("test",))
DEVELOPER = Environment(ROOT / ".venv", EXTRAS, ("dev", "test"))
COVERAGE = Environment(ROOT / ".venv", EXTRAS, ("dev", "test", "coverage"))
MUTANTS = Environment(ROOT / ".venv", EXTRAS, ("dev", "test", "coverage", "mutants"))
CHECK = DEVELOPER._replace(folder=ROOT / ".venv-check")
LOWEST = Environment(
    ROOT / ".venv-lowest", EXTRAS, ("test",), lowest=True, constraints=".ci/constraints-lowest.txt"
)
RELEASE = Environment(ROOT / ".venv-release", groups=("release",))

TEST_ENVIRONMENTS = {
    "--without-llvmlite": DEVELOPER,
    "--invite": QUICK,
    "--lowest-versions": LOWEST,
    "--coverage": COVERAGE,
}

TEST_OPTIONS = (*TEST_ENVIRONMENTS, "--fast", "--macos")
"""Options of `test` that do not go to pytest."""

HIDDEN = ("llvmlite", "uvloop")
"""What `test --without-llvmlite` hides from the tests and from all processes that they start."""

EXTRA_MODULES = (
    *("argon2", "coincurve", "Crypto", "dask", "distributed"),
    *("matplotlib", "pbk", "uvloop", "wgpu"),
)
"""The same for `test --invite`, and for the pools of `bench clients invite`: all `EXTRAS`."""


# Is the environment complete?


class Project(NamedTuple):
    """The parts of pyproject.toml that an environment depends on."""

    dependencies: list[str]
    extras: dict[str, list[str]]
    groups: dict[str, list[str]]
    builders: list[str]
    """What an installer needs to build the package."""
    pythons: list[str]
    """The versions of Python that the classifiers name, oldest first."""
    metadata: str
    """A fingerprint of the other settings that an editable install stores."""


@functools.cache
def read_project() -> Project:
    """Read pyproject.toml only once, so that the stamp fits what was installed."""
    try:
        tables = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))
    except ValueError as error:
        raise SetupError(f"pyproject.toml is not valid: {error}") from error
    dependencies = tables["project"].pop("dependencies", [])
    extras = tables["project"].get("optional-dependencies", {})
    metadata = [tables["project"], tables["build-system"], tables.get("tool", {}).get("hatch")]
    builders = [*tables["build-system"]["requires"], "editables"]  # hatchling asks for it later.
    pythons = re.findall(r"Python :: (3\.\d+)", " ".join(tables["project"].get("classifiers", [])))
    groups = tables.get("dependency-groups", {})
    extras = {name: expand_extras(lines, extras) for name, lines in extras.items()}
    groups = {name: expand_extras(lines, extras) for name, lines in groups.items()}
    return Project(dependencies, extras, groups, builders, pythons, fingerprint(metadata))


def expand_extras(lines: list[str], extras: dict[str, list[str]]) -> list[str]:
    """Replace `nonsuch[a,b]` by the packages of these extras: no index has this checkout."""
    expanded = [line for line in lines if not line.startswith("nonsuch[")]
    for names in re.findall(r"(?m)^nonsuch\[(.+)\]$", "\n".join(lines)):
        for name in names.split(","):
            expanded += expand_extras(extras[name.strip()], extras)
    return expanded


def requirements(environment: Environment) -> dict[str, list[str]]:
    """The packages to install, in lists with a name each."""
    project = read_project()
    lists = {"dependencies": project.dependencies}
    for extra in environment.extras:
        lists[f"{extra} extra"] = project.extras.get(extra, [])
    if environment.lowest:
        lists = {name: [lowest(line) for line in lines] for name, lines in lists.items()}
    for group in environment.groups:
        lists[f"{group} group"] = project.groups.get(group, [])
    return lists


def all_requirements(environment: Environment) -> list[str]:
    """The same in one list."""
    return [line for lines in requirements(environment).values() for line in lines]


def tested_versions(environment: Environment) -> str:
    """The text of its constraints. Empty for a later Python, for which they have no wheels."""
    file = ROOT / environment.constraints
    is_known = sysconfig.get_python_version() in read_project().pythons
    return file.read_text(encoding="utf-8") if is_known and file.is_file() else ""


def constraining(environment: Environment) -> dict[str, str]:
    """The variables that make pip and uv take the tested versions, in the checkout's folder."""
    if not tested_versions(environment):
        return {}
    # The path is relative, because spaces separate the files of such a list.
    return {
        name: f"{os.environ.get(name, '')} {environment.constraints}".strip()
        for name in CONSTRAINING
    }


def lowest(requirement: str) -> str:
    """The oldest version that a requirement allows: `"rich>=13.8"` gives `"rich==13.8"`."""
    return requirement.replace(">=", "==", 1)


def wanted_stamp(environment: Environment) -> dict[str, str]:
    """The stamp that a complete environment has now."""
    stamp = {
        "recipe": RECIPE,
        "Python": f"{sys.version.split()[0]} in {Path(sys.base_prefix).resolve()}",
        CHECKOUT: str(ROOT),  # scripts and the editable install have absolute paths
        "project table": read_project().metadata,
        "list of versions": fingerprint(tested_versions(environment)),
    }
    for name, lines in requirements(environment).items():
        stamp[name] = fingerprint(lines)
    return stamp


def fingerprint(value: object) -> str:
    """A short hash of a value."""
    text = json.dumps(value, sort_keys=True)
    return hashlib.sha256(text.encode()).hexdigest()[:16]


def read_stamp(environment: Environment) -> dict[str, str]:
    """The stamp of the environment; empty if it has none."""
    try:
        stamp = json.loads(environment.stamp.read_text(encoding="utf-8"))
    except (OSError, ValueError):
        return {}
    return dict(stamp) if isinstance(stamp, dict) else {}


def is_ready(environment: Environment) -> bool:
    """True if the environment is complete."""
    # After an upgrade of Python the link to it may still exist, but not the file behind it.
    programs = (environment.python, environment.program("nonsuch"))
    fits = wanted_stamp(environment).items() <= read_stamp(environment).items()
    return fits and all(p.exists() for p in programs) and not lost_packages(environment)


def installed_packages(environment: Environment) -> list[str]:
    """Their names and versions, such as `rich-13.8.0`."""
    return sorted(path.stem for path in environment.packages.glob("*.dist-info"))


def lost_packages(environment: Environment) -> list[str]:
    """The packages of the stamp that another tool, such as `uv sync`, has removed or replaced."""
    stamped = read_stamp(environment).get(PACKAGES, "").split()
    return sorted(set(stamped).difference(installed_packages(environment)))


def new_stamp(environment: Environment) -> dict[str, str]:
    """The stamp after an installation."""
    return {**wanted_stamp(environment), PACKAGES: " ".join(installed_packages(environment))}


def why_begin_again(environment: Environment) -> str:
    """Why the environment must be made again; empty if packages can be added to it."""
    found = read_stamp(environment)
    if not found:
        return "its set-up did not finish"
    if not environment.python.exists():
        return "its Python is gone"
    for name, value in wanted_stamp(environment).items():
        if found.get(name, value) != value:
            return f"its {name} changed"
    if not environment.program("nonsuch").exists():
        return "its nonsuch is gone"
    lost = lost_packages(environment)
    if lost:
        return f"another tool has removed or replaced {lost[0]}"
    return "" if can_install(environment) else "it has no pip to add packages with"


def can_install(environment: Environment) -> bool:
    """True if uv, or the environment's own pip, can add packages."""
    try:
        run_step([*installer(environment), "--help"])
    except (OSError, StepFailed):
        return False
    return True


# Making the environment.


def ensure(environment: Environment) -> None:
    """Make the environment if it is not complete."""
    if is_ready(environment):
        return
    with only_one_at_a_time(environment):
        # Another process may have made it while this one waited for the lock.
        if not is_ready(environment):
            make(environment)


def make(environment: Environment) -> None:
    """Make the environment, or add packages to it, and write its stamp."""
    started_at = time.monotonic()
    follow_checkout(environment)
    reason = why_begin_again(environment)
    if reason:
        again = f" again, for {reason}" if environment.folder.exists() else ""
        say(f"making {environment.folder.name}{again}")
        with old_one_kept(environment):
            create(environment)
            install(environment)
            write_stamp(environment, new_stamp(environment))
    elif not is_ready(environment):
        before = read_stamp(environment)
        environment.stamp.unlink()
        try:
            install(environment)
        except SetupError:  # The installers take back what they have begun.
            write_stamp(environment, before)
            raise
        write_stamp(environment, {**before, **new_stamp(environment)})
    say(f"ready after {time.monotonic() - started_at:.0f} s")


def write_stamp(environment: Environment, stamp: dict[str, str]) -> None:
    """Mark the environment as complete."""
    replace_file(environment.stamp, json.dumps(stamp, indent=2).encode())


def replace_file(path: Path, data: bytes) -> None:
    """Write a file. A crash or a full disk leaves the earlier one, or the whole new one."""
    draft = path.with_name(f".{path.name}.draft")
    try:
        with draft.open("wb") as file:
            file.write(data)
            file.flush()
            os.fsync(file.fileno())
        if path.exists():
            shutil.copymode(path, draft)
        draft.replace(path)
    except OSError:
        if draft.is_file():
            draft.unlink()
        raise


def follow_checkout(environment: Environment) -> None:
    """If the checkout was renamed or copied, replace its old path in the environment.

    That needs no network. Where other files name the old path, no program depends on it.
    """
    stamp, now = read_stamp(environment), str(ROOT)
    before = stamp.get(CHECKOUT, now)
    # The first line of a script cannot name every path, and Windows has programs, not scripts.
    if before == now or " " in now or len(now) > ROOT_CHARACTERS_MAX or WINDOWS:
        return
    old = re.compile(rb"%s(?=[/\"'\s]|$)" % re.escape(os.fsencode(before)))
    folder = environment.folder
    for file in (*folder.glob("bin/*"), *folder.glob("lib/python*/site-packages/*.pth")):
        if not file.is_file() or file.is_symlink():
            continue
        text = file.read_bytes()
        if b"\0" in text:  # A compiled program may name other folders that end with /src or /app.
            continue
        changed = old.sub(lambda _: os.fsencode(now), text)
        if changed != text:
            replace_file(file, changed)
    write_stamp(environment, {**stamp, CHECKOUT: now})


@contextlib.contextmanager
def old_one_kept(environment: Environment) -> Iterator[None]:
    """Put the old environment aside, and back if the new one cannot be made."""
    folder = environment.folder
    old = folder.with_name(f"{folder.name}-old")
    # Without a stamp it is not complete, and an older one may wait.
    if environment.stamp.exists() or (folder.exists() and not old.exists()):
        try:
            remove(old)
            folder.rename(old)
        except PermissionError as error:
            if not WINDOWS:
                raise
            raise SetupError(
                f"{folder.name} is in use, so Windows cannot replace it: {error}\n"
                "What to do: stop the commands of this checkout in other windows.\n"
                "Then run the same command again."
            ) from error
    try:
        yield
    except BaseException:
        if old.exists():
            remove(folder)
            old.rename(folder)
        raise
    with contextlib.suppress(PermissionError):  # Windows keeps the files of a running program.
        remove(old)


def create(environment: Environment) -> None:
    """Make an empty environment, by the first way that works."""
    failures = []
    for way in ways_to_create(environment):
        remove(environment.folder)
        try:
            for command in way:
                run_step(command)
        except (OSError, StepFailed) as failure:
            failures.append(str(failure))
        else:
            return
    remove(environment.folder)
    repair = f"on Debian or Ubuntu, `sudo apt install {debian_package()}`;\nelsewhere"
    if WINDOWS:
        repair = "install Python again with its option pip, or"
    raise SetupError(
        f"this Python ({base_python()}) cannot make an environment with pip in it.\n"
        "What was tried:\n\n" + "\n".join(failures) + "\n\n"
        f"What to do: {repair} install uv, or virtualenv. Then run the same command again."
    )


def debian_package() -> str:
    """The Debian package with pip's installer for this Python."""
    return f"python{sys.version_info[0]}.{sys.version_info[1]}-venv"


def ways_to_create(environment: Environment) -> Iterator[list[list[str]]]:
    """The ways to make an environment, best first. Each is a list of commands."""
    base, folder, python = base_python(), str(environment.folder), str(environment.python)
    uv = shutil.which("uv")
    if uv:
        yield [[uv, "venv", "--python", base, folder]]
    yield [[base, "-P", "-m", "venv", folder]]
    # Debian has pip's own installer, ensurepip, in a separate package. Use the system's pip
    # instead.
    borrowed_pip = [base, "-P", "-m", "pip", "--python", python, "install", "pip"]
    yield [[base, "-P", "-m", "venv", "--without-pip", folder], borrowed_pip]
    yield [[base, "-P", "-m", "virtualenv", "--python", base, folder]]


def base_python() -> str:
    """The system's Python, even if this program was started in an environment."""
    # sys.executable may be in the folder that is about to be removed. venv does the same.
    return str(getattr(sys, "_base_executable", "") or sys.executable)


def install(environment: Environment) -> None:
    """Install what pyproject.toml asks for, then the package itself as an editable install."""
    lines = all_requirements(environment)
    say("installing nonsuch and what it needs; the first time this can take a minute")
    command, versions = installer(environment), constraining(environment)
    if environment.constraints and not versions:
        say(f"no tested versions are listed for {this_system()}: taking the newest")
    try:
        if lines:  # Compiling these would need Rust, LLVM, or the tools of Bitcoin Core.
            binary = [f"--only-binary={name}" for name in (*OPTIONAL, PORTABLE)]
            install_wanted([*command, *binary], lines, versions)
        for line in lines:
            install_from_older_python(environment, line)
        # If only a group is added, the program may be running, and Windows could not replace it.
        if not environment.program("nonsuch").exists():
            # Its dependencies are installed, except those that this environment leaves out.
            run_step([*command, "--no-deps", "--editable", str(ROOT)], **versions)
    except StepFailed as failure:
        raise SetupError(
            f"could not install what Nonsuch needs.\n\n{failure}\n\n{advice(failure)}"
        ) from failure


def install_wanted(command: list[str], lines: list[str], versions: dict[str, str]) -> None:
    """Install these requirements, if need be without the optional ones."""
    try:
        run_step(command + lines, **versions)
    except StepFailed as failure:
        name = failure.package(NO_WHEEL) or failure.package(NOT_BUILT)
        name = NEEDED_BY.get(name, name)
        others = [line for line in lines if not line.startswith(name)]
        if name not in OPTIONAL or others == lines:
            raise
        install_wanted(command, others, versions)
        say(f"{name} has no wheel for {this_system()}: {OPTIONAL[name]}")


def install_from_older_python(environment: Environment, line: str) -> None:
    """Install the portable package if this line leaves it out because Python is too new."""
    found = re.match(rf"({PORTABLE}[^;]*);.*python_version < '3\.(\d+)'", line)
    if found and sys.version_info[1] >= int(found[2]):
        folder = str(environment.packages)
        older = ["--python-version", f"3.{int(found[2]) - 1}", "--only-binary", ":all:"]
        run_step([*installer(environment), *older, "--no-deps", "--target", folder, found[1]])


def advice(failure: StepFailed) -> str:
    """Why an installation has failed, and what to do."""
    again = "Then run the same command again."
    missing, not_built = failure.package(NO_WHEEL), failure.package(NOT_BUILT)
    if re.search(NO_NETWORK, failure.output):
        return (
            "A download has failed.\n"
            f"What to do: check the network, and the settings of pip or uv. {again}"
        )
    if missing:
        return (
            f"The package index has no {missing} for {this_system()}.\n"
            "What to do: see in docs/howto/install.md which systems and Pythons have it.\n"
            "If yours is one of them, check which index pip or uv uses. If only the version\n"
            "that constraints.txt names is missing, remove that line from the file."
        )
    if not_built not in ("", "nonsuch"):
        tools = "Microsoft's C++ Build Tools" if WINDOWS else "on Debian: gcc and python3-dev"
        return (
            f"{not_built} has no wheel for {this_system()}, and could not be compiled.\n"
            "What to do: use a system of docs/howto/install.md, or install a compiler and\n"
            f"Python's headers ({tools}). {again}"
        )
    return f"What to do: remove the cause that the lines above name. {again}"


def this_system() -> str:
    """What decides whether a wheel fits: `Python 3.15 on x86_64-linux-musl`."""
    system = sysconfig.get_config_var("MULTIARCH") if sys.platform == "linux" else ""
    return f"Python {sysconfig.get_python_version()} on {system or sysconfig.get_platform()}"


def installer(environment: Environment) -> list[str]:
    """The command that installs packages; their names must follow."""
    uv = shutil.which("uv")
    if uv:
        return [uv, "pip", "install", "--python", str(environment.python)]
    return [
        str(environment.python),
        "-P",
        "-m",
        "pip",
        "install",
        "--no-compile",  # Python compiles what is imported, a quarter of it
        "--no-input",
        "--progress-bar",
        "off",
    ]


def run_step(command: list[str], **more_variables: str) -> None:
    """Run a command of the set-up, and show its output only if it fails."""
    variables = {name: value for name, value in os.environ.items() if name not in MISLEADING}
    result = subprocess.run(
        command,
        cwd=str(ROOT),
        env={**variables, **more_variables, "PYTHONIOENCODING": "utf-8"},
        stdin=subprocess.DEVNULL,  # so that no command waits for an answer
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        encoding="utf-8",
        errors="replace",
        close_fds=False,  # the command gets the lock too: see only_one_at_a_time
        check=False,
    )
    if result.returncode:
        raise StepFailed(command, result.stdout)


def remove(folder: Path) -> None:
    """Remove the old environment, or whatever is at its path."""
    if folder.is_symlink() or folder.is_file():
        folder.unlink()
    elif folder.exists():
        shutil.rmtree(folder)


@contextlib.contextmanager
def only_one_at_a_time(environment: Environment) -> Iterator[None]:
    """Hold the environment's lock. Waits if another process holds it."""
    # Beside the folder, not in it: the folder may be removed while the lock is held.
    path = environment.folder.with_suffix(".lock")
    lock = take_lock(path)
    if lock is None:
        say(f"waiting for another dev.py that is making {environment.folder.name}")
    while lock is None:
        time.sleep(LOCK_POLL_SECONDS)
        lock = take_lock(path)
    try:
        # The system frees the lock when the last process that has it open ends. The installers have
        # it open too: if this process is killed, other commands wait until the installers have
        # ended.
        os.set_inheritable(lock, True)
        yield
    finally:
        os.close(lock)


def take_lock(path: Path) -> "int | None":
    """Open and lock a file. Returns its descriptor, or None if another process has the lock."""
    if WINDOWS:
        import ctypes
        import msvcrt

        # The lock is that the file is opened without sharing: children inherit no other lock.
        create = ctypes.WinDLL("kernel32", use_last_error=True).CreateFileW
        create.restype = ctypes.c_ssize_t
        handle = create(str(path), GENERIC_WRITE, 0, None, OPEN_ALWAYS, 0, None)
        if handle != -1:
            return msvcrt.open_osfhandle(handle, 0)
        code = ctypes.get_last_error()
        if code == ERROR_SHARING_VIOLATION:
            return None
        raise OSError(0, ctypes.FormatError(code), str(path), code)
    import fcntl

    lock = os.open(path, os.O_WRONLY | os.O_CREAT, 0o666)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        os.close(lock)
        return None
    return lock


# The commands. Each returns an exit code, unless another program replaces this process.


def enter(environment: Environment) -> str:
    """Make the environment, and let its Python find the package. Returns that Python.

    Commands do not rely on the files that an installer generates. Python skips a `.pth` file that
    iCloud has hidden, and Windows' Smart App Control blocks launchers such as `nonsuch.exe`.
    """
    ensure(environment)
    import_first_from(ROOT / "src")
    return str(environment.python)


def import_first_from(folder: Path) -> None:
    """Put a folder at the front of the module path of the command, and of its children."""
    paths = [str(folder), os.environ.get("PYTHONPATH", "")]
    os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, paths))


def run(arguments: list[str]) -> int:
    """Run nonsuch in the current folder."""
    python = enter(REGTEST if needs_regtest(arguments) else USER)
    # So that the program's hints begin with these words.
    typed = sys.orig_argv[: len(sys.orig_argv) - len(arguments)]
    os.environ["NONSUCH_PROGRAM"] = shlex.join(typed)
    return become([python, "-P", "-m", "nonsuch", *arguments])


def serve_example(_arguments: list[str]) -> int:
    """Let this process, which runs a file of examples/, and its children use the environment."""
    try:
        typed = os.path.relpath(__file__)
    except ValueError:  # On Windows, the current folder is on another drive.
        typed = __file__
    if is_used_with_another_python(USER):
        program = Path(getattr(sys.modules["__main__"], "__file__", "")).resolve()
        if not (program.is_file() and program.is_relative_to(ROOT / "examples")):
            raise SetupError(f".venv is in use with another Python: start {USER.python} instead")
        sys.exit(become([str(USER.python), str(program), *sys.argv[1:]]))
    python = enter(USER)
    os.environ["NONSUCH_PROGRAM"] = shlex.join([sys.orig_argv[0], typed, "run"])
    sys.path[1:1] = [str(ROOT / "src"), str(USER.packages)]
    sys.executable, sys.prefix = python, str(USER.folder)
    # In the folder above, `import nonsuch.examples` has taken the checkout for the package.
    if "nonsuch" in sys.modules and not getattr(sys.modules["nonsuch"], "__file__", None):
        importlib.reload(sys.modules["nonsuch"])
    return 0


def is_used_with_another_python(environment: Environment) -> bool:
    """True if `enter` would make the environment again while a parent process runs in it."""
    is_child = str(ROOT / "src") in os.environ.get("PYTHONPATH", "").split(os.pathsep)
    if not is_child or not environment.python.exists() or sys.executable == str(environment.python):
        return False
    return read_stamp(environment).get("Python") not in (None, wanted_stamp(environment)["Python"])


def needs_regtest(arguments: list[str]) -> bool:
    """True for the commands that start the Bitcoin node inside this program."""
    starts_node = r"bitcoin( node| -|$)|up (.* )?--network[ =]bitcoin"
    is_real = {"-h", "--help", "--sim"}.isdisjoint(arguments)
    return is_real and re.match(starts_node, " ".join(arguments)) is not None


def test(arguments: list[str]) -> int:
    """Run the tests, from the top of the checkout."""
    ours = [each for each in arguments if each in TEST_OPTIONS]
    if "--macos" in ours and sys.platform != "linux":
        say("--macos needs Linux; on a Mac, run `python3 dev.py test`")
        return CANNOT_SET_UP
    selection = "--quick" if wants_quick_tests(arguments) else "--all"
    if "--macos" in ours and selection == "--quick":
        selection = "--system-calls"
    chosen = (TEST_ENVIRONMENTS[each] for each in ours if each in TEST_ENVIRONMENTS)
    environment = next(chosen, QUICK if selection == "--quick" else DEVELOPER)
    if environment.lowest and sysconfig.get_python_version() != read_project().pythons[0]:
        return again_with_oldest_python(["test", *arguments])
    python = enter(environment)
    os.chdir(ROOT)
    options = [selection, *(["-rfE"] if selection == "--quick" else [])]  # A later `--ci` wins.
    variant = "".join(each for each in ours if each != "--fast")
    if variant:  # `--rest` must still run a test that has passed only in a variant.
        options += ["-o", f"cache_dir=.pytest_cache/{variant.lstrip('-')}"]
    if environment.lowest or not tested_versions(environment):
        options += ["-W", "default"]  # Warnings are errors only with the tested versions.
    if "--without-llvmlite" in ours:
        hide_packages(HIDDEN)
        options += only_marked()
    if "--invite" in ours:
        hide_packages(EXTRA_MODULES)
        options += ["--invited", "-p", "tests.lab.invited"]
    if "--macos" in ours:
        import_first_from(ROOT / "tests" / "macos" / "model")
    command = ["-m", "pytest", *options, *(each for each in arguments if each not in ours)]
    if environment == COVERAGE:
        return measure_coverage(command)
    return become([python, *command])


def again_with_oldest_python(arguments: list[str]) -> int:
    """Run this file with the oldest Python of pyproject.toml, which uv finds or downloads."""
    ensure(RELEASE)
    oldest = read_project().pythons[0]
    os.environ["PYENV_VERSION"] = oldest  # Otherwise pyenv hides that Python from uv.
    command = [str(RELEASE.program("uv")), "run", "--no-project", "--python", oldest]
    return become([*command, str(ROOT / "dev.py"), *arguments])


def wants_quick_tests(arguments: list[str]) -> bool:
    """True unless the arguments choose tests themselves."""
    choosing = (*TEST_ENVIRONMENTS, "--all", "--ci", "--rest", "-k", "-m", "--lf", "--last-failed")
    for before, word in itertools.pairwise(["", *arguments]):
        is_test = (ROOT / word.partition("::")[0]).is_relative_to(ROOT / "tests")
        if word.startswith(choosing) or (is_test and before not in ("--ignore", "--deselect")):
            return "--fast" in arguments
    return True


def torture(arguments: list[str]) -> int:
    """Play kills, full disks and damaged files with real processes."""
    os.chdir(ROOT)
    return become([enter(DEVELOPER), "-m", "tests.torture", *arguments])


def realnode(arguments: list[str]) -> int:
    """Run the tests of the Bitcoin pool that need a node of Bitcoin Core's kind."""
    os.chdir(ROOT)
    return become([enter(DEVELOPER), "-m", "tests.extras.bitcoin.realnode", *arguments])


def windows(arguments: list[str]) -> int:
    """Set up Wine and a Windows Python, and run tests with them."""
    if sys.platform != "linux":
        say("windows needs Linux with Wine; on Windows itself, run `py dev.py test tests/windows`")
        return UNAVAILABLE
    ensure(DEVELOPER)
    ensure(RELEASE)  # Its uv can choose the packages of another system.
    os.chdir(ROOT)
    return become([str(DEVELOPER.python), "-m", "tests.windows", *arguments])


def hide_packages(names: tuple[str, ...]) -> None:
    """Put modules that cannot be imported before the packages, as if these were not installed."""
    folder = DEVELOPER.folder / f"hidden-{fingerprint(names)}"
    folder.mkdir(exist_ok=True)
    for name in names:
        text = f"raise ModuleNotFoundError(\"No module named '{name}'\", name='{name}')\n"
        (folder / f"{name}.py").write_text(text, encoding="utf-8")
    import_first_from(folder)


def only_marked() -> list[str]:
    """Pytest's options for the tests that also run without llvmlite.

    Files without the mark are not even imported, which would take each process 20 seconds.
    """
    tests = [path.relative_to(ROOT).as_posix() for path in (ROOT / "tests").rglob("test_*.py")]
    mark = "pytest.mark.without_llvmlite"
    others = [each for each in tests if mark not in (ROOT / each).read_text(encoding="utf-8")]
    return ["-m", "without_llvmlite", *(f"--ignore={each}" for each in others)]


def measure_coverage(command: list[str]) -> int:
    """Run tests, and report what neither they nor the processes that they start have run."""
    program = [str(COVERAGE.python), "-m", "coverage"]
    with tempfile.TemporaryDirectory() as folder:
        os.environ["COVERAGE_FILE"] = str(Path(folder) / "coverage")
        code = subprocess.call([*program, "run", *command])
        subprocess.call([*program, "combine", "--quiet"])
        subprocess.call([*program, "report"])
    return code


def check(arguments: list[str]) -> int:
    """Run all checks, even if the first one fails, to show all errors at once."""
    if not {"--fix", "--isolated"}.issuperset(arguments):
        say("check takes no arguments except --fix and --isolated")
        return CANNOT_SET_UP
    fix, environment = "--fix" in arguments, CHECK if "--isolated" in arguments else DEVELOPER
    ensure(environment)
    commands = [
        ["ruff", "check", *(["--fix"] if fix else [])],
        ["ruff", "format", *([] if fix else ["--check"])],
        ["mypy"],
        ["mypy", "--platform", "win32", "--cache-dir", ".mypy_cache/win32"],
        ["deno", "check", "--quiet", "src/nonsuch", "examples/**/view.js"],
        ["deno", "lint", "--quiet", *(["--fix"] if fix else [])],
    ]
    os.environ.setdefault("DENO_DIR", str(environment.folder / "deno"))  # its cache
    if not environment.program("deno").exists():
        say(f"the JavaScript is not checked, because deno has no wheel for {this_system()}")
        commands = [each for each in commands if each[0] != "deno"]
    codes = [show([str(environment.python), "-P", "-m", each[0]], each) for each in commands]
    actionlint = shutil.which("actionlint")  # Its makers publish no package for pip.
    if actionlint:
        workflows = sorted(str(each.relative_to(ROOT)) for each in ROOT.glob(".github/workflows/*"))
        codes.append(show([actionlint], ["actionlint", *workflows]))
    else:
        say("the workflows are not checked, because actionlint is not installed")
    return max(codes)


def show(program: list[str], command: list[str]) -> int:
    """Run a development tool in the checkout, and show its output."""
    say(" ".join(command))
    return 0 if subprocess.call([*program, *command[1:]], cwd=str(ROOT)) == 0 else 1


def bench(arguments: list[str]) -> int:
    """Run a benchmark: the kernel's, or the one that the first argument names."""
    mutates = any(word.startswith(("--mutants", "mutation")) for word in arguments)
    python = enter(MUTANTS if mutates else DEVELOPER)
    subprocess.call([python, str(ROOT / "bench" / "machine.py")])
    name = arguments.pop(0) if arguments[:1] and arguments[0] in BENCHMARKS else "kernel"
    return become([python, str(ROOT / "bench" / f"{name}.py"), *arguments])


def files(arguments: list[str]) -> int:
    """List the source files below some folders, each with the first line of its docstring."""
    lines = []
    for folder in arguments or ["src/nonsuch"]:
        if not (ROOT / folder).is_dir():
            say(f"{folder} is not a folder of this checkout")
            return CANNOT_SET_UP
        for path in sorted((ROOT / folder).rglob("*.py")):
            text = ast.get_docstring(ast.parse(path.read_text(encoding="utf-8"))) or ""
            lines.append(f"{path.relative_to(ROOT).as_posix():<59} {text.partition(chr(10))[0]}")
    print("\n".join(lines))  # At once, so that `head` may end the pipe early.
    return 0


def docs(arguments: list[str]) -> int:
    """Build the website, with Nonsuch for a browser's tab in it; arguments go to Sphinx."""
    python = enter(DEVELOPER)
    built = ROOT / "docs" / "_build"
    command = [python, "-P", "-m", "sphinx", "--fail-on-warning", "--keep-going"]
    command += ["--quiet", "--jobs", "auto", "--doctree-dir", str(built / "doctrees"), *arguments]
    code = subprocess.call([*command, str(ROOT / "docs"), str(built / "html")], cwd=str(ROOT))
    if code:
        return 1
    say(f"open {built / 'html' / 'index.html'}")
    if subprocess.call([python, "docs/play.py", "docs/_build/html/play"], cwd=ROOT):
        say("the website is built, but without play/")
        return 1
    server = f"{'py' if WINDOWS else 'python3'} -m http.server -b 127.0.0.1 -d docs/_build/html"
    say(f"its folder play/ needs a server, such as: {server}")
    return 0


def reference(arguments: list[str]) -> int:
    """Write the generated parts of the documentation into its Markdown files."""
    return become([enter(DEVELOPER), str(ROOT / "docs" / "generate.py"), *arguments])


def wheel(arguments: list[str]) -> int:
    """Build a wheel of the package in a folder, and remove older ones from it."""
    folder = Path(arguments[0]) if arguments else ROOT / "dist"
    if not arguments:
        folder.mkdir(exist_ok=True)
    if len(arguments) > 1 or not folder.is_dir():
        say(f"wheel takes one folder that exists, not {' '.join(arguments)}")
        return CANNOT_SET_UP
    ensure(USER)
    with tempfile.TemporaryDirectory() as built:
        try:
            run_step([*wheel_builder(), built, str(ROOT)], **constraining(USER))
        except StepFailed as failure:
            raise SetupError(f"could not build a wheel.\n\n{failure}") from failure
        (made,) = Path(built).glob("*.whl")
        new = folder / made.name
        replace_file(new, made.read_bytes())
        for old in folder.glob("nonsuch-*.whl"):
            if old != new:
                old.unlink()
        print(new)
    return 0


def wheel_builder() -> list[str]:
    """The command that builds a wheel; the folder for it and the checkout must follow."""
    uv = shutil.which("uv")
    if uv:
        return [uv, "build", "--wheel", "--out-dir"]
    return [str(USER.python), "-P", "-m", "pip", "wheel", "--no-deps", "--wheel-dir"]


def version(arguments: list[str]) -> int:
    """Print or set the version. That needs no environment."""
    return become([sys.executable, str(ROOT / ".ci" / "version.py"), *arguments])


def package(arguments: list[str]) -> int:
    """Build what a release publishes, and try it."""
    ensure(RELEASE)
    for name in MISLEADING:
        os.environ.pop(name, None)
    return become([str(RELEASE.python), str(ROOT / ".ci" / "package.py"), *arguments])


def systems(arguments: list[str]) -> int:
    """Resolve the dependencies for other systems than this one."""
    if arguments:
        say("systems takes no arguments")
        return CANNOT_SET_UP
    ensure(RELEASE)
    import_first_from(ROOT)  # It imports this file.
    return become([str(RELEASE.python), str(ROOT / ".ci" / "systems.py")])


def lift_caps(project: str) -> str:
    """The text of pyproject.toml, with upper bounds and pins that allow each later version.

    A bound is raised and not removed, because a test demands one. The bounds for Intel Macs stay:
    later versions have no wheels for them.
    """
    project = re.sub(r'("[\w-]+)==', r"\1>=", project)
    return re.sub(r'("[\w-]+(>=[\w.]+,)?<)[\w.]+(?=[";])(?!.*== \'darwin\')', r"\g<1>9999", project)


def constraints(arguments: list[str]) -> int:
    """Choose the versions that dev.py installs, for all systems and Pythons at once."""
    if arguments not in ([], ["--keep"], ["--lift-caps"]):
        say("constraints takes no arguments except --keep or --lift-caps")
        return CANNOT_SET_UP
    if "--lift-caps" in arguments:
        file = ROOT / "pyproject.toml"
        file.write_bytes(lift_caps(file.read_bytes().decode()).encode())
    ensure(RELEASE._replace(constraints=""))  # The old versions may no longer fit pyproject.toml.
    project = read_project()
    command = [str(RELEASE.program("uv")), "pip", "compile", "--universal", "--no-annotate"]
    command += ["--python-version", project.pythons[0]]
    command += [] if "--keep" in arguments else ["--upgrade"]
    command += ["--custom-compile-command", "python3 dev.py constraints"]
    wanted = RELEASE.folder / "requirements.in"
    for environment in (DEVELOPER._replace(groups=tuple(project.groups)), LOWEST):
        lines = all_requirements(environment) + project.builders
        wanted.write_text("\n".join(lines), encoding="utf-8")
        try:
            run_step([*command, "--output-file", environment.constraints, str(wanted)])
        except StepFailed as failure:
            raise SetupError(f"could not choose the versions.\n\n{failure}") from failure
        say(f"wrote {environment.constraints}")
    say("run .ci/run --full before you commit them")
    return 0


def setup(arguments: list[str]) -> int:
    """Make the environment for developers, which `run` uses too."""
    if arguments:
        say("setup takes no arguments")
        return CANNOT_SET_UP
    ensure(DEVELOPER)
    return 0


COMMANDS: dict[str, Callable[[list[str]], int]] = {
    "run": run,
    "test": test,
    "torture": torture,
    "realnode": realnode,
    "windows": windows,
    "check": check,
    "bench": bench,
    "files": files,
    "docs": docs,
    "reference": reference,
    "wheel": wheel,
    "version": version,
    "package": package,
    "systems": systems,
    "constraints": constraints,
    "setup": setup,
}


def become(command: list[str]) -> int:
    """Replace this process by the command, so that all signals go to it."""
    sys.stdout.flush()
    sys.stderr.flush()
    if not WINDOWS:
        os.execv(command[0], command)
    return wait_in_its_place(command)


def wait_in_its_place(command: list[str]) -> int:
    """What is nearest to `exec` on Windows: if this process is killed, the command ends too."""
    import ctypes

    # The console sends these to the command too, which decides when to end.
    for number in (signal.SIGINT, signal.SIGBREAK):
        signal.signal(number, signal.SIG_IGN)
    kernel, handle = ctypes.WinDLL("kernel32"), ctypes.c_void_p
    kernel.CreateJobObjectW.restype = handle
    job = handle(kernel.CreateJobObjectW(None, None))
    # JOBOBJECT_EXTENDED_LIMIT_INFORMATION: its size, and its flags at byte 16.
    limits = (ctypes.c_uint32 * (36 if sys.maxsize > 2**32 else 28))()
    limits[4] = KILL_ON_JOB_CLOSE | SILENT_BREAKAWAY_OK
    kernel.SetInformationJobObject(job, EXTENDED_LIMITS, limits, ctypes.sizeof(limits))
    with subprocess.Popen(command) as process:
        kernel.AssignProcessToJobObject(job, handle(process._handle))
    return ctypes.c_int32(process.returncode).value  # `sys.exit` takes no code above 2**31 - 1.


def say(message: str) -> None:
    """Print a message on standard error; standard output is for the command."""
    print("dev.py:", message, file=sys.stderr, flush=True)


def main(arguments: list[str]) -> int:
    """Run the command that the arguments name."""
    if WINDOWS:  # A pipe would get the code page, which lacks most letters of paths.
        for stream in (sys.stdout, sys.stderr):
            stream.reconfigure(encoding="utf-8", errors="backslashreplace")
    name = arguments[0] if arguments else "--help"
    if name in ("--help", "-h", "help"):
        print(__doc__.replace("python3 dev.py", "     py dev.py") if WINDOWS else __doc__)
        return 0
    if name not in COMMANDS:
        say(f"there is no command {name!r}; there are {', '.join(COMMANDS)}")
        return CANNOT_SET_UP
    # Every process would compile all modules again, and the tests start hundreds.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    return attempt(COMMANDS[name], arguments[1:])


def attempt(command: Callable[[list[str]], int], arguments: list[str]) -> int:
    """Run a command, and say why if its set-up fails."""
    try:
        return command(arguments)
    except SetupError as error:
        say(str(error))
    except OSError as error:
        say(f"error of the operating system: {error}")
    except KeyboardInterrupt:
        say("stopped; run the same command to start again")
        return INTERRUPTED
    return CANNOT_SET_UP


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
elif __name__ == "example":
    failure_code = attempt(serve_example, [])
    if failure_code:
        sys.exit(failure_code)
