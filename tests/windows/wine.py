"""A Windows Python under Wine, in a folder of the checkout that later runs use again.

    .venv-windows/prefix/          Wine's drive C: and its registry
    .venv-windows/3.13/python/     CPython from conda-forge, arranged as python.org's installer does
    .venv-windows/3.13/launcher/   a stand-in for `py`
    .venv-windows/3.13/uv/         uv for Windows, which needs a quarter of pip's time
    .venv-windows/3.13/wheels/     what `py dev.py run` installs, so that no test needs a network
    .venv-windows/3.13/venv/       the environment of the tests

conda-forge does not have the launcher `py`. The stand-in is the `python.exe` of a virtual
environment, which is made from the same source: it starts the real Python, and waits for it. Unlike
`py`, it chooses no version and does not read the first line of a script.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import platform
import shutil
import subprocess
import sys
import zipfile
from collections.abc import Iterator
from pathlib import Path

import dev

FOLDER = dev.ROOT / ".venv-windows"

PYTHON_VARIABLE = "NONSUCH_TESTS_WINDOWS_PYTHON"
"""Names the Windows Python for tests that run on Linux."""

NEEDED = {
    "wine": "Wine (on Debian or Ubuntu: `sudo apt install wine wine64`)",
    "wineserver": "Wine (on Debian or Ubuntu: `sudo apt install wine wine64`)",
    "ld": "GNU's linker (on Debian or Ubuntu: `sudo apt install binutils`)",
    "micromamba": "micromamba, which gets Python from conda-forge",
}

VARIABLES = {
    "WINEPREFIX": str(FOLDER / "prefix"),
    "WINEARCH": "win64",
    "WINEDEBUG": "-all",
    # No dialogs. Wine 8 aborts in WMI (wbemprox), which `platform.machine` asks, and its C library
    # lacks functions that numpy calls. Python brings Microsoft's own.
    # winebus would look for game controllers a thousand times a second. Each `stat` would ask
    # mountmgr, another process, for `st_dev`; without it that is 0, and `st_ino` tells files apart.
    "WINEDLLOVERRIDES": (
        "mscoree,mshtml,winemenubuilder.exe,winedbg.exe,wbemprox=;ucrtbase=n,b;"
        "winebus.sys,mountmgr.sys="
    ),
    "LC_ALL": "C.UTF-8",  # Wine takes the encoding of file names from it.
}

PSUTIL_ADDITION = Path(__file__).with_name("wine_psutil.py")

IDLE_SECONDS = 60
"""Wine's server ends after this time without a program, also if this process is killed."""

ASK_PERSONALITY, ADDR_NO_RANDOMIZE = 0xFFFF_FFFF, 0x4_0000
"""From personality(2)."""

CLONE_NEWNET = 0x4000_0000
"""From unshare(2)."""

OWN_NETWORK = """\
link set lo up
link add name eth0 type veth peer name cable
link set cable up
link set eth0 up
address add 10.0.0.1/24 dev eth0
"""
"""Commands of `ip`. Without the driver veth only the first one works, and that is enough."""


def lacking() -> str:
    """What this machine needs before it can run Windows programs; empty if it has all."""
    if platform.machine() != "x86_64":
        return f"this needs an x86-64 processor, not {platform.machine()}"
    missing = dict.fromkeys(advice for name, advice in NEEDED.items() if not shutil.which(name))
    return f"install {' and '.join(missing)}" if missing else ""


def windows_path(path: Path) -> str:
    """Wine shows all files of Linux as the drive Z:."""
    return "Z:" + str(path).replace("/", "\\")


@contextlib.contextmanager
def server() -> Iterator[None]:
    """Run Wine's server for our prefix. When the block ends, all its programs end."""
    os.environ.update(VARIABLES)
    _use_fixed_addresses()
    prefix = FOLDER / "prefix"
    prefix.mkdir(parents=True, exist_ok=True)
    try:
        restart_server()  # That of a killed run may still be there.
        if not (prefix / "complete").exists():
            dev.run_step(["wine", "winecfg", "-v", "win10"])
            _add_random_numbers(prefix / "drive_c/windows/system32/bcryptprimitives.dll")
            (prefix / "complete").touch()
        yield
    finally:
        _stop_server()


def _use_fixed_addresses() -> None:
    """Turn off random addresses for the children of this process, if the system allows that.

    Debian's Wine does not reserve the address of Windows' shared user data. About once in 10,000
    starts Linux puts the heap there, and the program fails with "Internal error" (1359).
    """
    personality = ctypes.CDLL(None).personality
    personality.argtypes = [ctypes.c_ulong]
    personality(personality(ASK_PERSONALITY) | ADDR_NO_RANDOMIZE)


def use_own_network() -> None:
    """Move this process and Wine into a network namespace, if this user may make one.

    Wine lists all sockets of Linux. While other tests open connections, one list can take 25 s and
    then fail. Those tests also choose from the same ports.
    """
    if shutil.which("ip") and ctypes.CDLL(None).unshare(CLONE_NEWNET) == 0:
        subprocess.run(["ip", "-batch", "-"], input=OWN_NETWORK, text=True, check=False)
        restart_server()


def restart_server() -> None:
    """End all Windows programs. Wine 8 may keep the sockets of one that was killed until then."""
    _stop_server()
    # These start services, which would keep a pipe open.
    for command in (["wineserver", f"--persistent={IDLE_SECONDS}"], ["wine", "cmd", "/c"]):
        _quietly(command)


def _stop_server() -> None:
    for option in ("--kill", "--wait"):
        _quietly(["wineserver", option])


def _quietly(command: list[str]) -> None:
    nothing = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.DEVNULL)
    subprocess.run(command, start_new_session=True, check=False, **nothing)


