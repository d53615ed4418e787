"""Finds a Bitcoin node for these tests: the machine's own, or the one of Debian's packages.

The packages are unpacked into a folder, with all libraries that the node needs. So this needs no
root, changes nothing on the machine, and works on each release of Debian.
"""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

PACKAGE = "bitcoin-knots"
"""Bitcoin Core's code with other defaults. On regtest it has Core's rules."""

SUITES = ("trixie", "trixie-backports")

KEYS = Path("/usr/share/keyrings/debian-archive-keyring.gpg")

SOURCES = Path("/etc/apt")

MIRROR = re.compile(r"^(?:deb|URIs:)\s.*?(https?://\S+/debian/?)(?=\s)", re.MULTILINE)
"""A line of apt's sources, in either of their two forms."""

UNUSED = ("debconf", "systemd")
"""What the package needs only if it is installed."""

OWN_NODE = "or put your own `bitcoind` on the PATH"


class NoNode(Exception):
    """There is no Bitcoin node; the message says what to do."""


def bitcoind(folder: Path) -> Path:
    """The program of a Bitcoin node. Unless the machine has one, unpack it into this folder."""
    if own := shutil.which("bitcoind"):
        return Path(own)
    launcher = folder / "bitcoind"
    if not launcher.exists():
        if shutil.which("apt-get") is None or not KEYS.exists():
            raise NoNode(f"only Debian has a package with a Bitcoin node: use Debian, {OWN_NODE}")
        with tempfile.TemporaryDirectory(prefix="bitcoind-", dir=folder.parent) as place:
            made = Path(place) / "made"
            _unpack(made, _mirror())
            with contextlib.suppress(OSError):  # Another run may have been faster.
                made.rename(folder)
    return launcher


def _mirror() -> str:
    """Where this machine gets Debian's packages."""
    for file in (SOURCES / "sources.list", *sorted((SOURCES / "sources.list.d").glob("*"))):
        if file.is_file() and (found := MIRROR.search(file.read_text())):
            return found[1]
    raise NoNode(f"apt has no mirror of Debian: add one to its sources, {OWN_NODE}")


def _unpack(folder: Path, mirror: str) -> None:
    """Get the package and its libraries. The launcher works wherever the folder is."""
    apt, root = folder / "apt", folder / "root"
    (apt / "lists" / "partial").mkdir(parents=True)
    (apt / "archives" / "partial").mkdir(parents=True)
    sources = apt / "sources.list"
    sources.write_text(
        "".join(f"deb [signed-by={KEYS}] {mirror} {suite} main\n" for suite in SUITES)
    )
    status = apt / "status"
    status.write_text(
        "".join(
            f"Package: {name}\nStatus: install ok installed\nVersion: 999\nArchitecture: all\n"
            "Multi-Arch: foreign\nMaintainer: none\nDescription: none\n\n"
            for name in UNUSED
        )
    )
    settings = {
        "Acquire::IndexTargets::deb::DEP-11::DefaultEnabled": "false",
        "Acquire::GzipIndexes": "false",
        "Acquire::Languages": "none",
        "Acquire::Retries": "3",
        "APT::Install-Recommends": "false",
        "APT::Sandbox::User": "",
        "APT::Update::Error-Mode": "any",
        "Dir::Cache": apt,
        "Dir::Cache::archives": apt / "archives",
        "Dir::Cache::pkgcache": "packages.bin",
        "Dir::Cache::srcpkgcache": "sources.bin",
        "Dir::Etc::preferences": "/dev/null",
        "Dir::Etc::preferencesparts": "/dev/null",
        "Dir::Etc::sourcelist": sources,
        "Dir::Etc::sourceparts": "/dev/null",
        "Dir::State": apt,
        "Dir::State::lists": apt / "lists",
        "Dir::State::status": status,
    }
    options = [part for name, value in settings.items() for part in ("-o", f"{name}={value}")]
    _output("apt-get", *options, "update")
    _output("apt-get", *options, "install", "--download-only", "--yes", PACKAGE)
    for package in (apt / "archives").glob("*.deb"):
        _output("dpkg-deb", "--extract", str(package), str(root))
    shutil.rmtree(apt)
    (loader,) = root.glob("usr/lib/*/ld-linux*.so.*")
    libraries = loader.parent.relative_to(folder)
    launcher = folder / "bitcoind"
    launcher.write_text(
        "#!/bin/sh\nhere=${0%/*}\n"
        f'exec "$here/{libraries}/{loader.name}" --library-path "$here/{libraries}"'
        ' "$here/root/usr/bin/bitcoind" "$@"\n'
    )
    launcher.chmod(0o755)


def _output(*command: str) -> str:
    variables = {**os.environ, "DEBIAN_FRONTEND": "noninteractive", "LC_ALL": "C"}
    done = subprocess.run(command, env=variables, capture_output=True, text=True)
    if done.returncode:
        raise NoNode(
            f"`{command[0]}` could not get {PACKAGE} of Debian {SUITES[0]}:\n"
            f"{done.stderr[-1000:]}\nCheck the network and try again, {OWN_NODE}"
        )
    return done.stdout
