"""A Stratum pool: miners of any size search blocks for a Bitcoin node, and are paid by the block.

    node ──NewTemplate──▶ work ──Notify──▶ miner ──Submit──▶ hashed ──▶ a block? ──▶ disk ──▶ node
                                                               │
                                                               └──▶ a share ──▶ disk ──▶ counted

Shares earn nothing, unless the miners share their blocks (`share_window`). They show that a miner
works, and how fast: its difficulty follows its speed (`vardiff`). Each share is judged by the
difficulty of its own job, because a new one counts from the next job on.

**Jobs.** All miners get a job when the chain has a new tip, and then every `job_seconds`, so that
they do not take the pool for dead. If the node does not answer, they go on with its last template.

**The disk.** Only the answers to shares wait for it, so that none is accepted and then lost. All
other messages go at once: a slow disk must not delay the job of a new block.

**Errors.** A refused share is answered with the reason. An honest miner sends some, so only more
than `error_budget` in an hour end its connection. Other requests count in the same way.
"""

from __future__ import annotations

import random
from collections import Counter
from itertools import islice

from nonsuch.chain.budget import Reports
from nonsuch.core import Server
from nonsuch.errors import LocalError
from nonsuch.networks.bitcoin import messages
from nonsuch.networks.bitcoin import pool_facts as facts
from nonsuch.networks.bitcoin.block import VERSION_MASK, HashShare
from nonsuch.networks.bitcoin.difficulty import pdiff_target, share_difficulty
from nonsuch.networks.bitcoin.found_blocks import Find, FoundBlocks
from nonsuch.networks.bitcoin.jobs import EXTRANONCE2_BYTES, MARK_BYTES, Jobs, read_job, shared_for
from nonsuch.networks.bitcoin.messages import Accepted, Code, Refused
from nonsuch.networks.bitcoin.node import BlockJudged, ChainTold, NewTemplate, NodeTold
from nonsuch.networks.bitcoin.payout import InvalidAccount, payee_of
from nonsuch.networks.bitcoin.pool_records import (
    BlockKept,
    BlockPaid,
    BlockShared,
    PoolMarked,
    SharesCounted,
    WindowWork,
    WorkerRecent,
)
from nonsuch.networks.bitcoin.pool_settings import PoolSettings
from nonsuch.networks.bitcoin.pool_statistics import MeasuredPool, PoolStatistics, PoolWeek
from nonsuch.networks.bitcoin.report import Report, Reporter, measured
from nonsuch.networks.bitcoin.session import MINER, Extranonces, Session, Terms
from nonsuch.networks.bitcoin.share_window import ShareWindow
from nonsuch.networks.bitcoin.shares import ShareRefusal, find_of, ordinary_rank
from nonsuch.networks.bitcoin.template import Template
from nonsuch.networks.bitcoin.vardiff import Vardiff
from nonsuch.networks.bitcoin.workers import Workers
from nonsuch.node import Connected, Started

ROUND_SECONDS = 5.0
"""How often the pool looks for miners whose difficulty is too high."""

SEEN_MAX = 4096
"""Shares of a miner that are compared with new ones. Its older jobs then become stale."""

REQUEST_COST = 1
"""NerdMiner sends 120 requests an hour that are not shares."""

DESCRIBED_MAX = 100
"""Miners, and workers, that the statistics list one by one."""

NEVER = float("inf")


