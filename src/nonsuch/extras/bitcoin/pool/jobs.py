"""The jobs of a pool: numbers that are never used again, and work that no miner gets twice.

All miners get the same job at the same time: a *work*, with a template and a time. One miner may
need another job in between, for example with a new difficulty. It must not begin the same search
again, and devices ignore a job whose id they know. So such a job has the next number, and the
number is in the coinbase, before the extranonces:

    head · number 4 · extranonce1 4 · extranonce2 8 · tail

The upper bits of a number name its work. The first number is random, so that a share from before a
restart of the pool does not fit a new job.
"""

from __future__ import annotations

import random

import msgspec

from nonsuch.core import BaseCore
from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin.block import MiningJob, offered_version
from nonsuch.extras.bitcoin.coinbase import Coinbase, Outputs
from nonsuch.extras.bitcoin.messages import Notify
from nonsuch.extras.bitcoin.pool.payout import Payee
from nonsuch.extras.bitcoin.pool.reward_split import Split
from nonsuch.extras.bitcoin.pool.settings import PoolSettings
from nonsuch.extras.bitcoin.pool.share_window import ShareWindow
from nonsuch.extras.bitcoin.template import Template
from nonsuch.support.basics.bounded_dict import BoundedDict

EXTRANONCE1_BYTES = 4
EXTRANONCE2_BYTES = 8
"""ESP-Miner 2.14 needs six with Stratum V2, and a proxy divides them among its miners."""

NUMBER_BYTES = 4
EXTRANONCE_BYTES = NUMBER_BYTES + EXTRANONCE1_BYTES + EXTRANONCE2_BYTES

SERIAL_BITS = 20
"""A work has a million numbers for jobs of single miners."""

FIRST_BITS = 24

WORKS_MAX = 16
"""Latest templates whose shares count. They cover eight minutes; devices use a job for two."""

SCRIPTS_MAX = 20_000
"""Output scripts whose coinbases a work remembers; it can make them again."""

JOB_CHARACTERS_MAX = 16

MARK_BYTES = 4
"""Length of the pool's mark in its coinbases."""

SHARED = Payee("", b"shared")
SHARED_SHORT = Payee("", b"shared, short")
"""Stand for all miners of a pool that share a block. No address has such a script."""

COINBASE_BYTES = {SHARED.script: 500, SHARED_SHORT.script: 255}
"""Longest coinbase with several outputs. Rented miners take some 500 bytes, and a NerdMiner cuts
what is longer than 255."""

LONGEST_SCRIPT = bytes(42)
"""BIP 141: no address has a longer output script."""

_SHORT_PROGRAM = "nerdminer"


def shared_payee_for(program: str) -> Payee:
    """Which of the two shared coinbases a miner gets, by the name of its program."""
    return SHARED_SHORT if _SHORT_PROGRAM in program.lower() else SHARED


class Work(msgspec.Struct, eq=False):
    """A template that was sent to all miners at `timestamp`. `serial` is the last one used.

    `_works` is the work of each output script, if the miners share a block.
    For `_total` see `Split`.
    """

    number: int
    template: Template
    timestamp: int
    _tag: bytes
    _mark: bytes
    _works: dict[bytes, float] = {}
    _total: float = 0.0
    serial: int = 0
    _jobs: dict[bytes, MiningJob] = {}
    _notices: dict[tuple[bytes, int, bool], Notify] = {}

    def job(self, script: bytes) -> MiningJob:
        """The job whose reward goes to an output script. Raises `LocalError` if it is too long."""
        job = self._jobs.get(script)
        if job is None:
            if len(self._jobs) >= SCRIPTS_MAX:  # Miners may connect again and again as others.
                self._jobs.clear()
                self._notices.clear()
            job = self._jobs[script] = self._build_job(script)
        return job

    def _build_job(self, script: bytes) -> MiningJob:
        template = self.template
        if script not in COINBASE_BYTES:
            return MiningJob(template, self._build_coinbase(script))
        empty = MiningJob(template, self._build_coinbase(()))
        room = min(COINBASE_BYTES[script] - empty.coinbase.size, empty.bytes_left)
        split = Split(self._works, room, template.parent, self._total)
        return MiningJob(template, self._build_coinbase(split.outputs(template.reward)), split)

    def check_room(self) -> None:
        """Raise `LocalError` unless the block has room for a coinbase that pays any one address."""
        if self._build_job(LONGEST_SCRIPT).bytes_left < 0:
            raise LocalError(
                "the node's template leaves no room for the transaction that pays the reward:"
                " remove blockreservedweight and blockmaxweight from the node's settings"
            )

    def _build_coinbase(self, pays: bytes | Outputs) -> Coinbase:
        return Coinbase.of(
            self.template, pays, tag=self._tag, mark=self._mark, extranonce_bytes=EXTRANONCE_BYTES
        )

    def check(self) -> None:
        """Assert that the memory is bounded."""
        assert len(self._jobs) <= SCRIPTS_MAX

    def notify(self, number: int, script: bytes, mask: int, *, is_clean: bool) -> Notify:
        """The message with this job. Miners that share it get the same object."""
        if number != self.number:
            return self._build_notify(number, script, mask, is_clean=is_clean)
        key = script, mask, is_clean
        notice = self._notices.get(key)
        if notice is None:
            notice = self._build_notify(number, script, mask, is_clean=is_clean)
            self._notices[key] = notice
        return notice

    def _build_notify(self, number: int, script: bytes, mask: int, *, is_clean: bool) -> Notify:
        template, coinbase = self.template, self.job(script).coinbase
        return Notify(
            f"{number:x}",
            template.parent,
            coinbase.head + _job_number_bytes(number),
            coinbase.tail,
            template.branches,
            offered_version(template.version, mask),
            template.bits,
            self.timestamp,
            is_clean,
        )

    def extranonces(self, number: int, extranonce1: bytes, extranonce2: bytes) -> bytes:
        """What stands between the head and the tail of the coinbase."""
        return _job_number_bytes(number) + extranonce1 + extranonce2


