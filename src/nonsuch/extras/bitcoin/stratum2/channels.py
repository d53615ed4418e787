"""The channels of Stratum V2 at a pool: how they open, change and close, and their jobs.

A connection may have many channels, each with its own user, extranonce and share difficulty. A
proxy opens one for each of its miners. The pool treats a channel like a miner of Stratum v1.

**Difficulty.** The protocol has no password, so a person chooses a difficulty in the user name.
Otherwise the first one follows from the hash rate that the miner expects.

**Errors.** Each channel has a budget of its own for refused shares, so a broken miner loses only
its channel. The connection is charged for all other errors, such as shares for a closed channel,
and for each channel that ends without a share.
"""

from __future__ import annotations

import math
from functools import lru_cache, partial
from typing import ClassVar

from nonsuch.core import Server, Unexpected
from nonsuch.extras.bitcoin.block import VERSION_MASK
from nonsuch.extras.bitcoin.difficulty import DIFFICULTY_MIN, HASHES, bdiff_target
from nonsuch.extras.bitcoin.merkle import merkle_root
from nonsuch.extras.bitcoin.messages import NO_ID, Authorize
from nonsuch.extras.bitcoin.pool.channel import MINER, REQUEST_COST, Channel, MinerSession, Stage
from nonsuch.extras.bitcoin.pool.jobs import EXTRANONCE2_BYTES, Work
from nonsuch.extras.bitcoin.pool.miners import Miners
from nonsuch.extras.bitcoin.pool.payout import InvalidAccount, Payee
from nonsuch.extras.bitcoin.pool.settings import PoolSettings
from nonsuch.extras.bitcoin.pool.vardiff import round_difficulty
from nonsuch.extras.bitcoin.stratum2 import messages as v2
from nonsuch.extras.bitcoin.stratum2.messages import NUMBER_MAX, Error, Needs
from nonsuch.support.basics.token_buckets import ErrorBudget
from nonsuch.work.puzzle import sha256d
from nonsuch.work.target import Target

CHANNELS_MAX = 1000
"""Channels of one connection. A larger proxy can put all its miners into one extended channel."""

UNREAD_BYTES_MAX = 2**21
"""What a connection may leave unread: a new block takes up to 1.1 kB for each of its channels."""

GROUP = 1
"""All channels of a connection are in this group, and have the numbers after it."""

UPDATE_SECONDS = 1.0
"""Shortest time between two changes that a channel asks for. Each may need a new job."""

UPDATE_FACTOR = 2.0
"""A new expected hash rate counts if it is this many times off; the pool measures the real one."""

STANDARD_EXTRANONCE2 = bytes(EXTRANONCE2_BYTES)
"""What the pool puts into the coinbase of a standard channel."""

_SUPPORTED = int(Needs.STANDARD_JOBS | Needs.VERSION_ROLLING)


class NumberedChannel(Channel, eq=False, kw_only=True):
    """A channel of Stratum V2. The id of a job is the lowest 32 bits of its number."""

    may_return: ClassVar[bool] = False

    number: int
    is_extended: bool
    errors: ErrorBudget | None = None
    updated_at: float = -math.inf

    def job_number(self, job: int) -> int:
        """The number of the latest job that can have this id."""
        return self.job - (self.job - job & NUMBER_MAX)

    def job_messages(
        self, work: Work, payee: Payee, difficulty: float, *, is_clean: bool
    ) -> list[object]:
        """The messages for its latest `job`. A clean one is a future job that begins."""
        # Devices that know only BIP 320 set their bits, and never clear one.
        notice = work.notify(self.job, payee.script, VERSION_MASK, is_clean=is_clean)
        names = self.number, self.job & NUMBER_MAX
        head = *names, None if is_clean else notice.timestamp, notice.version
        messages: list[object] = []
        if difficulty != self.sent_difficulty:
            messages.append(v2.SetTarget(self.number, _target_bytes(difficulty)))
        if self.is_extended:
            parts = notice.branches, notice.coinbase1, notice.coinbase2
            messages.append(v2.ExtendedJob(*head, True, *parts))
        else:
            coinbase = notice.coinbase1 + self.extranonce1 + STANDARD_EXTRANONCE2 + notice.coinbase2
            messages.append(v2.StandardJob(*head, merkle_root(sha256d(coinbase), notice.branches)))
        if is_clean:
            messages.append(v2.SetNewPrevHash(*names, notice.parent, notice.timestamp, notice.bits))
        return messages

    def opened_message(self, request: int) -> v2.Message:
        """The answer to the request that has opened this channel."""
        head = request, self.number, _target_bytes(self.sent_difficulty)
        if self.is_extended:
            return v2.ExtendedOpened(*head, EXTRANONCE2_BYTES, self.extranonce1, GROUP)
        return v2.StandardOpened(*head, self.extranonce1 + STANDARD_EXTRANONCE2, GROUP)


