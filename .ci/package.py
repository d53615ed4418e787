"""`dev.py package`: build the sdist and the wheel, and try them as their users would.

The files reach `dist` only if all steps pass, so that a workflow cannot publish a broken one.
"""

from __future__ import annotations

import argparse
import email
import hashlib
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tarfile
import tempfile
import zipfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import version
from version import ROOT, ReleaseError, say

STEP_SECONDS_MAX = 600
"""The longest step downloads 60 MB."""

STOP_SECONDS_MAX = 30
TAIL_LINES = 15
NAMES_SHOWN = 5

MESSAGE = "Your transaction data"
ZEROS = 4
UPTO = 200_000


# The files.


def build(folder: Path) -> tuple[Path, Path]:
    """Build the sdist, and the wheel from it."""
    say("building the sdist and the wheel")
    installer = "uv" if shutil.which("uv") else "pip"
    run(sys.executable, "-P", "-m", "build", "--installer", installer, "--outdir", folder, ROOT)
    (sdist,), (wheel,) = folder.glob("*.tar.gz"), folder.glob("*.whl")
    say("twine check --strict")
    run(sys.executable, "-P", "-m", "twine", "--no-color", "check", "--strict", sdist, wheel)
    return sdist, wheel


def check_contents(sdist: Path, wheel: Path, *, is_release: bool) -> None:
    """The sdist has the files of the repository, the wheel the package, the page no dead link."""
    say("checking the files in both, and the links of the package's page")
    with tarfile.open(sdist) as archive:
        names = {name.partition("/")[2] for name in archive.getnames()} - {"PKG-INFO"}
    if (ROOT / ".git").exists():
        tracked = from_git("ls-files")
        refuse(tracked - names, "the sdist lacks {}; see `only-include` in pyproject.toml")
        if is_release:
            refuse(names - tracked, "the sdist has {}, which git does not know; add or remove them")
    with zipfile.ZipFile(wheel) as archive:
        packed = {f"src/{name}" for name in archive.namelist()}
        metadata = archive.read(f"nonsuch-{version.current()}.dist-info/METADATA").decode()
    refuse({name for name in names if name.startswith("src/")} - packed, "the wheel lacks {}")
    page = email.message_from_string(metadata).get_payload()
    dead = dead_links(page, version.repository(), f"v{version.current()}", names)
    refuse(dead, "the package's page has dead links: {}; see README.md and pyproject.toml")


def check_committed() -> None:
    """A tag names a commit, so the workflow would publish other files than these."""
    if (ROOT / ".git").exists():
        changed = from_git("diff", "--name-only", "HEAD")
        refuse(changed, "there are changes in {}; commit them before the release")


def from_git(*arguments: str) -> set[str]:
    """The names of files that a command of git prints."""
    # In a container the checkout belongs to a user of the host, and git would refuse to read it.
    listed = run("git", "-c", f"safe.directory={ROOT}", "-C", ROOT, *arguments, "-z")
    return set(listed.split("\0")[:-1])


def dead_links(page: str, repository: str, tag: str, files: set[str]) -> set[str]:
    """The links and pictures of a page that are relative, or name a missing file of the tag."""
    dead = set()
    for link in re.findall(r'(?:\]\(|src="|href="|git clone )([^)"\s]+)', page):
        ours = re.fullmatch(rf"{re.escape(repository)}/(?:blob|raw)/([^/]+)/([^#]+)(#.*)?", link)
        if ours:
            is_alive = ours[1] == tag and ours[2] in files
        else:
            is_alive = link.startswith(("https://", "http://", "#"))
        if not is_alive:
            dead.add(link)
    return dead


def refuse(names: set[str], message: str) -> None:
    """Raise `ReleaseError` if there are any names; they take the place of `{}`."""
    if names:
        more = f" and {len(names) - NAMES_SHOWN} more" if len(names) > NAMES_SHOWN else ""
        raise ReleaseError(message.format(", ".join(sorted(names)[:NAMES_SHOWN]) + more))


# The installed command.


def install(wheel: Path, folder: Path) -> Path:
    """Install a wheel into an empty environment, and return the command."""
    say("installing the wheel into an empty environment")
    run(sys.executable, "-P", "-m", "venv", "--without-pip", folder)
    python = folder / "bin" / "python"
    run(sys.executable, "-P", "-m", "pip", "--python", python, "install", "--no-compile", wheel)
    return folder / "bin" / "nonsuch"


