"""A Stratum pool: miners of any size search blocks for a Bitcoin node, and are paid by the block.

    node ──NewTemplate──▶ work ──Notify──▶ miner ──Submit──▶ hashed ──▶ a block? ──▶ disk ──▶ node
                                                               │
                                                               └──▶ a share ──▶ disk ──▶ counted

Shares earn nothing, unless the miners share their blocks (`share_window`). They show that a miner
works, and how fast: its difficulty follows its speed (`vardiff`). Each share is judged by the
difficulty of its own job, because a new one counts from the next job on.

**Versions.** `requests` answers the first messages of Stratum v1, and `stratum2.channels` those of
Stratum V2. Jobs, shares and blocks are the same for both.

**Jobs.** All miners get a job when the chain has a new tip, and then every `job_seconds`, so that
they do not take the pool for dead. If the node does not answer, they go on with its last template
for some minutes; then the pool closes its port (`node_health`).

**The disk.** Only the answers to shares wait for it, so that none is accepted and then lost. All
other messages go at once: a slow disk must not delay the job of a new block.

**Errors.** A refused share is answered with the reason. An honest miner sends some, so only more
than `error_budget` in an hour end its connection. Other requests count in the same way.
"""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Iterable
from itertools import islice

from nonsuch.core import Server
from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin import messages
from nonsuch.extras.bitcoin.block import HashShare
from nonsuch.extras.bitcoin.difficulty import format_difficulty, share_difficulty
from nonsuch.extras.bitcoin.messages import Code
from nonsuch.extras.bitcoin.node_messages import BlockJudged, ChainTold, NewTemplate, NodeTold
from nonsuch.extras.bitcoin.pool import facts
from nonsuch.extras.bitcoin.pool.channel import REQUEST_COST, Channel, MinerSession, Stage, Terms
from nonsuch.extras.bitcoin.pool.found_blocks import Candidate, FoundBlocks
from nonsuch.extras.bitcoin.pool.jobs import MARK_BYTES, Jobs, read_job
from nonsuch.extras.bitcoin.pool.json_report import PoolReport, Reporter, pool_metrics
from nonsuch.extras.bitcoin.pool.miners import Miners
from nonsuch.extras.bitcoin.pool.node_health import NO_NODE, NodeHealth
from nonsuch.extras.bitcoin.pool.records import (
    KEY_SUBJECT,
    OfBlocks,
    PoolKeyed,
    SharesCounted,
    WindowWork,
    WorkerRecent,
)
from nonsuch.extras.bitcoin.pool.requests import Requests, only_channel
from nonsuch.extras.bitcoin.pool.settings import PoolSettings
from nonsuch.extras.bitcoin.pool.share_window import ShareWindow
from nonsuch.extras.bitcoin.pool.shares import (
    EasyBlock,
    Share,
    ShareRefusal,
    accept_message,
    hash_candidate,
    header_fields,
    ordinary_rank,
)
from nonsuch.extras.bitcoin.pool.statistics import MeasuredPool, PoolStatistics, PoolWeek
from nonsuch.extras.bitcoin.pool.vardiff import Vardiff
from nonsuch.extras.bitcoin.pool.workers import Workers
from nonsuch.extras.bitcoin.stratum2 import messages as v2
from nonsuch.extras.bitcoin.stratum2.channels import Channels, NumberedChannel
from nonsuch.extras.bitcoin.template import Template
from nonsuch.node import Connected, Disconnected, Started

SEEN_MAX = 4096
"""Shares of a miner that are compared with new ones. Its older jobs then become stale."""

DESCRIBED_MAX = 100
"""Miners, and workers, that the statistics list one by one."""

NEVER = float("inf")

_SHARES_OF_CHANNELS = v2.ExtendedShare, v2.StandardShare


