"""The miners of a pool: they join and leave, and get their jobs and their share difficulties.

All messages here go at once: a slow disk must not delay the job of a new block.
"""

from __future__ import annotations

import math
import random
from collections.abc import Iterable, Iterator

from nonsuch.core import BaseCore
from nonsuch.extras.bitcoin.difficulty import pdiff_target
from nonsuch.extras.bitcoin.messages import Authorize
from nonsuch.extras.bitcoin.pool import facts
from nonsuch.extras.bitcoin.pool.channel import Channel, Extranonces, Terms
from nonsuch.extras.bitcoin.pool.jobs import Jobs, shared_payee_for
from nonsuch.extras.bitcoin.pool.payout import InvalidAccount, payee_of
from nonsuch.extras.bitcoin.pool.settings import PoolSettings
from nonsuch.extras.bitcoin.pool.vardiff import Vardiff
from nonsuch.support.basics.token_buckets import Reports

ROUND_SECONDS = 5.0
"""How often the pool looks for miners whose difficulty is too high."""


class Miners:
    """The channels that get jobs, the oldest first. No difficulty is above `highest`."""

    def __init__(
        self, core: BaseCore, settings: PoolSettings, jobs: Jobs, rng: random.Random
    ) -> None:
        self._core = core
        self._settings = settings
        self._jobs = jobs
        self._owner = settings.payee
        self._extranonces = Extranonces(rng)
        self._channels: dict[Channel, None] = {}
        self._reports = Reports()
        self.highest = math.inf

    def __len__(self) -> int:
        return len(self._channels)

    def __iter__(self) -> Iterator[Channel]:
        return iter(self._channels)

    # Joining and leaving.

    def subscribe(self, channel: Channel, earlier: str = "") -> None:
        """Give a channel its extranonce1: that of the `earlier` session, if it is free."""
        if self._extranonces.assign(channel, earlier) and self._jobs.current is not None:
            # It may have had the present job already, so its next one has another number.
            channel.job = self._jobs.current.number

    def authorize(self, channel: Channel, login: Authorize) -> None:
        """Give a channel its user. Raises `InvalidAccount`, and reports it."""
        account = login.account.strip()
        try:
            payee = payee_of(login.user, self._settings.chain, self._owner)
        except InvalidAccount as error:
            self.report_refusal(channel.address, str(error))
            raise
        if channel.payee is None:
            channel.account, channel.payee, channel.wanted = account, payee, login.wanted
            channel.worker = ".".join(filter(None, (account, login.worker))) or "unnamed"
        elif (channel.account, channel.payee) != (account, payee):
            raise InvalidAccount("this connection has another user; open a new one")

    def floor_of(self, channel: Channel) -> float:
        """The lowest share difficulty that the pool, the miner and its owner all allow."""
        wanted = 0.0 if channel.wanted is None else channel.wanted.difficulty
        return max(self._settings.difficulty_min, channel.difficulty_min, wanted)

    def first_difficulty(self, channel: Channel) -> float:
        """The share difficulty with which a miner begins."""
        first = channel.suggested or self._settings.difficulty
        return min(self.highest, max(self.floor_of(channel), 0.0 if channel.wanted else first))

    def join(self, channel: Channel) -> None:
        """Send the first job to a channel that has its extranonce1 and its user."""
        payee, settings = channel.payee, self._settings
        assert payee is not None
        channel.rewarded = shared_payee_for(channel.program) if settings.share else payee
        channel.vardiff = Vardiff(
            self.first_difficulty(channel),
            self._core.now,
            settings.share_seconds,
            self.floor_of(channel),
            channel.wanted is not None and channel.wanted.is_fixed,
        )
        self._channels[channel] = None
        self.send_job(channel)
        self._extranonces.resume(channel)
        names = channel.worker, channel.address, channel.program, payee.address
        self._core.emit(facts.MinerJoined(*names, len(self)))

    def leave(self, channel: Channel, why: str) -> None:
        """A channel has ended, and its extranonce is free again. It need not have joined.

        A plan of the core whose key is the channel ends too.
        """
        self._extranonces.free(channel)
        self._core.cancel(channel)
        if channel in self._channels:
            del self._channels[channel]
            self._core.emit(facts.MinerLeft(channel.worker, why, len(self)))

    def refusal_fact(self, address: str, reason: str) -> facts.MinerRefused | None:
        """The report of a refused miner; None if its host has just had the same fault.

        A device with a wrong setting connects again every few seconds.
        """
        host, _, _ = address.rpartition(":")
        is_news = self._reports.is_news(self._core.now, (host, reason))
        return facts.MinerRefused(address, reason) if is_news else None

    def report_refusal(self, address: str, reason: str) -> None:
        """Report a refused miner, if that is news."""
        if (fact := self.refusal_fact(address, reason)) is not None:
            self._core.emit(fact)

    # Jobs.

    def send_jobs(self, *, is_clean: bool = False) -> None:
        """Send all miners a new job, now and then every `job_seconds`."""
        self._jobs.renew()
        self._core.at(self._core.now + self._settings.job_seconds, self.send_jobs)
        if is_clean:
            self._extranonces.forget_disconnected()
        for channel in self._channels:
            if is_clean:
                channel.seen.clear()
            self.send_job(channel, is_clean=is_clean)

    def send_job(self, channel: Channel, *, is_clean: bool = False) -> None:
        """Send a miner its next job, after its difficulty if that has changed."""
        vardiff, payee, work = channel.vardiff, channel.rewarded, self._jobs.current
        if vardiff is None or payee is None or work is None:
            return
        number = channel.job = self._jobs.number_after(work, channel.job)
        work, mask = self._jobs.current or work, channel.version_mask
        last = channel.terms[-1] if channel.terms else None
        difficulty = min(vardiff.difficulty, self.highest)  # Miners send no blocks below theirs.
        if last is None or (last.difficulty, last.version_mask) != (difficulty, mask):
            channel.add_terms(Terms(number, difficulty, pdiff_target(difficulty), mask))
        if last is None:
            vardiff.restart(vardiff.difficulty, self._core.now)
        is_clean = is_clean or last is None
        for message in channel.job_messages(work, payee, difficulty, is_clean=is_clean):
            self._core.send(channel.peer, message, at_once=True)
        channel.sent_difficulty = difficulty

    # Difficulties.

    def retarget_silent_miners(self) -> None:
        """Lower the difficulty of miners that send too few shares, now and in each round."""
        now = self._core.now
        self._core.at(now + ROUND_SECONDS, self.retarget_silent_miners)
        for channel in self._channels:
            if channel.vardiff is not None and channel.terms:
                self.set_difficulty(channel, channel.vardiff.after_silence(now))

    def set_difficulty(self, channel: Channel, difficulty: float) -> None:
        """Give a miner another difficulty, within its limits, and a job with it."""
        vardiff = channel.vardiff
        if vardiff is None or vardiff.difficulty == difficulty:
            return
        before = vardiff.difficulty
        vardiff.restart(min(self.highest, max(vardiff.floor, difficulty)), self._core.now)
        if vardiff.difficulty != before and channel.terms:
            self.send_job(channel)
            self._core.emit(facts.DifficultyChanged(channel.worker, vardiff.difficulty))

    def check(self, channels: Iterable[Channel]) -> None:
        """Assert every invariant. `channels` are those of all connections."""
        channels = list(channels)
        self._extranonces.check(channels)
        assert set(self._channels) == {c for c in channels if c.vardiff is not None}
        for channel in channels:
            assert not channel.terms or channel.terms[-1].first <= channel.job