class Pool(Server[Session]):
    """The core of a Stratum pool.

    `rng` chooses the first extranonce, the first job's number and the mark in the pool's blocks.
    `hash_share` recognizes ordinary shares faster than `hashlib`; see `shares`.

    For `origin_seconds` see `BaseCore`. Raises `LocalError` if the settings do not fit each other.
    """

    def __init__(
        self,
        settings: PoolSettings,
        rng: random.Random,
        origin_seconds: float = 0.0,
        hash_share: HashShare | None = None,
    ) -> None:
        super().__init__(
            settings.connections_max,
            settings.error_budget,
            dropped=self._refusal,
            hello_seconds=settings.hello_seconds,
            silent_seconds=settings.idle_seconds,
            origin_seconds=origin_seconds,
        )
        self._settings = settings
        self._hash_share = hash_share
        self._owner = settings.payee
        self._jobs = Jobs(self, settings, rng)
        self._window = ShareWindow(self, settings.share_window) if settings.share else None
        self._jobs.window = self._window
        self._extranonces = Extranonces(rng)
        self._workers = Workers(self)
        self._reporter = Reporter(settings, self._workers)
        self._blocks = FoundBlocks(self, settings, rng.randbytes(MARK_BYTES))
        self._refused: Counter[str] = Counter()
        self._reports = Reports()
        self._miners = 0
        self._trouble = ""
        self._highest = NEVER
        self._began = 0.0

    def on_started(self, event: Started) -> None:
        """Restore the shares and the blocks."""
        self._began = self.now
        self.at(self.now + ROUND_SECONDS, self._look_for_silence)
        for record in event.records:
            if isinstance(record, SharesCounted):
                self._workers.add(record)
            elif isinstance(record, WorkerRecent):
                self._workers.restore(record)
            elif isinstance(record, BlockKept | BlockPaid | BlockShared | PoolMarked):
                self._blocks.restore(record)
            elif isinstance(record, WindowWork) and self._window is not None:
                self._window.restore(record)
        self._jobs.mark = self._blocks.mark
        self._workers.begin()
        if len(self._workers) or len(self._blocks):
            self._blocks.send_again(all_open=True)
            restored = len(self._workers), self._workers.shares, len(self._blocks)
            self.emit(facts.Restored(*restored))

    def _tell(self, session: Session, message: object) -> None:
        """Send any message but the answer to a share."""
        self.send(session.number, message, at_once=True)

    # The node.

    def on_local(self, message: object) -> None:
        """Take what the node says."""
        match message:
            case NewTemplate(template=template):
                self._on_template(template)
            case NodeTold(why=why):
                self._on_told(why)
            case BlockJudged():
                self._blocks.judge(message)
            case ChainTold(blocks=blocks):
                self._blocks.add_missed(blocks)
            case _:
                pass

    def _on_template(self, template: Template) -> None:
        """Use a template: at once if the chain has a new tip, otherwise for the next jobs."""
        try:
            is_new = self._jobs.take(template)
        except LocalError as error:
            self._on_told(str(error))
            return
        difficulty = template.target.difficulty
        if is_new:
            # On regtest every hash of a share is far below the target.
            self._highest = NEVER if self._settings.is_regtest else difficulty
            self._send_jobs(is_clean=True)
        self._on_told("")
        if is_new:
            count, reward = template.transaction_count, template.reward
            self.emit(facts.NextBlock(template.height, difficulty, count, reward))
            self._blocks.chain_changed(template)

    def _on_told(self, why: str) -> None:
        before, self._trouble = self._trouble, why
        if why and why != before:
            self.emit(facts.NodeLost(why))
        elif not why:
            if before:
                self.emit(facts.NodeReached())
            self._blocks.send_again()

    # Jobs.

    def _send_jobs(self, *, is_clean: bool = False) -> None:
        """Send all miners a new job."""
        self._jobs.renew()
        self.at(self.now + self._settings.job_seconds, self._send_jobs)
        if is_clean:
            self._extranonces.forget_left()
        for session in self.sessions.values():
            if is_clean:
                session.seen.clear()
            self._send_job(session, is_clean=is_clean)

    def _send_job(self, session: Session, *, is_clean: bool = False) -> None:
        """Send a miner its next job, after its difficulty if that has changed."""
        vardiff, payee, work = session.vardiff, session.rewarded, self._jobs.current
        if vardiff is None or payee is None or work is None:
            return
        number = session.job = self._jobs.number_after(work, session.job)
        work, mask = self._jobs.current or work, session.version_mask
        last = session.terms[-1] if session.terms else None
        difficulty = min(vardiff.difficulty, self._highest)  # Miners send no blocks below theirs.
        if last is None or (last.difficulty, last.version_mask) != (difficulty, mask):
            session.agree(Terms(number, difficulty, pdiff_target(difficulty), mask))
        if last is None:
            vardiff.restart(vardiff.difficulty, self.now)
        if last is None or last.difficulty != difficulty:
            self._tell(session, messages.SetDifficulty(difficulty))
        is_clean = is_clean or last is None
        self._tell(session, work.notify(number, payee.script, mask, is_clean=is_clean))

    def _look_for_silence(self) -> None:
        """Lower the difficulty of miners that send too few shares."""
        self.at(self.now + ROUND_SECONDS, self._look_for_silence)
        for session in self.sessions.values():
            if session.vardiff is not None and session.terms:
                self._set_difficulty(session, session.vardiff.after_silence(self.now))

    def _set_difficulty(self, session: Session, difficulty: float) -> None:
        """Give a miner another difficulty, within its limits, and a job with it."""
        vardiff = session.vardiff
        if vardiff is None or vardiff.difficulty == difficulty:
            return
        before = vardiff.difficulty
        vardiff.restart(min(self._highest, max(vardiff.floor, difficulty)), self.now)
        if vardiff.difficulty != before and session.terms:
            self._send_job(session)
            self.emit(facts.DifficultyChanged(session.worker, vardiff.difficulty))

    # Connections.

    def on_connected(self, event: Connected) -> None:
        """A miner, or something else, has connected."""
        self.admit(Session(event.peer, event.address, self.now))

    def left(self, session: Session, why: str) -> None:
        """Its extranonce is free again."""
        self._extranonces.free(session)
        if session.vardiff is not None:
            self._miners -= 1
            self.emit(facts.MinerLeft(session.worker, why, self._miners))

    def _refusal(self, address: str, reason: str) -> facts.MinerRefused | None:
        """The report of a refused miner; None if its host has just had the same fault.

        A device with a wrong setting connects again every few seconds.
        """
        host, _, _ = address.rpartition(":")
        is_news = self._reports.is_news(self.now, (host, reason))
        return facts.MinerRefused(address, reason) if is_news else None

    # Requests.

    def take(self, session: Session, message: object) -> None:
        """Take a share or another request. All of them are charged, except good shares."""
        if isinstance(message, messages.Submit):
            try:
                self._on_share(session, message)
            except ShareRefusal as refusal:
                self._refuse(session, message.id, refusal)
                raise
        else:
            self._answer(session, message)
            self.charge(session, REQUEST_COST, "too many requests")

    def _answer(self, session: Session, message: object) -> None:
        match message:
            case messages.Subscribe():
                self._subscribe(session, message)
            case messages.Authorize():
                self._authorize(session, message)
            case messages.Configure():
                self._configure(session, message)
            case messages.SuggestDifficulty(id=request, difficulty=difficulty):
                self._tell(session, Accepted(request))
                # NerdMiner repeats its suggestion to show that it is there.
                is_new, session.suggested = difficulty != session.suggested, difficulty
                if is_new and session.wanted is None:
                    self._set_difficulty(session, difficulty)
            case messages.SubscribeExtranonce(id=request):
                self._tell(session, Accepted(request))
            case messages.Invalid(id=request, method=method, reason=reason):
                self._tell(session, Refused(request, Code.OTHER, f"{method}: {reason}"))
            case _:
                pass

    def _subscribe(self, session: Session, message: messages.Subscribe) -> None:
        if not session.extranonce1:
            session.program = message.agent
            is_back = self._extranonces.give(session, message.session)
            if is_back and self._jobs.current is not None:
                # It may have had the present job already, so its next one has another number.
                session.job = self._jobs.current.number
        first = session.extranonce1
        self._tell(session, messages.Subscribed(message.id, first.hex(), first, EXTRANONCE2_BYTES))
        self._begin(session)

    def _authorize(self, session: Session, message: messages.Authorize) -> None:
        account = message.account.strip()
        try:
            payee = payee_of(message.user, self._settings.chain, self._owner)
        except InvalidAccount as error:
            self._tell(session, Refused(message.id, Code.UNAUTHORIZED, str(error)))
            if (fact := self._refusal(session.address, str(error))) is not None:
                self.emit(fact)
            return
        if session.payee is None:
            session.account, session.payee, session.wanted = account, payee, message.wanted
            session.worker = ".".join(filter(None, (account, message.worker))) or "unnamed"
        elif (session.account, session.payee) != (account, payee):
            reason = "this connection has another user; open a new one"
            self._tell(session, Refused(message.id, Code.UNAUTHORIZED, reason))
            return
        self._tell(session, Accepted(message.id))
        self._begin(session)

    def _begin(self, session: Session) -> None:
        """Send the first job once a miner is both subscribed and authorized."""
        if session.payee is None or not session.extranonce1 or session.vardiff is not None:
            return
        session.rewarded = session.payee if self._window is None else shared_for(session.program)
        wanted = session.wanted
        first = session.suggested or self._settings.difficulty
        floor = max(self._settings.difficulty_min, session.difficulty_min)
        if wanted is not None:
            first = floor = max(floor, wanted.difficulty)
        difficulty = min(self._highest, max(floor, first))
        is_fixed = wanted is not None and wanted.is_fixed
        share_seconds = self._settings.share_seconds
        session.vardiff = Vardiff(difficulty, self.now, share_seconds, floor, is_fixed)
        self.greeted(session, MINER)
        self._miners += 1
        self._send_job(session)
        self._extranonces.resume(session)
        names = session.worker, session.address, session.program, session.payee.address
        self.emit(facts.MinerJoined(*names, self._miners))

    def _configure(self, session: Session, message: messages.Configure) -> None:
        """Agree to extensions of BIP 310. A new mask needs a new job."""
        agreed = dict.fromkeys(message.extensions, False)
        mask = None
        if "version-rolling" in agreed:
            agreed["version-rolling"] = True
            mask = session.version_mask = VERSION_MASK & message.version_mask
        if "minimum-difficulty" in agreed and message.difficulty_min is not None:
            agreed["minimum-difficulty"] = True
            session.difficulty_min = message.difficulty_min
        if "subscribe-extranonce" in agreed:
            agreed["subscribe-extranonce"] = True
        self._tell(session, messages.Configured(message.id, agreed, mask))
        if (vardiff := session.vardiff) is not None:
            vardiff.floor = max(vardiff.floor, session.difficulty_min)
            vardiff.difficulty = min(self._highest, max(vardiff.floor, vardiff.difficulty))
            self._send_job(session)

    # Shares.

    def _on_share(self, session: Session, share: messages.Submit) -> None:
        """Accept a share, or raise a `ShareRefusal`."""
        if session.vardiff is None or session.rewarded is None:
            raise ShareRefusal(Code.UNAUTHORIZED, "authorize and subscribe first")
        number = read_job(share.job)
        work, terms = self._jobs.find(number), session.terms_of(number)
        if work is None or terms is None:
            raise ShareRefusal(Code.STALE, f"the job {share.job} is unknown or has ended")
        is_stale = number < self._jobs.clean_from or number < session.clean_from
        payee, rank = session.rewarded, None
        if self._hash_share is not None and not is_stale:
            rank = ordinary_rank(work, number, terms, session, payee, share, self._hash_share)
        if rank is None:
            find = find_of(work, number, terms, session, payee, share)
            self._judge(session, terms, find, is_stale=is_stale)
            rank = find.rank
        self._accept(session, session.vardiff, terms.difficulty, rank, share.id)

    def _judge(self, session: Session, terms: Terms, find: Find, *, is_stale: bool) -> None:
        """First see whether a share is a block. Raises a `ShareRefusal` if it is nothing."""
        is_block = find.job.template.target.admits(find.rank)
        if is_block and self._blocks.wants(find):
            self._blocks.add(find)
            return
        if is_stale:
            raise ShareRefusal(Code.STALE, "a newer job has replaced this one")
        if find.rank in session.seen:
            raise ShareRefusal(Code.DUPLICATE, "this share was sent before")
        if not terms.target.admits(find.rank):
            reached = share_difficulty(find.rank)
            raise ShareRefusal(
                Code.LOW_DIFFICULTY, f"difficulty {reached:.3g} is below {terms.difficulty:.3g}"
            )
        if is_block:
            self._blocks.offer(find)

    def _accept(
        self, session: Session, vardiff: Vardiff, difficulty: float, rank: int, request: bytes
    ) -> None:
        """Count a share, answer it once it is on disk, and adapt the difficulty."""
        reached = share_difficulty(rank)
        best = self._workers.best
        is_best = self._workers.count(session.worker, difficulty, reached)
        if self._window is not None and session.payee is not None:
            self._window.add(session.payee.script, difficulty)
        self.send(session.number, Accepted(request))
        if is_best:
            self.emit(facts.BestImproved(session.worker, reached, reached > best))
        self.counts["shares"] += 1
        session.shares += 1
        session.best = max(session.best, reached)
        self._remember(session, rank)
        self._set_difficulty(session, vardiff.after_share(difficulty, self.now))

    def _remember(self, session: Session, rank: int) -> None:
        """Remember a share, to know it again. If there are too many, end the miner's older jobs."""
        session.seen.add(rank)
        if len(session.seen) >= SEEN_MAX:
            session.seen.clear()
            self._send_job(session, is_clean=True)
            session.clean_from = session.job

    def _refuse(self, session: Session, request: bytes, refusal: ShareRefusal) -> None:
        self._refused[refusal.cause] += 1
        if refusal.code is Code.STALE:
            session.stale += 1
        else:
            session.refused += 1
        self.send(session.number, Refused(request, refusal.code, str(refusal)))
        self.emit(facts.ShareRefused(session.worker, refusal.cause, str(refusal)))

    # For users of the pool.

    def statistics(self, now: float) -> PoolStatistics:
        """The state of the pool at this moment."""
        work, counts, window = self._jobs.current, self._blocks.counts, self._window
        miners = [each for each in self.sessions.values() if each.vardiff is not None]
        connected = Counter(each.worker for each in miners)
        outcomes = ("won", "lost", "refused", "unreached")
        rates = (each.vardiff.hashes_per_second(now) for each in miners if each.vardiff is not None)
        return PoolStatistics(
            chain=self._settings.chain,
            seconds=now - self._began,
            height=0 if work is None else work.template.height,
            difficulty=0.0 if work is None else work.template.target.difficulty,
            node_trouble=self._trouble,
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
            miners_described=tuple(each.statistics(now) for each in islice(miners, DESCRIBED_MAX)),
            workers_described=self._reporter.workers(DESCRIBED_MAX, work, connected),
            blocks_described=self._blocks.statistics(),
            sharing=None if window is None else self._reporter.sharing(window, work),
        )

    def report(self, now: float, address: str = "") -> Report:
        """What is mined for each address, or for one. Raises `LocalError` if it is invalid."""
        return self._reporter.report(
            self.origin_seconds + now,
            self.sessions.values(),
            self._jobs.current,
            self._trouble,
            self._blocks.statistics(),
            address,
        )

    def week(self, now: float) -> PoolWeek:
        """The hash rates of the last week, for a chart."""
        return self._workers.week(self.origin_seconds + now)

    def measured(self, now: float) -> MeasuredPool:
        """The state of the pool and its workers, for metrics."""
        return measured(self.statistics(now), self.report(now))

    def _check(self) -> None:
        super()._check()
        self._jobs.check()
        self._extranonces.check(self.sessions.values())
        self._blocks.check()
        if self._window is not None:
            self._window.check()
        assert self._miners == sum(each.vardiff is not None for each in self.sessions.values())
        for session in self.sessions.values():
            assert len(session.seen) < SEEN_MAX
            assert not session.terms or session.terms[-1].first <= session.job
