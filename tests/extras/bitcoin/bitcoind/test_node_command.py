"""`nonsuch bitcoin node` as a process: a program finds it, uses it and stops it."""

import asyncio
import json
import signal
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

pytest.importorskip("pbk", reason="the extra `bitcoin` is not installed", exc_type=ImportError)

from nonsuch.extras.bitcoin.bitcoind.rpc_client import RpcNode
from tests.helpers import controls

COMMAND = """
import sys
from pathlib import Path
from nonsuch.extras.bitcoin.cli.bitcoin import node
folder = Path(sys.argv[1])
sys.exit(node(data=folder, cookie=folder / "cookie", port=0, transactions=2, json=True))
"""


@pytest.mark.parametrize("is_killed", [False, True])
def test_a_node_keeps_its_chain_however_it_ends(tmp_path: Path, is_killed: bool) -> None:
    heights = []
    for _ in range(2):
        command = [sys.executable, "-c", COMMAND, str(tmp_path)]
        with controls.start(command, stdout=subprocess.PIPE) as process, ExitStack() as end:
            end.callback(process.kill)  # After a failure, the block would wait for it.
            assert process.stdout is not None
            served = json.loads(process.stdout.readline())
            heights.append(served["height"])
            connecting = RpcNode.connect(served["url"], cookie=Path(served["cookie"]))
            template = asyncio.run(asyncio.run(connecting).template())
            assert template.transaction_count == 2
            if is_killed:
                controls.kill(process.pid)
            else:
                controls.send(process, signal.SIGTERM)
            process.communicate()
        assert process.returncode == (controls.KILLED if is_killed else 0)
        assert (tmp_path / "cookie").exists() == is_killed
    assert heights[0] == heights[1] > 100