def _add_random_numbers(library: Path) -> None:
    """Packages in Rust call ProcessPrng. Wine 8 has this function only under its older name."""
    if not library.exists():
        exports = FOLDER / "random.def"
        exports.write_text("EXPORTS\nProcessPrng = advapi32.SystemFunction036\n", encoding="utf-8")
        dev.run_step(["ld", "-m", "i386pep", "--shared", "-e0", str(exports), "-o", str(library)])


class Python:
    """One version of Python for Windows, with all that the tests need."""

    def __init__(self, version: str) -> None:
        self.version = version
        self.folder = FOLDER / version
        self.program = self.folder / "venv/Scripts/python.exe"
        self._home = self.folder / "python"
        self._for_windows = ["--python-version", version, "--only-binary", ":all:"]

    @property
    def variables(self) -> dict[str, str]:
        """What tests need in their environment."""
        wheels = (self.folder / "wheels").as_uri().replace("file://", "file:///Z:")
        return {
            PYTHON_VARIABLE: str(self.program),
            "WINEPATH": ";".join(windows_path(self.folder / name) for name in ("launcher", "uv")),
            "PIP_NO_INDEX": "1",
            "PIP_FIND_LINKS": wheels,
            "UV_OFFLINE": "1",
            "UV_FIND_LINKS": wheels,
        }

    def ensure(self) -> None:
        """Make it, unless it is complete and fits the checkout. Wine's server must be running."""
        project, stamp = dev.read_project(), self.folder / "stamp"
        sources = [each.read_text(encoding="utf-8") for each in (Path(__file__), PSUTIL_ADDITION)]
        wanted = dev.fingerprint([project, dev.tested_versions(dev.USER), __file__, *sources])
        if stamp.exists() and stamp.read_text(encoding="utf-8") == wanted:
            return
        dev.say(f"getting Python {self.version} for Windows, and its packages")
        dev.remove(self.folder)
        self.folder.mkdir()
        builders = project.builders
        self._get_python()
        self._get_wheels([*project.dependencies, *project.extras["bitcoin"], *builders, "uv"])
        lines = dev.all_requirements(dev.DEVELOPER._replace(groups=("test",)))
        self._make_environment([*lines, *builders])
        self._make_launcher()
        stamp.write_text(wanted, encoding="utf-8")

    def _get_python(self) -> None:
        cache, home = self.folder / "cache", self._home
        command = ["micromamba", "create", "--yes", "--quiet", "--root-prefix", str(cache)]
        command += ["--platform", "win-64", "--override-channels", "--channel", "conda-forge"]
        dev.run_step([*command, "--prefix", str(home), f"python={self.version}"])
        dev.remove(cache)
        dev.remove(home / "lib")  # It has pip, and Wine could take it for `Lib`.
        for library in home.glob("Library/bin/*.dll"):  # conda has this folder on the PATH.
            library.rename(home / "DLLs" / library.name)
        with (home / "Lib/shutil.py").open("a", encoding="utf-8") as source:
            # Wine 8 aborts in this function. Without it, shutil copies in its own way.
            source.write('\nimport _winapi\nvars(_winapi).pop("CopyFile2", None)\n')

    def _uv(self, action: str, lines: list[str], *options: str) -> None:
        """pip would choose the dependencies of the system that it runs on."""
        listed = self.folder / "requirements.in"
        listed.write_text("\n".join(lines), encoding="utf-8")
        command = [str(dev.RELEASE.program("uv")), "pip", action, "--python", sys.executable]
        command += ["--python-platform", "x86_64-pc-windows-msvc", *self._for_windows]
        dev.run_step([*command, *options, str(listed)], **dev.constraining(dev.USER))

    def _get_wheels(self, lines: list[str]) -> None:
        chosen = str(self.folder / "requirements.txt")
        self._uv("compile", lines, "--output-file", chosen)
        command = [sys.executable, "-m", "pip", "download", "--no-deps", "--platform", "win_amd64"]
        command += [*self._for_windows, "--dest", str(self.folder / "wheels")]
        dev.run_step([*command, "--requirement", chosen])
        with zipfile.ZipFile(*self.folder.glob("wheels/uv-*.whl")) as wheel:
            (name,) = (each for each in wheel.namelist() if each.endswith("/uv.exe"))
            (self.folder / "uv").mkdir()
            (self.folder / "uv/uv.exe").write_bytes(wheel.read(name))

    def _make_environment(self, lines: list[str]) -> None:
        """The tests run in a virtual environment, as users do: its `python.exe` is a launcher."""
        venv = self.folder / "venv"
        base = ["wine", str(self._home / "python.exe")]
        dev.run_step([*base, "-m", "venv", "--without-pip", windows_path(venv)])
        into = "--link-mode=copy", "--target", str(venv / "Lib/site-packages")
        self._uv("install", lines, *into, "--requirements")
        with (venv / "Lib/site-packages/psutil/__init__.py").open("a", encoding="utf-8") as source:
            source.write("\nfrom . import wine_psutil\n")
        shutil.copy(PSUTIL_ADDITION, venv / "Lib/site-packages/psutil")
        # Only a pip on Windows makes `nonsuch.exe`.
        pip = ["wine", str(self.program), "-m", "pip", "install", "--no-index", "--no-deps"]
        dev.run_step([*pip, "--no-build-isolation", "--editable", "."])

    def _make_launcher(self) -> None:
        folder = self.folder / "launcher"
        folder.mkdir()
        shutil.copy(self.program, folder / "py.exe")
        (folder / "pyvenv.cfg").write_text(f"home = {windows_path(self._home)}\n", encoding="utf-8")
