"""A pool between a node and a miner that share no code with it.

Both are packages of npm. They are installed once, in the user's cache folder.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import shutil
import subprocess
from collections.abc import Iterator
from hashlib import sha256
from pathlib import Path
from tempfile import TemporaryDirectory

import platformdirs
import pytest

from nonsuch.extras.bitcoin.bitcoind.readiness import Readiness, check_node
from nonsuch.extras.bitcoin.bitcoind.rpc_client import RpcNode
from tests.helpers.ports import free_port
from tests.processes.conftest import EVENT_SECONDS, Network

PROGRAMS = Path(__file__).with_name("counterparts")
INSTALL = ("--ignore-scripts", "--no-package-lock", "--prefer-offline", "--fetch-retries=0")
INSTALL_SECONDS = 60
BEFORE = "--before=2026-01-01"
"""The packages that they need have the versions of this day."""

HEIGHT = 451
"""Of the next block, after those that node.js makes."""


@pytest.fixture(scope="module")
def packages() -> Path:
    """The folder with the installed packages."""
    wanted = PROGRAMS / "package.json"
    caches = platformdirs.user_cache_path("nonsuch-tests", appauthor=False)
    folder = caches / sha256(wanted.read_bytes()).hexdigest()[:16]
    if not folder.exists():
        caches.mkdir(parents=True, exist_ok=True)
        with TemporaryDirectory(dir=caches, ignore_cleanup_errors=True) as new:
            shutil.copy(wanted, new)
            install(Path(new))
            with contextlib.suppress(OSError):  # Another run was faster.
                Path(new).rename(folder)
    return folder / "node_modules"


def install(folder: Path) -> None:
    if shutil.which("node") is None or shutil.which("npm") is None:
        pytest.skip("there is no node or no npm")
    command = ["npm", "install", "--loglevel=error", *INSTALL, BEFORE]
    try:
        done = subprocess.run(
            command, cwd=folder, capture_output=True, timeout=INSTALL_SECONDS, text=True
        )
    except subprocess.TimeoutExpired:
        pytest.skip(f"npm has not installed the packages within {INSTALL_SECONDS} s")
    if done.returncode:
        pytest.skip(f"npm cannot install the packages: {done.stderr.partition(chr(10))[0]}")


@contextlib.contextmanager
def running(packages: Path, program: str, *arguments: str) -> Iterator[subprocess.Popen[str]]:
    """A program beside this file, until the end of the block."""
    process = subprocess.Popen(
        ["node", str(PROGRAMS / program), *arguments],
        env={**os.environ, "NODE_PATH": str(packages), "NODE_BACKEND": "js"},
        stdout=subprocess.PIPE,
        text=True,
    )
    with process:
        try:
            yield process
        finally:
            process.kill()


def test_a_pool_wins_a_block_between_a_foreign_node_and_a_foreign_miner(
    network: Network, packages: Path
) -> None:
    port = str(free_port())
    url = f"http://x:secret@127.0.0.1:{port}"
    with running(packages, "node.js", port, "secret") as node:
        assert node.stdout is not None
        assert node.stdout.readline() == "ready\n"
        found = asyncio.run(judged(url))
        assert (found.height, found.problems) == (HEIGHT, ())
        pool = network.start(
            *("bitcoin", "pool", "--node", url, "--port", str(network.port), "--json"),
            *("--difficulty", "0.00001", "--journal", "off"),
        )
        pool.wait_for("next block")
        with running(packages, "miner.js", str(network.port), "alice") as miner:
            assert miner.communicate(timeout=EVENT_SECONDS)[0] == "accepted\n"
        assert pool.wait_for("block won")["height"] == HEIGHT


async def judged(url: str) -> Readiness:
    return await check_node(await RpcNode.connect(url), "")
