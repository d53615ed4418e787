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
from nonsuch.networks.bitcoin import messages
from nonsuch.networks.bitcoin.difficulty import REGTEST_BITS, bdiff_target
from nonsuch.networks.bitcoin.miner import facts
from nonsuch.networks.bitcoin.miner.headers import Header, Part, Work
from nonsuch.networks.bitcoin.miner.link import BaseLink, Link, Login
from nonsuch.networks.bitcoin.miner.share_counts import Meter, MinerStatistics, Tally
from nonsuch.networks.bitcoin.miner.version_rolling import Rolling
from nonsuch.networks.bitcoin.stratum2.keys import PoolAddress
from nonsuch.networks.bitcoin.stratum2.link import ChannelLink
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

METHODS_TOLD_MAX = 16
"""Methods that are reported because the miner does not follow them."""


class _Task(msgspec.Struct, eq=False):
    """A search. `hashes` is the number of nonces that are known to be tried."""

    header: Header
    began: float
    hashes: int = 0


class Miner(Caller):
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
        self.link = ChannelLink(self, login, rng, stratum2) if stratum2 else Link(self, login, rng)
        self._tally = Tally(self)
        self._meter = Meter(self)
        self._rolling = Rolling()
        self._slots = 1
        self._part: Part | None = None
        self._early: messages.Notify | None = None
        self._difficulty = 1.0
        self._work: Work | None = None
        self._headers = 0
        self._searches: dict[int, _Task] = {}
        self._number = 0
        self._nonces_per_second = 0.0
        self._told_impossible = False
        self._told_methods: set[str] = set()

    @property
    def failure(self) -> str | None:
        """Why the miner has given up, if it has."""
        return self.link.failure

    # The connection.

    def on_connected(self, event: Connected) -> None:
        """Each connection has its own extranonces and difficulty."""
        self._part, self._early, self._difficulty = None, None, 1.0
        super().on_connected(event)

    def forget(self) -> None:
        """Without a pool, searches and their shares are useless."""
        self._tally.forget()
        self._rolling.forget(was_answer_due=self.link.answers_at_once)
        self._check_rolling()
        self._forget_work()

    def settle(self) -> None:
        """Stop searching as soon as this miner has ended the connection itself."""
        if not self.link.peer:
            self.forget()

    # Messages.

    def on_local(self, message: object) -> None:
        """The machine or the cluster has another number of slots."""
        if isinstance(message, Capacity):
            self._slots = max(0, min(message.slots, SLOTS_MAX))
        self._search_more()

    def take(self, message: object) -> None:
        """Take a message of the pool."""
        for each in self.link.take(message):
            if self.link.peer:
                self._take(each)

    def _take(self, message: object) -> None:
        is_job = isinstance(message, messages.Notify) and self._part is not None
        if is_job or isinstance(message, messages.Subscribed) or self._work is not None:
            self.link.hear()
        match message:
            case messages.Accepted() | messages.Refused():
                self._on_answer(message)
            case messages.Notify():
                self._on_job(message)
            case messages.SetDifficulty(difficulty=difficulty) if difficulty != self._difficulty:
                self._difficulty = difficulty
                self.emit(facts.DifficultySet(difficulty))
            case messages.Subscribed():
                self._part = Part(message.extranonce1, message.extranonce2_size)
                if self._early is not None:
                    self._on_job(self._early)
            case messages.SetExtranonce():
                self._part = Part(message.extranonce1, message.extranonce2_size)
            case messages.Configured() | messages.SetVersionMask():
                self._on_mask(message)
            case _:
                self._on_request(message)

    def _on_request(self, message: object) -> None:
        """Messages that have nothing to do with the work."""
        match message:
            case messages.Ping(id=request):
                self.link.send(messages.Answer(request, "pong"))
            case messages.GetVersion(id=request):
                self.link.send(messages.Answer(request, self._login.agent))
            case messages.Reconnect():
                self.link.move(message)
            case messages.ShowMessage(text=text):
                self.emit(facts.PoolMessage(text))
            case messages.Invalid(method="mining.notify", reason=reason):
                self._on_impossible(reason)
            case messages.Invalid(method=method, reason=reason):
                if method not in self._told_methods and len(self._told_methods) < METHODS_TOLD_MAX:
                    self._told_methods.add(method)
                    self.emit(facts.RequestIgnored(method, reason))
            case _:
                pass

    def _on_answer(self, answer: messages.Accepted | messages.Refused) -> None:
        if not self._tally.count(answer):
            return
        self._rolling.answered(answer, self._work)
        self._check_rolling()
        if self.link.peer:
            self._search_more()

    def _check_rolling(self) -> None:
        if self._rolling.has_failed:
            self._rolling = Rolling()
            self.link.stop_rolling()

    def _on_mask(self, message: messages.Configured | messages.SetVersionMask) -> None:
        self._rolling.take(message)
        work, mask = self._work, self._rolling.mask
        if work is not None and work.mask != mask:
            self._work = msgspec.structs.replace(work, mask=mask)
            self._cancel(list(self._searches))
            self._search_more()

    # Jobs.

    def _on_job(self, job: messages.Notify) -> None:
        if self._part is None:
            self._early = job
            return
        self._early = None
        try:
            Target.from_bits(job.bits)
        except LocalError as error:
            if job.is_clean:
                self._forget_work()
            self._on_impossible(str(error))
            return
        self._told_impossible = False
        self.link.settled()
        limit = bdiff_target(self._difficulty)
        work = self._work = Work(
            job, self._part, limit, self._headers, self.now, self._rolling.mask
        )
        self._cancel([each for each, task in self._searches.items() if self._is_old(task, work)])
        self._search_more()
        self.emit(facts.JobTaken(job.job, job.is_clean))

    def _on_impossible(self, reason: str) -> None:
        if not self._told_impossible:
            self._told_impossible = True
            self.emit(facts.JobRefused(reason))

    def _is_old(self, task: _Task, now: Work) -> bool:
        """Whether a search should end because there is new work."""
        before = task.header.work
        has_changed = now.job.is_clean or now.limit != before.limit or now.part != before.part
        return has_changed or self._slots <= 1 or now.since > before.since + OLD_SECONDS

    # Searches.

    def _search_more(self, begun: Header | None = None) -> None:
        """Start searches, the first in a header that has `begun` if it is not too old."""
        work = self._work
        searches_max = 2 * self._slots if self._slots > 1 else 1
        while (
            work is not None
            and len(self._searches) < searches_max
            and self._tally.unanswered < UNANSWERED_MAX
        ):
            if begun is None or begun.work is not work or begun.next >= begun.stop:
                begun = work.header(self._headers)
                self._headers += 1
            self._search(begun)
            begun = None

    def _search(self, header: Header) -> None:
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

    def _cancel(self, numbers: Iterable[int]) -> None:
        for number in numbers:
            del self._searches[number]
            self.do(Cancel(number))

    def _forget_work(self) -> None:
        """Stop all searches, because their shares would be useless."""
        self._work = None
        self._meter.rest()
        self._cancel(list(self._searches))

    def on_advanced(self, event: Advanced) -> None:
        """Count the hashes of a search."""
        self._count(event.task, event.hashes)

    def _count(self, number: int, hashes: int) -> None:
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
        self._count(event.task, hashes)
        del self._searches[event.task]
        if self.now > task.began:
            self._nonces_per_second = hashes / (self.now - task.began)
        header.next = event.stop
        for nonce in event.nonces:
            self._share(header, nonce)
        self._search_more(header)

    def _share(self, header: Header, nonce: int) -> None:
        """Send a share, after its hash was checked."""
        proof, work = header.puzzle.prove(nonce), header.work
        check_work(proof.rank, work.limit)
        request, job = self.link.new_id(), work.job.job
        self._tally.sent(request, job, proof.rank)
        version, nonce = header.split(nonce)
        self._rolling.sent(request, work, version)
        bits = version & work.mask if work.versions else None
        share = header.extranonce2, header.timestamp, nonce, bits
        self.link.submit(messages.Submit(request, self._login.user, job, *share), version)
        self._expect_answers()
        if Target.from_bits(work.job.bits).admits(proof.rank):
            self.counts["blocks"] += 1
            # On regtest every share is a block, and the pool adds only some of them to the chain.
            if work.job.bits != REGTEST_BITS:
                self.emit(facts.BlockFound(proof.hexdigest, job))

    def _expect_answers(self) -> None:
        """End the connection if a share waits too long for its answer."""
        late_at = self._tally.waits_since + self.link.share_seconds_max
        if self.now >= late_at:
            self.link.close("the pool does not answer shares")
        else:
            self.at(late_at, self._expect_answers)

    # For users of the miner.

    def statistics(self, now: float) -> MinerStatistics:
        """The state of the miner at this moment."""
        tally = self._tally
        return MinerStatistics(
            pool=self.link.address,
            difficulty=self._difficulty if self._work is not None else 0.0,
            accepted=tally.accepted,
            stale=tally.stale,
            refused=dict(tally.refused),
            unanswered=tally.unanswered,
            blocks=self.counts["blocks"],
            best=tally.best,
            hashes=self._meter.hashes,
            rate=self._meter.rate(now),
        )

    def check_invariants(self) -> None:
        """Assert every invariant."""
        assert self.link.peer or not self._searches, "searches without a pool"
        assert self._work is not None or not self._searches, "searches without a job"
        assert self.link.peer or not self._tally.unanswered, "shares wait for no pool"
        assert len(self._searches) <= 2 * SLOTS_MAX
        headers = {id(task.header) for task in self._searches.values()}
        assert len(headers) == len(self._searches), "two searches in one header"