def try_command(nonsuch: Path, folder: Path) -> None:
    """Solve a puzzle, mine a job, run the demonstrations and a sample. hashlib gives the hashes."""
    hashes = [hashlib.sha256(f"{MESSAGE}{nonce}".encode()).hexdigest() for nonce in range(UPTO + 1)]
    expect("--version", run(nonsuch, "--version").strip(), f"nonsuch {version.current()}")

    say("solving a puzzle")
    solved = json.loads(run(nonsuch, "solve", MESSAGE, "--zeros", ZEROS, "--json"))
    expect("solve", solved["hash"], next(each for each in hashes if each.startswith("0" * ZEROS)))

    say("mining a job with a pool and a miner")
    with started(nonsuch, "pool", "--port", 0, "--journal", "off", "--json") as pool:
        address = listening_address(pool)
        with started(nonsuch, "miner", address, "--json"):
            mined = json.loads(run(nonsuch, "submit", address, MESSAGE, "--upto", UPTO, "--json"))
    expect("submit", mined["hash"], min(hashes))

    say("running both demonstrations")
    run(nonsuch, "up", "--demo")
    run(nonsuch, "up", "--network", "peer", "--coins", "--demo")

    say("running a script of the documentation")
    run(nonsuch, "files", "own_node.py", "--to", folder)
    run(folder / "own_node.py")


def listening_address(pool: subprocess.Popen[str]) -> str:
    """The address that a pool names in its log."""
    for line in pool.stdout or ():
        fact = json.loads(line)
        if fact["event"] == "listening":
            return fact["address"]
    raise ReleaseError(f"the pool ended with exit code {pool.wait()} before it listened")


def expect(command: str, found: str, wanted: str) -> None:
    """Raise `ReleaseError` for a wrong answer."""
    if found != wanted:
        raise ReleaseError(f"`nonsuch {command}` gives {found!r}, and not {wanted!r}")


# Other programs.


def run(*arguments: object) -> str:
    """Run a program, and return its standard output. Raises `ReleaseError` if it fails."""
    command = [str(each) for each in arguments]
    try:
        done = subprocess.run(
            command,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            encoding="utf-8",
            errors="replace",
            timeout=STEP_SECONDS_MAX,
            check=False,
        )
    except subprocess.TimeoutExpired as error:
        raise ReleaseError(f"no end after {STEP_SECONDS_MAX} s: {shlex.join(command)}") from error
    if done.returncode:
        tail = [line for text in (done.stdout, done.stderr) for line in text.splitlines()]
        lines = [f"exit code {done.returncode}: {shlex.join(command)}", *tail[-TAIL_LINES:]]
        raise ReleaseError("\n    ".join(lines))
    return done.stdout


@contextmanager
def started(*arguments: object) -> Iterator[subprocess.Popen[str]]:
    """Let a node run during this block."""
    command = [str(each) for each in arguments]
    with subprocess.Popen(command, stdout=subprocess.PIPE, encoding="utf-8") as process:
        try:
            yield process
        finally:
            process.terminate()
            try:
                process.communicate(timeout=STOP_SECONDS_MAX)
            finally:
                process.kill()


def isolate(folder: Path) -> None:
    """Keep the checkout, and the user's own state and token, away from the installed command."""
    os.chdir(folder)
    for name in [*os.environ]:
        if name.startswith("NONSUCH_") or name == "PYTHONPATH":
            del os.environ[name]
    os.environ.update(NONSUCH_CACHE=str(folder / "cache"), XDG_STATE_HOME=str(folder / "state"))


def package(tag: str | None) -> None:
    """All steps."""
    dist = ROOT / "dist"
    for old in (*dist.glob("nonsuch-*.whl"), *dist.glob("nonsuch-*.tar.gz")):
        old.unlink()
    if tag is not None:
        version.check_tag(tag)
        check_committed()
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        isolate(folder)
        sdist, wheel = build(folder / "dist")
        check_contents(sdist, wheel, is_release=tag is not None)
        try_command(install(wheel, folder / "environment"), folder)
        dist.mkdir(exist_ok=True)
        for file in (sdist, wheel):
            print(shutil.move(file, dist))
    if not version.is_repository_known():
        say(f"not for publishing: links lead to {version.repository()}; see docs/maintainers.md")


def main() -> int:
    """Read the options, and turn errors into exit codes."""
    parser = argparse.ArgumentParser("python3 dev.py package", description=__doc__)
    parser.add_argument("--tag", help="tag under which this checkout will be published: vX.Y.Z")
    try:
        package(parser.parse_args().tag)
    except (ReleaseError, OSError) as error:
        say(str(error))
        return 1
    except KeyboardInterrupt:
        return 130
    return 0


if __name__ == "__main__":
    sys.exit(main())