class Jobs:
    """The works of a pool. Shares of numbers before `clean_from` are stale."""

    def __init__(self, core: BaseCore, settings: PoolSettings, rng: random.Random) -> None:
        self._core = core
        self._settings = settings
        self._next = 1 + rng.getrandbits(FIRST_BITS)
        self._template: Template | None = None
        self._template_at = 0.0
        self._works: BoundedDict[int, Work] = BoundedDict(WORKS_MAX)
        self.current: Work | None = None
        self.clean_from = 0
        self.mark = b""
        """What stands in all coinbases of this pool."""

        self.window: ShareWindow | None = None
        """The work that each block pays for, if the miners share it."""

    def set_template(self, template: Template) -> bool:
        """Use this template from the next work on.

        Returns whether miners need it at once: the chain has a new tip, or another difficulty.

        Raises `LocalError` if no coinbase can be made for it; the jobs then stay as they are.
        """
        Work(0, template, 0, self._settings.tag_bytes, self.mark).check_room()
        self._template, self._template_at = template, self._core.now
        return self.current is None or not _same_parent_and_bits(self.current.template, template)

    def renew(self) -> None:
        """Begin the next work, if there is a template."""
        if (template := self._template) is None:
            return
        # The node sent its time with the template.
        timestamp = template.timestamp + int(self._core.now - self._template_at)
        number = self._next << SERIAL_BITS
        work = self._create_work(number, template, min(timestamp, template.timestamp_max))
        if self.current is None or not _same_parent_and_bits(self.current.template, template):
            self.clean_from = number
        self.current = self._works[self._next] = work
        self._next += 1

    def _create_work(self, number: int, template: Template, timestamp: int) -> Work:
        """A work that pays for the present window. Before the first share, the owner has all."""
        tag, window = self._settings.tag_bytes, self.window
        if window is None:
            return Work(number, template, timestamp, tag, self.mark)
        works = window.works() or {self._settings.payee.script: 1.0}
        return Work(number, template, timestamp, tag, self.mark, works, window.work)

    def number_after(self, work: Work, number: int) -> int:
        """The next job for a miner with this last one: of the current `work`, or a fresh one."""
        if number < work.number:
            return work.number
        if work.serial + 1 == 1 << SERIAL_BITS:
            self.renew()
            return self._next - 1 << SERIAL_BITS
        work.serial += 1
        return work.number + work.serial

    def find(self, number: int) -> Work | None:
        """The work of a job; None if it is unknown or too old."""
        return self._works.get(number >> SERIAL_BITS)

    def check(self) -> None:
        """Assert every invariant."""
        for work in self._works.values():
            work.check()
        assert self.current is None or self.clean_from <= self.current.number


def _same_parent_and_bits(first: Template, second: Template) -> bool:
    return (first.parent, first.bits) == (second.parent, second.bits)


def read_job(text: str) -> int:
    """The number in a job's id; 0, which no job has, if it is something else."""
    try:
        return int(text, 16) if len(text) <= JOB_CHARACTERS_MAX else 0
    except ValueError:
        return 0


def _job_number_bytes(number: int) -> bytes:
    return (number & 0xFFFFFFFF).to_bytes(NUMBER_BYTES, "big")
