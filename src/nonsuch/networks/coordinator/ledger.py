"""The chain of a coordinator. The coordinator alone decides, so there is only one branch.

A block is accepted if it follows the tip, has the expected version and target, meets that target,
and is not dated before the median of the eleven blocks before it. The blocks on disk get the same
checks when they are read.

**Memory.** The chain cannot fork, so only the journal has all of it. The ledger keeps what its
rules read: the tip, eleven timestamps, the first block of a period, and the ids of the latest
blocks, by which it recognises late answers.

**Time.** In Bitcoin a block must be dated *after* that median. Here it may also be equal, because
at the stock target a chain may grow by hundreds of blocks in a second, and Bitcoin's rule would
push their timestamps further and further into the future. Bitcoin needs its rule because miners set
the time themselves; here the coordinator sets it. Whether a block is too far ahead of the clock is
checked in `template`, which knows the clock.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable

from nonsuch.chain import validation
from nonsuch.chain.retarget import Asert, Fixed, Periodic, Retarget
from nonsuch.chain.validation import TimestampTooOld, WrongTarget, WrongVersion
from nonsuch.errors import LocalError, RecordsRefused
from nonsuch.networks.coordinator.header import ID_BYTES, ROOT, Header, HeaderBlock
from nonsuch.networks.coordinator.settings import CoordinatorSettings
from nonsuch.work.target import Target

RECENT_BLOCKS = 4096
"""Latest blocks whose ids the ledger keeps: 17 s at 235 blocks a second, in about one megabyte."""

LATEST_BLOCKS = 40
"""Latest blocks that the ledger keeps whole, for a dashboard: as many as its table lists."""


class HeaderLedger:
    """A chain, and what its next block must be. Raises `LocalError` for invalid settings."""

    def __init__(self, settings: CoordinatorSettings) -> None:
        self.tip = ROOT
        """The id that the next block must name as its parent."""
        self.height = -1
        """The height of the tip; -1 if there is no block."""
        self.work = 0
        """The expected number of hashes for the whole chain."""
        self.latest: deque[HeaderBlock] = deque(maxlen=LATEST_BLOCKS)
        """The latest blocks; the tip is last."""
        self._settings = settings
        self._ancestors: dict[int, HeaderBlock] = {}
        self._recent_ids: deque[bytes] = deque()
        self._successors: dict[bytes, tuple[int, Target]] = {}
        """For each recent id, the height and the target of the next block."""
        self._timestamps: deque[int] = deque(maxlen=validation.MEDIAN_BLOCKS)
        self._rule = _retarget_rule(settings, 0)
        self._prepare_next_block()

    def append(self, block: HeaderBlock) -> None:
        """Add a block to the chain. Raises an `InvalidBlock` if it breaks a rule."""
        validation.check_parent(block.parent, self.tip)
        validation.check_work(block.rank, self.target)
        self._validate_header(block.header)
        self.tip, self.height, self.work = block.id, self.height + 1, self.work + self.target.work
        self._timestamps.append(block.timestamp)
        self.latest.append(block)
        if not self.height:
            self._rule = _retarget_rule(self._settings, block.timestamp)
        # A rule asks only for the tip, and for the first block of the tip's period.
        first = self.height - self.height % max(1, self._settings.period_blocks)
        self._ancestors = {first: self._ancestors.get(first, block), self.height: block}
        self._prepare_next_block()

    def restore(self, records: Iterable[object]) -> None:
        """Add blocks from disk. Raises `RecordsRefused` if one does not fit this chain."""
        for record in records:
            self.restore_record(record)

    def restore_record(self, record: object) -> None:
        """Likewise for one block."""
        if isinstance(record, Header) and record.parent == self.tip:
            self._refuse_other_rules(record)
        try:
            if not isinstance(record, Header):
                raise LocalError(f"{type(record).__name__} is not a header")
            self.append(HeaderBlock(record))
        except (validation.InvalidBlock, LocalError) as error:
            number = self.height + 1
            raise RecordsRefused(f"record {number} of the journal is invalid: {error}") from None

    def _refuse_other_rules(self, header: Header) -> None:
        if header.threshold != self._threshold:
            raise RecordsRefused(
                f"its chain was made with other rules: block {self.height + 1} has the target"
                f" {header.threshold.hex()}, which {self._settings.rules} does not give."
                " To continue that chain, use the options that it was made with"
            )

    def height_after(self, block_id: bytes) -> int:
        """The height of the block after this one; -1 if this one is not recent."""
        return self._successors[block_id][0] if block_id in self._successors else -1

    def target_after(self, block_id: bytes) -> Target | None:
        """The target of the block after this one; None if this one is not in the chain.

        An agent that was paused, or that solves all headers in turn, may name a block that is no
        longer recent. So every id with the work of a block counts then, with the easiest target.
        """
        if block_id in self._successors:
            return self._successors[block_id][1]
        easiest, has_forgotten = self._settings.target, ROOT not in self._successors
        return easiest if has_forgotten and easiest.admits(int.from_bytes(block_id)) else None

    def _prepare_next_block(self) -> None:
        self.target = self._rule.next_target(self.height + 1, self._ancestors.__getitem__)
        self._threshold = self.target.value.to_bytes(ID_BYTES, "big")
        self._successors[self.tip] = self.height + 1, self.target
        self._recent_ids.append(self.tip)
        if len(self._recent_ids) > RECENT_BLOCKS:
            del self._successors[self._recent_ids.popleft()]
        past = sorted(self._timestamps)
        self.earliest = past[len(past) // 2] if past else 0
        """The earliest valid timestamp, in Unix seconds."""

    def _validate_header(self, header: Header) -> None:
        if header.version != self._settings.version:
            raise WrongVersion(
                f"the version is {header.version}, and must be {self._settings.version}"
            )
        if header.threshold != self._threshold:
            raise WrongTarget(f"the target is {header.threshold.hex()}, and must be {self.target}")
        if header.timestamp < self.earliest:
            raise TimestampTooOld(
                f"the timestamp {header.timestamp} is before {self.earliest},"
                f" the median of the {len(self._timestamps)} blocks before it"
            )

    def check(self) -> None:
        """Assert that the ledger has the recent ids, and no others."""
        assert len(self._successors) == min(self.height + 2, RECENT_BLOCKS)
        assert self._successors[self.tip] == (self.height + 1, self.target)


def _retarget_rule(settings: CoordinatorSettings, genesis_timestamp: int) -> Retarget:
    """How targets change. The first block is aserti's anchor, one spacing after its parent."""
    target, spacing = settings.target, settings.spacing_seconds
    match settings.retarget:
        case "none":
            return Fixed(target)
        case "bitcoin":
            return Periodic(target, settings.period_blocks, spacing)
        case "aserti":
            return Asert(
                limit=target,
                anchor_target=target,
                anchor_parent_timestamp=genesis_timestamp - spacing,
                spacing_seconds=spacing,
                half_life_seconds=settings.half_life_seconds,
            )