class StratumPool(Server[MinerSession]):
    """The core of a Stratum pool.

    `rng` chooses the first extranonce, the first job's number, the mark in the pool's blocks, and
    the lots of `share_window`.
    `hash_share` recognizes ordinary shares faster than `hashlib`; see `shares`. `key` is the
    pool's public key as people type it, if its wires speak Stratum V2.

    For `origin_seconds` see `BaseCore`. Raises `LocalError` if the settings do not fit each other.
    """

    def __init__(
        self,
        settings: PoolSettings,
        rng: random.Random,
        origin_seconds: float = 0.0,
        hash_share: HashShare | None = None,
        key: str = "",
    ) -> None:
        super().__init__(
            settings.connections_max,
            settings.error_budget,
            dropped=lambda address, reason: self._miners.refusal_fact(address, reason),
            hello_seconds=settings.hello_seconds,
            silent_seconds=settings.idle_seconds,
            origin_seconds=origin_seconds,
        )
        self._settings = settings
        self._hash_share = hash_share
        self._key = key
        self._jobs = Jobs(self, settings, rng)
        self._window = ShareWindow(self, settings.share_window, rng) if settings.share else None
        self._jobs.window = self._window
        self._miners: Miners = Miners(self, settings, self._jobs, rng)
        self._requests = Requests(self, self._miners)
        self._channels = Channels(self, settings, self._miners)
        self._workers = Workers(self)
        self._reporter = Reporter(settings, self._workers)
        self._blocks = FoundBlocks(self, settings, rng.randbytes(MARK_BYTES))
        self._refused: Counter[str] = Counter()
        self._health = NodeHealth(self, settings.outage_seconds)
        self._began = 0.0

    def on_started(self, event: Started) -> None:
        """Restore the shares and the blocks."""
        self._began = self.now
        self._miners.retarget_silent_miners()
        for record in event.records:
            if isinstance(record, SharesCounted):
                self._workers.restore_shares(record)
            elif isinstance(record, WorkerRecent):
                self._workers.restore(record)
            elif isinstance(record, OfBlocks):
                self._blocks.restore(record)
            elif isinstance(record, WindowWork) and self._window is not None:
                self._window.restore(record)
        self._jobs.mark = self._blocks.mark
        self._workers.finish_restore()
        if len(self._workers) or len(self._blocks):
            self._blocks.send_again(all_open=True)
            restored = len(self._workers), self._workers.shares, len(self._blocks)
            self.emit(facts.Restored(*restored))
        self._save_public_key(event.records)

    def _save_public_key(self, records: Iterable[object]) -> None:
        before = next((record.key for record in records if isinstance(record, PoolKeyed)), "")
        if self._key and self._key != before:
            self.replace(KEY_SUBJECT, PoolKeyed(self._key))
            if before:
                self.emit(facts.KeyChanged(before, self._key))

    # The node.

    def on_local(self, message: object) -> None:
        """Take what the node says."""
        match message:
            case NewTemplate(template=template):
                self._on_template(template)
            case NodeTold(why=""):
                self._health.on_node_reached()
                self._blocks.send_again()
            case NodeTold(why=why):
                self._health.on_node_lost(why)
            case BlockJudged():
                self._blocks.on_verdict(message)
            case ChainTold(blocks=blocks):
                self._blocks.add_missed(blocks)
            case _:
                pass

    def _on_template(self, template: Template) -> None:
        """Use a template: at once if the chain has a new tip, otherwise for the next jobs."""
        try:
            is_new = self._jobs.set_template(template)
        except LocalError as error:
            self._health.on_node_lost(str(error))
            return
        difficulty = template.target.difficulty
        if is_new:
            # On regtest every hash of a share is far below the target.
            self._miners.highest = NEVER if self._settings.is_regtest else difficulty
            self._miners.send_jobs(is_clean=True)
        self._health.on_template()
        self._blocks.send_again()
        if is_new:
            count, reward = template.transaction_count, template.reward
            self.emit(facts.NextBlock(template.height, difficulty, count, reward))
            self._blocks.chain_changed(template)

    # Connections.

    def on_connected(self, event: Connected) -> None:
        """A miner, or something else, has connected."""
        if self._health.outage:  # It has connected just before the port closed.
            self.close(event.peer, NO_NODE)
        else:
            self.admit(MinerSession(event.peer, event.address, self.now))

    def silence_allowed(self, session: MinerSession) -> float:
        """Stratum V2 has no ping, so a proxy is silent while its miners are off. That of the
        reference implementation ends if its pool hangs up. TCP notices a machine that is gone."""
        return NEVER if session.stage is Stage.SET_UP else super().silence_allowed(session)

    def on_disconnected(self, event: Disconnected) -> None:
        """A device that does not trust the pool's key cannot say so: it only hangs up."""
        session = self.sessions.get(event.peer)
        if session is not None and session.stage is Stage.KEY_SHOWN:
            self._miners.report_refusal(
                session.address,
                "it hung up when it saw the pool's key for Stratum V2, so it probably has another"
                f" one; type {self._key} into its settings",
            )
        super().on_disconnected(event)

    def left(self, session: MinerSession, why: str) -> None:
        """All its miners have left."""
        for channel in session.channels.values():
            self._miners.leave(channel, why)

    # Requests.

    def take(self, session: MinerSession, message: object) -> None:
        """Take a share or another request."""
        if isinstance(message, messages.Submit):
            if refusal := self._answer_share(only_channel(session), read_job(message.job), message):
                raise refusal
        elif isinstance(message, _SHARES_OF_CHANNELS):
            self._on_stratum2_share(session, message)
        elif isinstance(message, v2.Message):
            self._channels.answer(session, message)
        else:
            self._requests.answer(session, message)
            self.charge(session, REQUEST_COST, "too many requests")

    # Shares.

    def _on_stratum2_share(
        self, session: MinerSession, share: v2.StandardShare | v2.ExtendedShare
    ) -> None:
        """Take a share of Stratum V2. Raises a `ShareRefusal` if its channel is not open."""
        channel = session.channels.get(share.channel)
        if not isinstance(channel, NumberedChannel):
            unknown = ShareRefusal(Code.UNAUTHORIZED, f"the channel {share.channel} is not open")
            self._refuse_share(session.number, "", share, unknown)
            raise unknown
        if refusal := self._answer_share(channel, channel.job_number(share.job), share):
            self._channels.charge(session, channel, refusal.cost, str(refusal))

    def _answer_share(self, channel: Channel, number: int, share: Share) -> ShareRefusal | None:
        """Answer a share of the job `number`. Returns why it is refused, if it is."""
        try:
            self._process_share(channel, number, share)
        except ShareRefusal as refusal:
            if refusal.code is Code.STALE:
                channel.stale += 1
            else:
                channel.refused += 1
            self._refuse_share(channel.peer, channel.worker, share, refusal)
            return refusal
        return None

    def _process_share(self, channel: Channel, number: int, share: Share) -> None:
        """Accept a share, or raise a `ShareRefusal`."""
        if channel.vardiff is None or channel.rewarded is None:
            raise ShareRefusal(Code.UNAUTHORIZED, "authorize and subscribe first")
        work, terms = self._jobs.find(number), channel.terms_of(number)
        if work is None or terms is None:
            why = f"the job {share.job} is unknown or has ended"
            raise ShareRefusal(Code.STALE, why, v2.Error.JOB)
        is_stale = number < self._jobs.clean_from or number < channel.clean_from
        chosen = header_fields(share, work, number, terms, channel)
        job, rank = work.job(channel.rewarded.script), None
        if self._hash_share is not None and not is_stale:
            rank = ordinary_rank(job, chosen, terms, channel, self._hash_share)
        if rank is None:
            candidate = hash_candidate(job, chosen, channel.worker, channel.rewarded)
            self._check_block_then_share(channel, terms, candidate, is_stale=is_stale)
            rank = candidate.rank
        self._accept_share(channel, channel.vardiff, terms.difficulty, rank, share)

    def _check_block_then_share(
        self, channel: Channel, terms: Terms, candidate: Candidate, *, is_stale: bool
    ) -> None:
        """First see whether a share is a block. Raises a `ShareRefusal` if it is nothing."""
        is_block = candidate.job.template.target.admits(candidate.rank)
        if is_block and self._blocks.must_submit(candidate):
            self._blocks.add(candidate)
            return
        if is_stale:
            raise ShareRefusal(Code.STALE, "a newer job has replaced this one")
        if candidate.rank in channel.seen:
            raise ShareRefusal(Code.DUPLICATE, "this share was sent before")
        if not terms.target.admits(candidate.rank):
            reached = share_difficulty(candidate.rank)
            kind = EasyBlock if is_block and isinstance(channel, NumberedChannel) else ShareRefusal
            raise kind(
                Code.LOW_DIFFICULTY,
                f"difficulty {format_difficulty(reached)} is below"
                f" {format_difficulty(terms.difficulty)}",
            )
        if is_block:
            self._blocks.offer_on_regtest(candidate)

    def _accept_share(
        self, channel: Channel, vardiff: Vardiff, difficulty: float, rank: int, share: Share
    ) -> None:
        """Count a share, answer it once it is on disk, and adapt the difficulty."""
        reached = share_difficulty(rank)
        best = self._workers.best
        is_best = self._workers.count_share(channel.worker, difficulty, reached)
        if self._window is not None and channel.payee is not None:
            self._window.add(channel.payee.script, difficulty)
        self.send(channel.peer, accept_message(share, difficulty))
        if is_best:
            self.emit(facts.BestImproved(channel.worker, reached, reached > best))
        self.counts["shares"] += 1
        channel.shares += 1
        channel.best = max(channel.best, reached)
        self._mark_share_seen(channel, rank)
        self._miners.set_difficulty(channel, vardiff.after_share(difficulty, self.now))

    def _mark_share_seen(self, channel: Channel, rank: int) -> None:
        """Remember a share, to know it again. If there are too many, end the miner's older jobs."""
        channel.seen.add(rank)
        if len(channel.seen) >= SEEN_MAX:
            channel.seen.clear()
            self._miners.send_job(channel, is_clean=True)
            channel.clean_from = channel.job

    def _refuse_share(self, peer: int, worker: str, share: Share, refusal: ShareRefusal) -> None:
        self._refused[refusal.cause] += 1
        self.send(peer, refusal.answer_to(share))
        self.emit(facts.ShareRefused(worker, refusal.cause, str(refusal)))

    # For users of the pool.

    def statistics(self, now: float) -> PoolStatistics:
        """The state of the pool at this moment."""
        work, counts, window = self._jobs.current, self._blocks.counts, self._window
        miners = self._miners
        connected = Counter(miner.worker for miner in miners)
        outcomes = ("won", "lost", "refused", "unreached")
        rates = (miner.vardiff.hashes_per_second(now) for miner in miners if miner.vardiff)
        return PoolStatistics(
            chain=self._settings.chain,
            seconds=now - self._began,
            height=0 if work is None else work.template.height,
            difficulty=0.0 if work is None else work.template.target.difficulty,
            node_trouble=self._health.trouble,
            node_reached=work is not None and not self._health.trouble,
            outage=self._health.outage,
            port_open=not self._health.outage,
            connections=len(self.sessions),
            miners=len(miners),
            rate=sum(rates),
            shares=self.counts["shares"],
            refused=dict(self._refused),
            blocks_found=counts["found"],
            blocks={outcome: counts[outcome] for outcome in outcomes},
            blocks_in_chain=self._blocks.in_chain,
            dropped=self.counts["dropped"],
            workers=len(self._workers),
            miners_described=tuple(m.statistics(now) for m in islice(miners, DESCRIBED_MAX)),
            workers_described=self._reporter.workers(DESCRIBED_MAX, work, connected),
            blocks_described=self._blocks.statistics(),
            sharing=None if window is None else self._reporter.sharing(window, work),
        )

    def report(self, now: float, address: str = "") -> PoolReport:
        """What is mined for each address, or for one. Raises `LocalError` if it is invalid."""
        return self._reporter.report(
            self.origin_seconds + now,
            self._miners,
            self._jobs.current,
            self._health.trouble,
            self._blocks.statistics(),
            address,
        )

    def week(self, now: float) -> PoolWeek:
        """The hash rates of the last week, for a chart."""
        return self._workers.week(self.origin_seconds + now)

    def measured(self, now: float) -> MeasuredPool:
        """The state of the pool and its workers, for metrics."""
        return pool_metrics(self.statistics(now), self.report(now))

    def check_invariants(self) -> None:
        """Assert every invariant."""
        super().check_invariants()
        assert not (self._health.outage and self.sessions), "a connection without a node"
        self._jobs.check()
        self._blocks.check()
        if self._window is not None:
            self._window.check()
        sessions = self.sessions.values()
        self._miners.check(channel for session in sessions for channel in session.channels.values())
        assert all(len(miner.seen) < SEEN_MAX for miner in self._miners)
