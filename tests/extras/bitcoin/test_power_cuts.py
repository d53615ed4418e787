"""The power fails at each step of a write of the regtest node's blocks."""

from contextlib import closing

import pytest

from nonsuch.extras.bitcoin.bitcoind.block_store import BlockStore
from tests.live.test_power_cuts import atomic, machine, path

__all__ = ["machine", "path"]  # fixtures

pytestmark = [pytest.mark.posix, pytest.mark.quick]


def test_a_chain_in_a_new_folder_keeps_its_blocks_also_when_it_gets_shorter(machine, path):
    def read(folder):
        blocks = []
        with closing(BlockStore(folder)) as store:
            store.read(blocks.append)
        return b"".join(blocks)

    machine.watch(path, read)
    with closing(BlockStore(path)) as store:
        assert machine.cuts(store.read, print) == atomic(b"", b"")
        store.add(b"a")
        assert machine.cuts(store.write) == atomic(b"", b"a")
        assert machine.cuts(store.replace, []) == atomic(b"a", b"")
