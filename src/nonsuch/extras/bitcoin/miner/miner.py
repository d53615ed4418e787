"""A miner for any pool that speaks Stratum v1, or with `stratum2.link` Stratum V2.

The pool sends jobs, and the miner makes headers of them (`headers`), has their nonces searched, and
sends each hash that meets the share difficulty. The difficulty and the extranonces that a pool sets
count from its next job on. Some pools send the first job before the answer that has the
extranonces: it waits for them.

**Searches.** Usually a search has a whole header, and ends at its first share. So a share is sent
at once, and the next search goes on behind it. If shares come faster than that is worth, a search
is shorter and returns several; but it still ends at a hash that makes a block. With more than one
slot there are two searches for each, so that no slot of a cluster is idle.

**New jobs.** After a clean job all earlier searches are useless. After any other job, one slot
changes to it at once. A cluster would lose the work of all its slots, so there a search goes on for
a while, unless the difficulty has changed.

**Version rolling.** A new mask counts at once. If the pool does not understand such shares, the
miner connects again without asking for a mask (`version_rolling.py`).

**Back pressure.** If too many shares wait for an answer, the miner starts no new search.
"""

from __future__ import annotations

import random
from collections.abc import Iterable

import msgspec

from nonsuch.chain.validation import check_work
from nonsuch.core import Caller
from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin import messages
from nonsuch.extras.bitcoin.difficulty import REGTEST_BITS, bdiff_target
from nonsuch.extras.bitcoin.miner import facts
from nonsuch.extras.bitcoin.miner.headers import Extranonce, MinerHeader, Work
from nonsuch.extras.bitcoin.miner.link import BaseLink, Login, Stratum1Link
from nonsuch.extras.bitcoin.miner.share_counts import HashRateMeter, MinerStatistics, ShareCounts
from nonsuch.extras.bitcoin.miner.version_rolling import VersionRolling
from nonsuch.extras.bitcoin.stratum2.keys import PoolAddress
from nonsuch.extras.bitcoin.stratum2.link import Stratum2Link
from nonsuch.node import Advanced, Cancel, Capacity, Connected, Search, Searched
from nonsuch.work.goals import Shares
from nonsuch.work.target import Target

SLOTS_MAX = 2048
"""Slots that a miner uses, as at Nonsuch's own pool. A larger cluster needs several miners."""

UNANSWERED_MAX = 2 * SLOTS_MAX
"""Shares that may wait for the pool's answer: one from each search."""

OLD_SECONDS = 120.0
"""How long a cluster searches a job after a newer one has come. Pools take shares of such jobs for
some minutes."""

BATCH_SECONDS = 0.5
"""If shares come faster than this, they are sent together."""

SEARCHES_A_SECOND_MAX = 100
"""Searches that a cluster can begin in a second, about; its scheduler has to send each."""

BATCH_SHARES = 64
"""Shares that one search should return, at most and on average."""

IGNORED_METHODS_MAX = 16
"""Methods that are reported because the miner does not follow them."""


class _Task(msgspec.Struct, eq=False):
    """A search. `hashes` is the number of nonces that are known to be tried."""

    header: MinerHeader
    began: float
    hashes: int = 0


