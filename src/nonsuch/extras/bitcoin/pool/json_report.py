"""What each address and worker mines, and what their next block pays: JSON for other programs.

The names of the fields are part of the interface; `docs/howto/home-pool.md` describes them. Times
are Unix times, amounts are satoshis, and rates are hashes a second.
"""

from __future__ import annotations

import heapq
import math
from collections import defaultdict
from collections.abc import Iterable, Mapping

import msgspec

from nonsuch.extras.bitcoin.address import format_address
from nonsuch.extras.bitcoin.difficulty import HASHES
from nonsuch.extras.bitcoin.pool.channel import Channel
from nonsuch.extras.bitcoin.pool.jobs import SHARED, Work
from nonsuch.extras.bitcoin.pool.payout import InvalidAccount, Payee, own_payee, payee_of
from nonsuch.extras.bitcoin.pool.settings import PoolSettings
from nonsuch.extras.bitcoin.pool.share_window import ShareWindow
from nonsuch.extras.bitcoin.pool.statistics import (
    BlockStatistics,
    MeasuredPool,
    PoolStatistics,
    SharedPart,
    Sharing,
    WorkerStatistics,
)
from nonsuch.extras.bitcoin.pool.work_history import WINDOWS
from nonsuch.extras.bitcoin.pool.workers import Worker, Workers
from nonsuch.support.basics.bounded_dict import BoundedDict

WORKERS_SHOWN_MAX = 100
"""Workers in one report: those with the latest shares."""

PAYEES_MAX = 1000
"""Workers whose address is remembered: it takes a tenth of a millisecond to read one."""

SHARED_SHOWN_MAX = 50
"""Addresses that share a block and are described: those with the most work."""

DAY_SECONDS = 86_400
YEAR_SECONDS = 365.25 * DAY_SECONDS

MEASURED = "1h"
"""The rate that the odds follow."""


class Output(msgspec.Struct, frozen=True):
    """An output of the next coinbase. `address` is empty if the script has none."""

    value: int
    address: str
    script: str


class NextBlock(msgspec.Struct, frozen=True, kw_only=True):
    """The block that is searched for an address, and how likely it is found.

    `seconds` is the average time until then at the speed of the last hour, and the chances are
    those of at least one block. They are null without shares in that hour, and on regtest.
    """

    height: int
    difficulty: float
    outputs: tuple[Output, ...]
    seconds: float | None = None
    chance_day: float | None = None
    chance_year: float | None = None


class WorkerReport(msgspec.Struct, frozen=True, kw_only=True):
    """A worker. `best_session` is its best share since it connected; 0 if it is not connected.

    `seen_at` is the time of its last share; null if only an earlier version has counted its shares.
    """

    worker: str
    miners: int
    hash_rate: dict[str, float]
    shares: int
    best_session: float
    best: float
    seen_at: int | None


class AddressReport(msgspec.Struct, frozen=True, kw_only=True):
    """The workers whose blocks pay one address."""

    address: str
    miners: int
    hash_rate: dict[str, float]
    shares: int
    best_session: float
    best: float
    seen_at: int | None
    next_block: NextBlock | None
    workers: tuple[WorkerReport, ...]


class PoolReport(msgspec.Struct, frozen=True, kw_only=True):
    """The whole pool, and some of its addresses. `node_trouble` is empty if the node answers."""

    time: int
    chain: str
    node_trouble: str
    miners: int
    hash_rate: dict[str, float]
    shares: int
    best: float
    addresses: tuple[AddressReport, ...]
    blocks: tuple[BlockStatistics, ...]


