"""A miner's connection to a pool that speaks Stratum V2, with one extended channel.

    Hello · SetupConnection · OpenExtended      each after the answer to the one before

The miner's core knows the messages of Stratum v1, so the link translates. It joins a job with its
`SetNewPrevHash`, and makes an answer for each share: pools may accept many with one message. All
jobs and targets are for this miner, whether they name its channel or the group of its channel.
"""

from __future__ import annotations

import random
from collections.abc import Sequence
from datetime import UTC, datetime

import msgspec

from nonsuch import core
from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin import messages as v1
from nonsuch.extras.bitcoin.block import VERSION_MASK
from nonsuch.extras.bitcoin.difficulty import HASHES, read_difficulty
from nonsuch.extras.bitcoin.miner.link import BaseLink, Login
from nonsuch.extras.bitcoin.miner.version_rolling import EXTENSION
from nonsuch.extras.bitcoin.stratum import EXTRANONCE_BYTES_MAX, NO_REASON, redirect_fault
from nonsuch.extras.bitcoin.stratum2 import messages as v2
from nonsuch.extras.bitcoin.stratum2.keys import PoolAddress, key_text
from nonsuch.extras.bitcoin.stratum2.messages import NUMBER_MAX, Error
from nonsuch.node import Connected
from nonsuch.support.basics.bounded_dict import BoundedDict
from nonsuch.work.target import TARGET_MAX, Target

FUTURE_JOBS_MAX = 16
"""Jobs that wait for their `SetNewPrevHash`. Pools send one or two; a Bitaxe keeps eight."""

CLOCK_SECONDS = 600.0
"""A miner accepts a certificate with this clock error. Some pools sign one for each connection."""

RATE = 1e6
RATE_MAX = 1e30
"""The hash rate that the miner names, and the highest. The pool then measures the real one."""

SHARE_SECONDS = 5.0
"""A miner cannot suggest a difficulty, only a rate. Most pools want a share in about this time."""

EXTRANONCE_BYTES_MIN = 2
"""What a Bitaxe asks for too. Proxies have few bytes to give."""

_CODES: dict[str, v1.Code] = {
    Error.STALE: v1.Code.STALE,
    Error.JOB: v1.Code.STALE,
    Error.DUPLICATE: v1.Code.DUPLICATE,
    Error.LOW_DIFFICULTY: v1.Code.LOW_DIFFICULTY,
    Error.CHANNEL: v1.Code.UNAUTHORIZED,
}


class _Channel(msgspec.Struct):
    """What the pool has said on one connection. `tip` is its last `SetNewPrevHash`.

    `futures` are jobs with their extranonce prefixes. `waiting` has the ids of the shares without
    an answer, by their sequence numbers, the oldest first.
    """

    awaited: type[v2.Message] | None = v2.KeyShown
    is_version_fixed: bool = False
    number: int = 0
    prefix: bytes = b""
    size: int = 0
    mask: int = 0
    tip: v2.SetNewPrevHash | None = None
    futures: BoundedDict[int, tuple[v2.ExtendedJob, bytes]] = msgspec.field(
        default_factory=lambda: BoundedDict(FUTURE_JOBS_MAX)
    )
    sequence: int = 0
    waiting: dict[int, bytes] = msgspec.field(default_factory=dict)