@lru_cache(maxsize=64)
def _target_bytes(difficulty: float) -> bytes:
    """The target of a difficulty, a little lower than the exact one.

    ESP-Miner 2.14 divides in floating point, and rounds down: it would take 29 for 28.
    """
    exact = bdiff_target(difficulty).value
    return v2.target_bytes(Target(exact - (exact >> 40)))


class Channels:
    """Answers all messages of Stratum V2 for the pool `core`, except shares."""

    def __init__(self, core: Server[MinerSession], settings: PoolSettings, miners: Miners) -> None:
        self._core = core
        self._settings = settings
        self._miners = miners

    def answer(self, session: MinerSession, message: v2.Message) -> None:
        """Answer a message. Raises `Unexpected` if no miner sends it now."""
        match message, session.stage:
            case v2.Hello(), Stage.CONNECTED:
                session.stage = Stage.KEY_SHOWN
                self._send(session, v2.KeyShown())
            case v2.SetupConnection() as setup, Stage.KEY_SHOWN:
                self._on_setup(session, setup)
            case v2.Open() as request, Stage.SET_UP:
                self._open_channel(session, request)
            case v2.UpdateChannel() as update, Stage.SET_UP:
                self._on_update_channel(session, update)
            case v2.CloseChannel() as closing, Stage.SET_UP:
                self._on_close_channel(session, closing)
            case v2.Unknown(), _:
                self._penalise_request(session)
            case _, Stage.SET_UP:
                raise Unexpected(message, "from a miner")
            case _:
                self._core.drop(session, str(Unexpected(message, "before SetupConnection")))

    def _send(self, session: MinerSession, message: v2.Message) -> None:
        self._core.send(session.number, message, at_once=True)

    def _penalise_request(self, session: MinerSession) -> None:
        self._core.charge(session, REQUEST_COST, "too many requests")

    def _on_setup(self, session: MinerSession, setup: v2.SetupConnection) -> None:
        session.stage = Stage.SET_UP
        if fault := _why_setup_fails(setup):
            refusal, reason = fault
            self._send(session, refusal)
            self._core.drop(session, reason)
            return
        names = "/".join(filter(None, (setup.vendor, setup.hardware, setup.firmware)))
        session.program = f"{names[: v2.TEXT_BYTES_MAX]} (Stratum V2)".strip()
        self._core.greeted(session, MINER)  # A proxy opens no channel before its first miner comes.
        self._send(session, v2.SetupAccepted(v2.VERSION, 0))

    # Opening.

    def _open_channel(self, session: MinerSession, request: v2.Open) -> None:
        if fault := self._why_cannot_open(session, request):
            code, reason = fault
            self._miners.report_refusal(session.address, reason)
            self._refuse_request(session, v2.OpenRefused(request.request, code))
            return
        channel = NumberedChannel(
            session.number,
            session.address,
            self._core.now,
            session.program,
            version_mask=v2.VERSION_MASK,
            number=GROUP + session.opened + 1,
            is_extended=isinstance(request, v2.OpenExtended),
        )
        try:
            self._miners.authorize(channel, Authorize(NO_ID, request.user))
        except InvalidAccount:
            self._refuse_request(session, v2.OpenRefused(request.request, Error.INVALID_USER))
            return
        session.opened += 1
        session.channels[channel.number] = channel
        self._save_difficulty_hints(channel, request)
        self._miners.subscribe(channel)
        channel.sent_difficulty = self._miners.first_difficulty(channel)
        self._send(session, channel.opened_message(request.request))
        self._miners.join(channel)

    def _why_cannot_open(self, session: MinerSession, request: v2.Open) -> tuple[Error, str] | None:
        """Why no channel can be opened: for the miner, and for the pool's log."""
        limit = self._settings.connections_max
        if len(session.channels) >= CHANNELS_MAX or GROUP + session.opened == NUMBER_MAX:
            advice = "let the proxy aggregate its miners in one channel"
            return (
                Error.CHANNELS,
                f"channel limit of a connection reached ({CHANNELS_MAX}); {advice}",
            )
        if session.channels and len(self._miners) >= limit:
            return Error.CHANNELS, f"miner limit reached ({limit}); raise --connections"
        size = request.extranonce_size_min if isinstance(request, v2.OpenExtended) else 0
        if size > EXTRANONCE2_BYTES:
            return Error.EXTRANONCE_TOO_LARGE, (
                f"it needs an extranonce of {size} bytes, and the pool has {EXTRANONCE2_BYTES};"
                " lower the size in its settings"
            )
        return _rate_or_target_fault(request)

    def _save_difficulty_hints(self, channel: Channel, request: v2.Open | v2.UpdateChannel) -> None:
        """Keep the lowest difficulty that a miner takes, and the one that suits its rate."""
        target = v2.read_target(request.target_max)
        channel.difficulty_min = 0.0 if target is None else target.difficulty
        suiting = request.rate * self._settings.share_seconds / HASHES
        channel.suggested = max(DIFFICULTY_MIN, round_difficulty(suiting)) if suiting else None

    def _refuse_request(self, session: MinerSession, answer: v2.Message) -> None:
        self._send(session, answer)
        self._penalise_request(session)

    # Changes.

    def _on_update_channel(self, session: MinerSession, update: v2.UpdateChannel) -> None:
        channel = session.channels.get(update.channel)
        if not isinstance(channel, NumberedChannel):
            self._refuse_request(session, v2.UpdateRefused(update.channel, Error.CHANNEL))
        elif fault := _rate_or_target_fault(update):
            self._refuse_request(session, v2.UpdateRefused(update.channel, fault[0]))
        else:
            when = max(self._core.now, channel.updated_at + UPDATE_SECONDS)
            self._core.at(when, partial(self._apply_update, channel, update), key=channel)

    def _apply_update(self, channel: NumberedChannel, update: v2.UpdateChannel) -> None:
        vardiff, before = channel.vardiff, channel.suggested
        assert vardiff is not None
        channel.updated_at = self._core.now
        self._save_difficulty_hints(channel, update)
        vardiff.floor = self._miners.floor_of(channel)
        difficulty, suggested = vardiff.difficulty, channel.suggested
        is_news = suggested != before and channel.wanted is None
        if is_news and suggested and not 1 / UPDATE_FACTOR < suggested / difficulty < UPDATE_FACTOR:
            difficulty = suggested
        self._miners.set_difficulty(channel, max(vardiff.floor, difficulty))

    # Closing.

    def _on_close_channel(self, session: MinerSession, message: v2.CloseChannel) -> None:
        named = list(session.channels) if message.channel == GROUP else [message.channel]
        closed = [session.channels.pop(n) for n in named if n in session.channels]
        for channel in closed:
            self._miners.leave(channel, "it closed its channel")
        if not any(channel.shares for channel in closed):
            self._penalise_request(session)

    def charge(
        self, session: MinerSession, channel: NumberedChannel, cost: int, reason: str
    ) -> None:
        """Charge a channel for a refused share, and close it when its budget is spent."""
        if channel.errors is None:  # Most channels never need one.
            channel.errors = ErrorBudget(self._settings.error_budget)
        if channel.errors.forgives(self._core.now, cost):
            return
        if len(session.channels) == 1:  # A Bitaxe ignores CloseChannel.
            self._core.drop(session, reason)
            return
        self._send(session, v2.CloseChannel(channel.number, Error.ERRORS))
        self._miners.leave(session.channels.pop(channel.number), reason)
        self._penalise_request(session)


