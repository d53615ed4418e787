"""`nonsuch bitcoin node` as a process: a program finds it, uses it and stops it."""

import asyncio
import json
import signal
import subprocess
import sys
from pathlib import Path

import pytest

pytest.importorskip(
    "pbk", reason="py-bitcoinkernel has no wheel for this Python", exc_type=ImportError
)

from nonsuch.networks.bitcoin.bitcoind.rpc import RpcNode

COMMAND = """
import sys
from pathlib import Path
from nonsuch.networks.bitcoin.cli.bitcoin import node
folder = Path(sys.argv[1])
sys.exit(node(data=folder, cookie=folder / "cookie", port=0, transactions=2, json=True))
"""


@pytest.mark.parametrize("end", [signal.SIGTERM, signal.SIGKILL])
def test_a_node_keeps_its_chain_however_it_ends(tmp_path: Path, end: signal.Signals) -> None:
    heights = []
    for _ in range(2):
        command = [sys.executable, "-c", COMMAND, str(tmp_path)]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
            assert process.stdout is not None
            served = json.loads(process.stdout.readline())
            heights.append(served["height"])
            connecting = RpcNode.connect(served["url"], cookie=Path(served["cookie"]))
            template = asyncio.run(asyncio.run(connecting).template())
            assert template.transaction_count == 2
            process.send_signal(end)
            process.communicate()
        assert process.returncode == (0 if end is signal.SIGTERM else -end)
        assert (tmp_path / "cookie").exists() == (end is signal.SIGKILL)
    assert heights[0] == heights[1] > 100