class Reporter:
    """Describes the workers of a pool at the Unix time `unix`."""

    def __init__(self, settings: PoolSettings, workers: Workers) -> None:
        self._settings = settings
        self._workers = workers
        self._owner = settings.payee
        self._payees: BoundedDict[str, Payee] = BoundedDict(PAYEES_MAX)

    def report(
        self,
        unix: float,
        channels: Iterable[Channel],
        work: Work | None,
        trouble: str,
        blocks: tuple[BlockStatistics, ...],
        address: str = "",
    ) -> PoolReport:
        """The workers of all addresses, or of one. Raises `LocalError` if that is invalid."""
        payee = own_payee(address, self._settings.chain) if address else None
        miners: defaultdict[str, list[Channel]] = defaultdict(list)
        for channel in channels:
            miners[channel.worker].append(channel)
        groups: dict[str, tuple[Payee, list[WorkerReport]]] = {}
        if payee is not None:
            groups[payee.address] = payee, []
        for worker in self._latest_workers(payee):
            paid = self._payee_of_worker(worker.name)
            if payee is None or payee.script == paid.script:
                key = paid.address if payee is None else payee.address
                described = _worker_report(worker, miners.get(worker.name, []), unix)
                groups.setdefault(key, (paid, []))[1].append(described)
        return PoolReport(
            time=int(unix),
            chain=self._settings.chain,
            node_trouble=trouble,
            miners=sum(map(len, miners.values())),
            hash_rate=self._workers.all.rates(unix),
            shares=self._workers.shares,
            best=self._workers.best,
            addresses=tuple(self._address_report(*group, work, unix) for group in groups.values()),
            blocks=blocks,
        )

    def _latest_workers(self, payee: Payee | None) -> list[Worker]:
        """The workers with the latest shares; for an address, those whose name may have it."""
        workers: Iterable[Worker] = self._workers
        if payee is not None and payee.script != self._owner.script:
            workers = (worker for worker in workers if payee.address.lower() in worker.name.lower())
        return heapq.nlargest(WORKERS_SHOWN_MAX, workers, key=lambda worker: worker.seen_unix)

    def workers(
        self, count: int, work: Work | None, miners: Mapping[str, int]
    ) -> tuple[WorkerStatistics, ...]:
        """The workers with the most work. `miners` has the connections of each."""
        shared = self._rewards_by_script(work)
        whole = 0 if work is None or self._settings.share else work.template.reward
        rows = ((row, self._payee_of_worker(row.worker)) for row in self._workers.statistics(count))
        return tuple(
            msgspec.structs.replace(
                row,
                pays=payee.address,
                miners=miners.get(row.worker, 0),
                next_reward=shared.get(payee.script, whole),
            )
            for row, payee in rows
        )

    def sharing(self, window: ShareWindow, work: Work | None) -> Sharing:
        """How the miners share the next block."""
        parts: tuple[SharedPart, ...] = ()
        split = None if work is None else work.job(SHARED.script).split
        if split is not None:
            works, shared = split.works, self._rewards_by_script(work)
            total = sum(works.values())
            parts = tuple(
                SharedPart(
                    self._settings.address_of(script), works[script] / total, shared.get(script, 0)
                )
                for script in heapq.nlargest(SHARED_SHOWN_MAX, works, key=works.__getitem__)
            )
        return Sharing(self._settings.share_window, window.filled, parts)

    def _rewards_by_script(self, work: Work | None) -> dict[bytes, int]:
        if work is None or not self._settings.share:
            return {}
        return {script: value for value, script in work.job(SHARED.script).outputs}

    def _payee_of_worker(self, worker: str) -> Payee:
        """Whom the blocks of a worker pay: its name begins with its user name."""
        payee = self._payees.get(worker)
        if payee is None:
            try:
                payee = payee_of(worker, self._settings.chain, self._owner)
            except InvalidAccount:  # An earlier version accepted more names.
                payee = self._owner
            self._payees[worker] = payee
        return payee

    def _address_report(
        self, payee: Payee, workers: list[WorkerReport], work: Work | None, unix: float
    ) -> AddressReport:
        rates = {name: sum(worker.hash_rate[name] for worker in workers) for name in WINDOWS}
        rate = rates[MEASURED]
        block = None if work is None else self._next_block_report(work, payee, rate, unix)
        return AddressReport(
            address=payee.address,
            miners=sum(worker.miners for worker in workers),
            hash_rate=rates,
            shares=sum(worker.shares for worker in workers),
            best_session=max((worker.best_session for worker in workers), default=0.0),
            best=max((worker.best for worker in workers), default=0.0),
            seen_at=max((worker.seen_at or 0 for worker in workers), default=0) or None,
            next_block=block,
            workers=tuple(workers),
        )

    def _next_block_report(self, work: Work, payee: Payee, rate: float, unix: float) -> NextBlock:
        template, chain = work.template, self._settings.chain
        script = payee.script
        if self._settings.share:  # The block of any miner pays all of them.
            script, rate = SHARED.script, self._workers.all.rates(unix)[MEASURED]
        difficulty = template.target.difficulty
        outputs = tuple(
            Output(value, format_address(script, chain), script.hex())
            for value, script in work.job(script).outputs
        )
        block = NextBlock(height=template.height, difficulty=difficulty, outputs=outputs)
        if not rate or self._settings.is_regtest:
            return block
        seconds = difficulty * HASHES / rate
        return msgspec.structs.replace(
            block,
            seconds=seconds,
            chance_day=-math.expm1(-DAY_SECONDS / seconds),
            chance_year=-math.expm1(-YEAR_SECONDS / seconds),
        )


def _worker_report(worker: Worker, channels: list[Channel], unix: float) -> WorkerReport:
    return WorkerReport(
        worker=worker.name,
        miners=len(channels),
        hash_rate=worker.rates(unix),
        shares=worker.shares,
        best_session=max((channel.best for channel in channels), default=0.0),
        best=worker.best,
        seen_at=worker.seen_unix or None,
    )


def pool_metrics(statistics: PoolStatistics, report: PoolReport) -> MeasuredPool:
    """A pool and the workers of a report, for metrics."""
    fields = msgspec.structs.asdict(statistics)
    workers = {
        (group.address, row.worker): row for group in report.addresses for row in group.workers
    }
    rates: dict[tuple[str, ...], float] = {
        (*key, window): rate
        for key, row in workers.items()
        for window, rate in row.hash_rate.items()
    }
    expected: dict[tuple[str, ...], float] = {
        (group.address,): group.next_block.seconds
        for group in report.addresses
        if group.next_block is not None and group.next_block.seconds is not None
    }
    return MeasuredPool(
        **fields,
        worker_hashes_per_second=rates,
        worker_shares={key: row.shares for key, row in workers.items()},
        worker_best_session={key: row.best_session for key, row in workers.items()},
        worker_best={key: row.best for key, row in workers.items()},
        worker_last_share_timestamp_seconds={
            key: row.seen_at for key, row in workers.items() if row.seen_at
        },
        next_block_expected_seconds=expected,
    )