class Stratum2Link(BaseLink):
    """The connection to the pool at `pool`. Raises `LocalError` if the user name is too long."""

    silence_seconds = 600.0
    """The reference implementation sends no job while its template stays the same."""

    answers_at_once = False
    share_seconds_max = 1800.0
    """It accepts ten shares with one message, and may want only one in a minute."""

    advice = "check that this port is for Stratum V2"

    def __init__(
        self, miner: core.BaseCore, login: Login, rng: random.Random, pool: PoolAddress
    ) -> None:
        super().__init__(miner, login, rng)
        if (size := len(login.user.encode())) > v2.TEXT_BYTES_MAX:
            raise LocalError(f"the user has {size} bytes; Stratum V2 allows {v2.TEXT_BYTES_MAX}")
        self._pool = pool
        self._channel = _Channel()
        self._refusal = ""

    def connected(self, event: Connected) -> None:
        """The connection is made: begin the handshake."""
        super().connected(event)
        self._channel = _Channel()
        self.send(v2.Hello())

    def take(self, message: object) -> Sequence[object]:
        """The messages of Stratum v1 for one of the pool. Raises `Unexpected` before its time."""
        awaited = self._channel.awaited
        match message:
            case v2.Unknown():
                pass
            case v2.Reconnect():
                return (self._reconnect_to_v1(message),)
            case _ if awaited is None:
                self.reset_silence_timer()
                return self._work_message_to_v1(message)
            case v2.SetupRefused(code=code):
                self._close_or_give_up(f"the pool refuses the connection: {code or NO_REASON}")
            case v2.OpenRefused(code=code):
                self._on_channel_refused(code)
            case v2.KeyShown() if awaited is v2.KeyShown:
                self._on_certificate(message)
            case v2.SetupAccepted() if awaited is v2.SetupAccepted:
                self._request_channel(message)
            case v2.ExtendedOpened() if awaited is v2.ExtendedOpened:
                return self._on_channel_opened(message)
            case _:
                raise core.Unexpected(message, "before a channel is open")
        return ()

    # The first messages.

    def _on_certificate(self, shown: v2.KeyShown) -> None:
        self._was_answered = True
        if not shown.is_signed:
            self._close_or_give_up(
                f"the pool does not have the key {key_text(self._pool.key)}; if its owner has lost"
                " or replaced that key, ask for the new one; if not, another computer poses as"
                " this pool",
                is_final=True,
            )
        elif self._pool.key and (fault := _certificate_date_fault(shown, self._core.unix)):
            self._close_or_give_up(fault)
        else:
            vendor, _, firmware = self._login.agent.partition("/")
            versions = v2.MINING_PROTOCOL, v2.VERSION, v2.VERSION
            self.send(v2.SetupConnection(*versions, 0, *self._pool.host_port, vendor, "", firmware))
            self._channel.awaited = v2.SetupAccepted

    def _request_channel(self, answer: v2.SetupAccepted) -> None:
        self._channel.is_version_fixed = bool(answer.flags & v2.FIXED_VERSION)
        self._channel.awaited = v2.ExtendedOpened
        difficulty = self._login.difficulty
        rate = RATE if difficulty is None else min(RATE_MAX, difficulty * HASHES / SHARE_SECONDS)
        easiest = v2.target_bytes(Target(TARGET_MAX))
        self.send(v2.OpenExtended(1, self._login.user, rate, easiest, EXTRANONCE_BYTES_MIN))

    def _on_channel_refused(self, code: str) -> None:
        if code in (Error.UNKNOWN_USER, Error.INVALID_USER):
            why = f"the pool refuses the user {self._login.user!r} ({code}); check --user"
            self._close_or_give_up(why, is_final=True)
        else:
            self._close_or_give_up(f"the pool opens no channel: {code or NO_REASON}")

    def _on_channel_opened(self, answer: v2.ExtendedOpened) -> Sequence[object]:
        if (size := answer.extranonce_size) > EXTRANONCE_BYTES_MAX:
            self._close_or_give_up(f"the pool wants an extranonce of {size} bytes")
            return ()
        channel = self._channel
        channel.awaited, channel.number = None, answer.channel
        channel.prefix, channel.size = answer.extranonce_prefix, answer.extranonce_size
        self._was_known, self._refusal = True, ""
        self.reset_silence_timer()
        self.welcomed()
        return self._target_to_v1(answer.target)

    def _close_or_give_up(self, why: str, *, is_final: bool = False) -> None:
        """End the connection. If the reason `is_final` and the pool never served it, the miner too.

        Otherwise an attacker on the way could stop a miner for good.
        """
        if is_final and not self._was_known:
            self.failure = why
            self._core.finish()
            return
        if why != self._refusal:
            self._refusal, self.told = why, False  # The reason of the loss before was another.
        self.tell_lost(why)
        self.close(why)

    def _reconnect_to_v1(self, request: v2.Reconnect) -> v1.Reconnect | v1.Invalid:
        if fault := redirect_fault(self._pool.host, request.host):
            return v1.Invalid(v1.NO_ID, "Reconnect", fault)
        return v1.Reconnect(request.host, request.port)

    # Work.

    def _work_message_to_v1(self, message: object) -> Sequence[object]:
        channel = self._channel
        match message:
            case v2.ExtendedJob(timestamp=None):
                channel.futures[message.job] = message, channel.prefix
            case v2.ExtendedJob(timestamp=int(timestamp)) if channel.tip is not None:
                return self._job_to_v1(message, channel.prefix, channel.tip, timestamp)
            case v2.SetNewPrevHash():
                return self._on_new_prev_hash(message)
            case v2.SetTarget():
                return self._target_to_v1(message.target)
            case v2.SetExtranoncePrefix():
                channel.prefix = message.extranonce_prefix
            case v2.SharesAccepted():
                return self._accept_shares_up_to(message.sequence)
            case v2.ShareRefused(sequence=sequence, code=code) if sequence in channel.waiting:
                number = _CODES.get(code, v1.Code.OTHER)
                return (v1.Refused(channel.waiting.pop(sequence), number, code or NO_REASON),)
            case v2.CloseChannel(reason=reason):
                self.close(f"the pool closed the channel: {reason or NO_REASON}")
            case _:
                pass
        return ()

    def _target_to_v1(self, data: bytes) -> Sequence[object]:
        target = v2.read_target(data)
        # Ten digits hide that the target of 0.001 is a whole number.
        difficulty = None if target is None else read_difficulty(float(f"{target.difficulty:.10g}"))
        if difficulty is None:
            self._close_or_give_up("the pool has set a target that no share meets")
            return ()
        return (v1.SetDifficulty(difficulty),)

    def _on_new_prev_hash(self, tip: v2.SetNewPrevHash) -> Sequence[object]:
        channel = self._channel
        future, channel.tip = channel.futures.get(tip.job), tip
        channel.futures.clear()
        if future is None:
            self.close(f"the pool has begun the job {tip.job}, which it never sent")
            return ()
        return self._job_to_v1(*future, tip, tip.timestamp)

    def _job_to_v1(
        self, job: v2.ExtendedJob, prefix: bytes, tip: v2.SetNewPrevHash, timestamp: int
    ) -> Sequence[object]:
        """A job that begins now, after its extranonces and its version mask."""
        channel = self._channel
        rolls = self._wants_rolling and job.allows_rolling and not channel.is_version_fixed
        before, channel.mask = channel.mask, VERSION_MASK if rolls else 0
        is_clean = job.timestamp is None or channel.mask != before
        parts = job.coinbase1, job.coinbase2, job.branches, job.version
        return (
            v1.SetExtranonce(prefix, channel.size),
            v1.Configured(v1.NO_ID, {EXTENSION: rolls}, channel.mask),
            v1.Notify(str(job.job), tip.parent, *parts, tip.bits, timestamp, is_clean),
        )

    # Shares.

    def submit(self, share: v1.Submit, version: int) -> None:
        """Send a share of a header with this version."""
        channel = self._channel
        sequence = channel.sequence = channel.sequence + 1 & NUMBER_MAX
        channel.waiting[sequence] = share.id
        chosen = share.nonce, share.timestamp, version, share.extranonce2
        self.send(v2.ExtendedShare(channel.number, sequence, int(share.job), *chosen))

    def _accept_shares_up_to(self, last: int) -> list[v1.Accepted]:
        """All shares up to this one: the pool has refused the wrong ones at once (5.3.14)."""
        waiting = self._channel.waiting
        accepted = []
        while waiting and last - (oldest := next(iter(waiting))) & NUMBER_MAX < NUMBER_MAX // 2:
            accepted.append(v1.Accepted(waiting.pop(oldest)))
        return accepted


def _certificate_date_fault(shown: v2.KeyShown, unix: float) -> str:
    """Why a certificate is not valid at this Unix time; empty if it is."""
    if shown.valid_from - CLOCK_SECONDS <= unix <= shown.valid_until + CLOCK_SECONDS:
        return ""
    first, last = (
        datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%d %H:%M")
        for seconds in (shown.valid_from, shown.valid_until)
    )
    return f"the pool's certificate is valid from {first} to {last} UTC; check the clocks"
