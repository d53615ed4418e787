"""A simulated Bitcoin pool, and what the page can do to it."""

from __future__ import annotations

from pathlib import Path

import pytest

from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin.web import rows
from nonsuch.web.actions import perform
from nonsuch.web.fleet import Unsupported
from tests.fleets.test_simulated import Watched, watched


def totals(pool: Watched) -> rows.BitcoinTotals:
    (row,) = pool.table("bitcoin_totals").values()
    assert isinstance(row, rows.BitcoinTotals)
    return row


async def test_a_bitcoin_pool_outlives_its_node_and_loses_blocks_to_a_longer_branch(
    tmp_path: Path,
) -> None:
    pool = await watched("bitcoin", 4, tmp_path)
    pool.pass_time(200)
    won = totals(pool).won
    assert won >= 3
    said = await pool.fleet.reorganise()
    assert said == "The chain was reorganised: 3 blocks gave way to a longer branch of 4."
    pool.pass_time(10)
    assert totals(pool).won == won - 3
    assert any("has lost: a longer branch has replaced it" in told.text for told in pool.told)
    await pool.fleet.kill("bitcoin-node")
    pool.pass_until("pool lost its Bitcoin node")
    with pytest.raises(LocalError, match="bitcoin-node is not running: restart it first"):
        await pool.fleet.reorganise()
    await pool.fleet.restart("bitcoin-node")
    pool.pass_until("pool reached its Bitcoin node again")
    await pool.fleet.kill("pool")
    assert not pool.table("workers")
    await pool.fleet.restart("pool")
    await pool.fleet.cut("miner-1")
    assert await pool.fleet.add("miner") == "miner-5 was started."
    pool.pass_time(200)
    assert totals(pool).won > won
    workers = {
        key: row for key, row in pool.table("workers").items() if isinstance(row, rows.Worker)
    }
    assert {"miner-2", "miner-3", "miner-4", "miner-5"} <= workers.keys()
    assert len({row.pays for row in workers.values()}) == len(workers)
    assert all(row.pays.startswith("bcrt1q") and not row.refused for row in workers.values())
    await pool.fleet.lie("miner-2")
    pool.pass_until("miner-2 sent a share that does not count: difficulty")
    pool.pass_time(10)
    assert totals(pool).refused
    with pytest.raises(Unsupported, match="bitcoin-node cannot cheat"):
        await pool.fleet.lie("bitcoin-node")
    with pytest.raises(Unsupported, match="a simulated pool cannot reorganise a chain"):
        await perform(
            (await watched("pool", 1, tmp_path)).fleet, "/api/reorganise", b"", control=True
        )