class StratumMiner(Caller):
    """The core of a miner. `rng`, a random generator, spreads its attempts to reconnect.

    It receives its number of slots as `Received(LOCAL, Capacity)`, and has one until then. It dials
    "", the pool's address, or the number of another port to which the pool has sent it.

    With `stratum2`, the pool's address, it speaks Stratum V2. It then needs the time to check the
    pool's certificate: for `origin_seconds` see `BaseCore`.
    """

    link: BaseLink

    def __init__(
        self,
        login: Login,
        rng: random.Random,
        stratum2: PoolAddress | None = None,
        origin_seconds: float = 0.0,
    ) -> None:
        super().__init__(origin_seconds)
        self._login = login
        self.link = (
            Stratum2Link(self, login, rng, stratum2) if stratum2 else Stratum1Link(self, login, rng)
        )
        self._shares = ShareCounts(self)
        self._meter = HashRateMeter(self)
        self._rolling = VersionRolling()
        self._slots = 1
        self._extranonce: Extranonce | None = None
        self._early_job: messages.Notify | None = None
        self._difficulty = 1.0
        self._work: Work | None = None
        self._headers = 0
        self._searches: dict[int, _Task] = {}
        self._number = 0
        self._nonces_per_second = 0.0
        self._reported_bad_job = False
        self._ignored_methods: set[str] = set()

    @property
    def failure(self) -> str | None:
        """Why the miner has given up, if it has."""
        return self.link.failure

    # The connection.

    def on_connected(self, event: Connected) -> None:
        """Each connection has its own extranonces and difficulty."""
        self._extranonce, self._early_job, self._difficulty = None, None, 1.0
        super().on_connected(event)

    def forget(self) -> None:
        """Without a pool, searches and their shares are useless."""
        self._shares.forget()
        self._rolling.forget(was_answer_due=self.link.answers_at_once)
        self._stop_rolling_if_failed()
        self._abandon_job()

    def settle(self) -> None:
        """Stop searching as soon as this miner has ended the connection itself."""
        if not self.link.peer:
            self.forget()

    # Messages.

    def on_local(self, message: object) -> None:
        """The machine or the cluster has another number of slots."""
        if isinstance(message, Capacity):
            self._slots = max(0, min(message.slots, SLOTS_MAX))
        self._start_searches()

    def take(self, message: object) -> None:
        """Take a message of the pool."""
        for translated in self.link.take(message):
            if self.link.peer:
                self._dispatch_message(translated)

    def _dispatch_message(self, message: object) -> None:
        is_job = isinstance(message, messages.Notify) and self._extranonce is not None
        if is_job or isinstance(message, messages.Subscribed) or self._work is not None:
            self.link.reset_silence_timer()
        match message:
            case messages.Accepted() | messages.Refused():
                self._on_share_answer(message)
            case messages.Notify():
                self._on_job(message)
            case messages.SetDifficulty(difficulty=difficulty) if difficulty != self._difficulty:
                self._difficulty = difficulty
                self.emit(facts.DifficultySet(difficulty))
            case messages.Subscribed():
                self._extranonce = Extranonce(message.extranonce1, message.extranonce2_size)
                if self._early_job is not None:
                    self._on_job(self._early_job)
            case messages.SetExtranonce():
                self._extranonce = Extranonce(message.extranonce1, message.extranonce2_size)
            case messages.Configured() | messages.SetVersionMask():
                self._on_version_mask(message)
            case _:
                self._on_control_message(message)

    def _on_control_message(self, message: object) -> None:
        """Messages that have nothing to do with the work."""
        match message:
            case messages.Ping(id=request):
                self.link.send(messages.Answer(request, "pong"))
            case messages.GetVersion(id=request):
                self.link.send(messages.Answer(request, self._login.agent))
            case messages.Reconnect():
                self.link.follow_reconnect(message)
            case messages.ShowMessage(text=text):
                self.emit(facts.PoolMessage(text))
            case messages.Invalid(method="mining.notify", reason=reason):
                self._report_bad_job(reason)
            case messages.Invalid(method=method, reason=reason):
                ignored = self._ignored_methods
                if method not in ignored and len(ignored) < IGNORED_METHODS_MAX:
                    ignored.add(method)
                    self.emit(facts.RequestIgnored(method, reason))
            case _:
                pass

    def _on_share_answer(self, answer: messages.Accepted | messages.Refused) -> None:
        if not self._shares.count_answer(answer):
            return
        self._rolling.on_answer(answer, self._work)
        self._stop_rolling_if_failed()
        if self.link.peer:
            self._start_searches()

    def _stop_rolling_if_failed(self) -> None:
        if self._rolling.has_failed:
            self._rolling = VersionRolling()
            self.link.stop_rolling()

    def _on_version_mask(self, message: messages.Configured | messages.SetVersionMask) -> None:
        self._rolling.set_mask(message)
        work, mask = self._work, self._rolling.mask
        if work is not None and work.mask != mask:
            self._work = msgspec.structs.replace(work, mask=mask)
            self._cancel_searches(list(self._searches))
            self._start_searches()

    # Jobs.

    def _on_job(self, job: messages.Notify) -> None:
        if self._extranonce is None:
            self._early_job = job
            return
        self._early_job = None
        try:
            Target.from_bits(job.bits)
        except LocalError as error:
            if job.is_clean:
                self._abandon_job()
            self._report_bad_job(str(error))
            return
        self._reported_bad_job = False
        self.link.settled()
        limit = bdiff_target(self._difficulty)
        work = self._work = Work(
            job, self._extranonce, limit, self._headers, self.now, self._rolling.mask
        )
        outdated = [n for n, task in self._searches.items() if self._is_search_outdated(task, work)]
        self._cancel_searches(outdated)
        self._start_searches()
        self.emit(facts.JobTaken(job.job, job.is_clean))

    def _report_bad_job(self, reason: str) -> None:
        if not self._reported_bad_job:
            self._reported_bad_job = True
            self.emit(facts.JobRefused(reason))

    def _is_search_outdated(self, task: _Task, new: Work) -> bool:
        old = task.header.work
        has_changed = new.job.is_clean or new.limit != old.limit or new.extranonce != old.extranonce
        return has_changed or self._slots <= 1 or new.since > old.since + OLD_SECONDS

    # Searches.

    def _start_searches(self, begun: MinerHeader | None = None) -> None:
        """Start searches, the first in a header that has `begun` if it is not too old."""
        work = self._work
        searches_max = 2 * self._slots if self._slots > 1 else 1
        while (
            work is not None
            and len(self._searches) < searches_max
            and self._shares.unanswered < UNANSWERED_MAX
        ):
            if begun is None or begun.work is not work or begun.next >= begun.stop:
                begun = work.header(self._headers)
                self._headers += 1
            self._start_search(begun)
            begun = None

    def _start_search(self, header: MinerHeader) -> None:
        self._number += 1
        self._searches[self._number] = _Task(header, self.now)
        self._meter.add(0)
        limit = header.work.limit
        seconds = max(BATCH_SECONDS, self._slots / SEARCHES_A_SECOND_MAX)
        nonces = int(self._nonces_per_second * seconds)
        stop, until = header.stop, limit
        if nonces > limit.work:
            stop = min(stop, header.next + min(nonces, BATCH_SHARES * limit.work))
            until = min(limit, Target.from_bits(header.work.job.bits))
        goal = Shares(limit, until=until)
        self.do(Search(self._number, header.puzzle, range(header.next, stop), goal))

    def _cancel_searches(self, numbers: Iterable[int]) -> None:
        for number in numbers:
            del self._searches[number]
            self.do(Cancel(number))

    def _abandon_job(self) -> None:
        """Stop all searches, because their shares would be useless."""
        self._work = None
        self._meter.pause()
        self._cancel_searches(list(self._searches))

    def on_advanced(self, event: Advanced) -> None:
        """Count the hashes of a search."""
        self._count_hashes(event.task, event.hashes)

    def _count_hashes(self, number: int, hashes: int) -> None:
        task = self._searches.get(number)
        if task is not None and hashes > task.hashes:
            self._meter.add(hashes - task.hashes)
            task.hashes = hashes

    def on_searched(self, event: Searched) -> None:
        """Send the shares, and go on behind them."""
        if (task := self._searches.get(event.task)) is None:
            return
        header = task.header
        hashes = event.stop - header.next
        self._count_hashes(event.task, hashes)
        del self._searches[event.task]
        if self.now > task.began:
            self._nonces_per_second = hashes / (self.now - task.began)
        header.next = event.stop
        for nonce in event.nonces:
            self._submit_share(header, nonce)
        self._start_searches(header)

    def _submit_share(self, header: MinerHeader, nonce: int) -> None:
        proof, work = header.puzzle.prove(nonce), header.work
        check_work(proof.rank, work.limit)
        request, job = self.link.new_id(), work.job.job
        self._shares.add_sent(request, job, proof.rank)
        version, nonce = header.split(nonce)
        self._rolling.on_sent(request, work, version)
        bits = version & work.mask if work.versions else None
        share = header.extranonce2, header.timestamp, nonce, bits
        self.link.submit(messages.Submit(request, self._login.user, job, *share), version)
        self._check_answer_timeout()
        if Target.from_bits(work.job.bits).admits(proof.rank):
            self.counts["blocks"] += 1
            # On regtest every share is a block, and the pool adds only some of them to the chain.
            if work.job.bits != REGTEST_BITS:
                self.emit(facts.BlockFound(proof.hexdigest, job))

    def _check_answer_timeout(self) -> None:
        late_at = self._shares.waits_since + self.link.share_seconds_max
        if self.now >= late_at:
            self.link.close("the pool does not answer shares")
        else:
            self.at(late_at, self._check_answer_timeout)

    # For users of the miner.

    def statistics(self, now: float) -> MinerStatistics:
        """The state of the miner at this moment."""
        counts = self._shares
        return MinerStatistics(
            pool=self.link.address,
            difficulty=self._difficulty if self._work is not None else 0.0,
            accepted=counts.accepted,
            stale=counts.stale,
            refused=dict(counts.refused),
            unanswered=counts.unanswered,
            blocks=self.counts["blocks"],
            best=counts.best,
            hashes=self._meter.hashes,
            rate=self._meter.rate(now),
        )

    def check_invariants(self) -> None:
        """Assert every invariant."""
        assert self.link.peer or not self._searches, "searches without a pool"
        assert self._work is not None or not self._searches, "searches without a job"
        assert self.link.peer or not self._shares.unanswered, "shares wait for no pool"
        assert len(self._searches) <= 2 * SLOTS_MAX
        headers = {id(task.header) for task in self._searches.values()}
        assert len(headers) == len(self._searches), "two searches in one header"