def _why_setup_fails(setup: v2.SetupConnection) -> tuple[v2.SetupRefused, str] | None:
    """Why a connection cannot be set up: for the miner, and for the pool's log."""
    if setup.protocol != v2.MINING_PROTOCOL:
        reason = f"it asks for protocol {setup.protocol} of Stratum V2; only mining (0) is served"
        return v2.SetupRefused(0, Error.PROTOCOL), reason
    if not setup.version_min <= v2.VERSION <= setup.version_max:
        reason = f"it speaks the versions {setup.version_min} to {setup.version_max}, and not 2"
        return v2.SetupRefused(0, Error.VERSION), reason
    if flags := setup.flags & ~_SUPPORTED:
        reason = f"it needs features that the pool does not have (flags {flags:#x})"
        advice = "; turn its job declaration off" if flags & Needs.WORK_SELECTION else ""
        return v2.SetupRefused(flags, Error.FLAGS), reason + advice
    return None


def _rate_or_target_fault(request: v2.Open | v2.UpdateChannel) -> tuple[Error, str] | None:
    if not 0 <= request.rate < math.inf:
        return Error.HASH_RATE, f"it expects {request.rate} hashes a second; check its settings"
    if v2.read_target(request.target_max) is None:
        return Error.TARGET, "its highest target is 0, which no share meets; check its settings"
    return None
