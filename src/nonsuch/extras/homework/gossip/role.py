"""The steps for a gossip miner. The first five look at a miner that begins a chain alone.

The others start it without `genesis`, and send it prepared blocks: fixed branches in
`branch_steps.py`, and random ones in `history_player.py`.

Our homework has rules that programs for COM-402 do not follow. They give points only if the command
has `{target}`, as the homework's has.
"""

from __future__ import annotations

import contextlib
import math
from collections.abc import Iterator, Sequence
from dataclasses import replace

from nonsuch.checking import Advice, CannotTell, Role, Skipped, Trial, Wrong, history_step, step
from nonsuch.checking.links import shown
from nonsuch.extras.homework.gossip import prepared_blocks, search_steps
from nonsuch.extras.homework.gossip.branch_steps import BranchWatch, Choice, Overtaken, watch_tries
from nonsuch.extras.homework.gossip.histories import Event, draw
from nonsuch.extras.homework.gossip.history_player import GossipPlayer
from nonsuch.extras.homework.gossip.mock_peers import READ_SECONDS, MockPeers, decode_block
from nonsuch.extras.homework.gossip.prepared_blocks import EASIEST, FORK_HEIGHT, branch
from nonsuch.networks.gossip.messages import ROOT, GossipBlock
from nonsuch.networks.gossip.wire import GossipWire
from nonsuch.work.miner_mistakes import mistake_in_hash, mistake_in_work
from nonsuch.work.presets import GOSSIP_TARGET
from nonsuch.work.puzzle import DIGEST_BITS
from nonsuch.work.target import Target

PROOF_BITS = 40
"""The zero bits of all blocks that `work` looks at: two blocks at 2**235, and seven at 2**250."""

BLOCKS_MAX = 16
"""Blocks that are judged, if a fast miner has sent more."""

LUCK_BITS = 20
"""Hashes with this many zero bits in all are no luck: the miner has a target of its own."""

TRIES = 3
"""Starts of a miner that overtakes our branch."""

HARDER = (Target(2**240), GOSSIP_TARGET)
"""Targets for its further starts, if it takes one."""

HISTORIES = 5
"""Each costs the miner about four blocks, and the other steps about 30."""

GARBAGE = (b"\xff", b"", b"[]", b'{"data": 1}', b'{"data": "", "previous": "x", "p_o_w": "x"}')


class GossipMiner(Role):
    """A miner of COM-402's homework 9."""

    arguments = ("{address}", "{peers}", "{genesis}")
    usual_target = hardest_target = GOSSIP_TARGET
    easiest_target = EASIEST
    together = 3
    limits_computing = True

    def __init__(self) -> None:
        self._datagrams: list[bytes] = []
        self._later: list[bytes] = []
        """The datagrams of a longer run, with the `quick_target`."""
        self._blocks: list[GossipBlock] = []
        self._shortage: Wrong | CannotTell | None = None
        self._wire = GossipWire("previous")
        self._has_stopped = False
        self._hash_rate = 0.0
        self._player = GossipPlayer()

    # A miner alone.

    @step("Datagrams reach both other miners")
    async def sends(self, trial: Trial) -> None:
        """Collect the first blocks, for the next four steps too."""
        peers = await MockPeers.started(trial, trial.target, genesis=True)
        missing = "Your miner sends no UDP datagram when it is started with the word genesis."
        try:
            await peers.expect(lambda: peers.received, missing)
        except CannotTell:
            await search_steps.check_finds_any(trial, self._wire, missing, genesis=True)
            raise
        self._shortage = None
        wanted = 1 + math.ceil(PROOF_BITS / math.log2(trial.target.work))
        has_block = _is_block(peers.received[0])
        with self._deferring_finding():
            for number in range(2, wanted + 1) if has_block else ():
                await peers.await_count(number)
        count = min(len(peers.received), wanted)
        is_shared = await trial.wait(
            lambda: all(len(peer.received) >= count for peer in peers.sockets), READ_SECONDS
        )
        self._datagrams = peers.received[:BLOCKS_MAX]
        if has_block and self._shortage is None:
            await self._check_keeps_mining(trial, peers)
        if not is_shared:
            text = "Your blocks reach only one of the two other miners. Send each block to all."
            raise Wrong(text, goes_on=True)

    async def _check_keeps_mining(self, trial: Trial, peers: MockPeers) -> None:
        if (quick := search_steps.quick_target(trial)) != peers.target:
            peers = await MockPeers.started(trial, quick, genesis=True)
        with self._deferring_finding(), _nonfatal_findings():
            await search_steps.check_keeps_mining(trial, peers)
        self._later = peers.received[: search_steps.BLOCKS_MANY]
        self._hash_rate = await search_steps.measure_hash_rate(trial, peers)

    @contextlib.contextmanager
    def _deferring_finding(self) -> Iterator[None]:
        """Keep a finding for the step `genesis`."""
        try:
            yield
        except (Wrong, CannotTell) as finding:
            self._shortage = finding

    @step("Each block is JSON with the three fields", sends)
    async def format_(self, _trial: Trial) -> None:
        """If the parent's field has the other known name, later steps use that name."""
        self._blocks = [*map(decode_block, self._datagrams)]
        for datagram in self._later:  # A field lacks its leading zeros only rarely.
            decode_block(datagram)
        if b'"previous"' not in self._datagrams[0]:
            self._wire = GossipWire("previous_hash")
            text = "Your blocks have the field previous_hash. The task names it previous."
            raise Wrong(text, came=self._shown_datagram(0), goes_on=True)

    @step("A genesis block begins the chain, and more blocks follow", format_)
    async def genesis(self, trial: Trial) -> None:
        """Threads may send the first blocks in another order."""
        if isinstance(self._shortage, CannotTell):
            missing = "Your miner sends no new block after its first one."
            await search_steps.check_finds_any(trial, self._wire, missing, genesis=True)
        if self._shortage is not None:
            raise self._shortage
        self._blocks.sort(key=lambda block: block.parent != ROOT)
        if self._blocks[0].parent != ROOT:
            raise Wrong(
                "Your first block has a parent. The task begins with a genesis block, whose field"
                " previous has 64 zeros. Send this block too.",
                came=self._shown_datagram(0),
                goes_on=True,
            )
        early = "Your miner mines at once without the word genesis. Wait for a genesis block."
        await search_steps.check_waits(trial, self._wire, early)

    @step("Hashes meet the target", format_, genesis, weight=3)
    async def work(self, trial: Trial) -> None:
        """COM-402 does not say clearly that a genesis block needs work."""
        first, *blocks = self._blocks
        worst = max(blocks, key=lambda block: block.rank)
        came = f"{self._shown_datagram(self._blocks.index(worst))}\nits hash is {worst.id.hex()}"
        if trial.target.admits(worst.rank):
            self._check_later_hashes(search_steps.quick_target(trial))
            if trial.target.admits(first.rank):
                return
            text = "Your genesis block has no proof of work. Other miners may reject it."
            raise _homework_finding(trial, text, came=self._shown_datagram(0))
        if mistake := mistake_in_work([block.attempt for block in blocks], trial.target):
            raise Wrong(f"Your hashes meet the target only {mistake}", came=came)
        bits = worst.rank.bit_length()
        if (DIGEST_BITS - bits) * len(blocks) < LUCK_BITS:
            raise Wrong(
                "Your hashes are above the target, and no usual mistake explains them. Try values"
                " of p_o_w until SHA-256 of data, parent and p_o_w is not above the target.",
                came=came,
            )
        text = f"Your miner's target seems to be 2**{bits} or a little more."
        if _is_homework(trial):
            raise Wrong(f"{text} Use the target from its argument.", came=came)
        raise CannotTell(f"{text} Name your target with --target.", came=came)

    def _check_later_hashes(self, target: Target) -> None:
        """A target that is only a little too easy shows in few blocks."""
        for datagram in self._later[1:]:
            if (block := decode_block(datagram)).parent != ROOT and not target.admits(block.rank):
                raise Wrong(
                    "Some of your hashes are above the target. Compare the whole hash with it.",
                    came=f"{shown(datagram)}\nhash   {block.id.hex()}\ntarget {target}",
                )

    @step("Each block contains the hash of its parent", format_, genesis, weight=2)
    async def links(self, trial: Trial) -> None:
        """A mistake that also spoils the work is named there."""
        blocks, parents = self._blocks, {block.parent for block in self._blocks[1:]}
        known_ids = {block.id for block in blocks} | ({ROOT} if parents == {ROOT} else set())
        strays = [block for block in blocks[1:] if block.parent not in known_ids]
        if 2 * len(strays) >= len(blocks):  # A single parent may still have been under way.
            mistake = mistake_in_hash(blocks[0].attempt, parents.__contains__)
            attempts = [block.attempt for block in blocks[1:]]
            if mistake and mistake == mistake_in_work(attempts, trial.target):
                return
            if not mistake and not all(trial.target.admits(block.rank) for block in blocks[1:]):
                raise Skipped("The step work must pass first.")
            text = "The field previous is not the hash of a block that you have sent."
            text = f"The field previous has the parent's hash only {mistake}" if mistake else text
            raise Wrong(text, came=self._shown_datagram(blocks.index(strays[0])))
        if len(parents) == 1:
            await search_steps.check_chain_grows(trial)

    def _shown_datagram(self, index: int) -> str:
        block = self._blocks[index]
        return shown(next(data for data in self._datagrams if decode_block(data).id == block.id))

    # A miner among others.

    async def _check_chooses(self, trial: Trial, choice: Choice) -> bool:
        """Check the miner's choice. Returns whether refused blocks have stopped its mining."""
        tries = [(choice, target) for target in _targets_for_tries(trial)]
        return (await watch_tries(trial, self._wire, self._hash_rate, tries)).has_stopped

    async def _check_follows(self, trial: Trial, name: str, sent: str, complaint: str) -> None:
        await self._check_chooses(trial, Choice(sent, complaint, branch(name), branch(name)))

    async def _check_refuses(self, trial: Trial, choice: Choice, what: str) -> None:
        if await self._check_chooses(trial, choice) and not self._has_stopped:
            self._has_stopped = True
            text = f"{what} stops your mining until the chain grows. Continue your search."
            raise _homework_finding(trial, text, sent=choice.sent, came="nothing")

    @step("It builds on the blocks of other miners", work, links, weight=3)
    async def follows(self, trial: Trial) -> None:
        """A block of the miner among ours makes a second branch. A frozen miner finds none."""
        complaint = (
            "Your miner does not build on the last block that another miner has sent."
            " Does it read all datagrams at least once a second?"
        )
        choice = Choice("32 blocks", complaint, branch("main"), branch("main"))
        try:
            await self._check_chooses(trial, choice)
        except Wrong:
            if not await self._follows_if_frozen(trial, choice):
                raise
        except CannotTell:
            await search_steps.check_finds_any(trial, self._wire, complaint, genesis=False)
            raise
        if _is_homework(trial):
            await search_steps.check_reads_in_time(trial, self._wire)

    async def _follows_if_frozen(self, trial: Trial, choice: Choice) -> bool:
        with contextlib.suppress(CannotTell):
            peers = await MockPeers.started(trial, trial.target)
            return await BranchWatch(peers, choice, self._wire).follows(is_frozen=True)
        return False

    @step("It switches to a longer branch", follows, weight=2)
    async def longest(self, trial: Trial) -> None:
        """All later steps need this: a block of the miner among ours makes a second branch."""
        main = branch("main")
        complaint = (
            "Your miner stays on the branch that came first, or reads its datagrams too rarely."
            " Follow the longest-chain rule."
        )
        sent = "2 blocks, then a branch of 32"
        await self._check_chooses(trial, Choice(sent, complaint, main, (*branch("side"), *main)))
        complaint = "Your miner stays on its own branch if a longer one comes while it mines."
        sent = "32 blocks after your first one"
        with contextlib.suppress(Overtaken):
            await self._check_chooses(trial, Choice(sent, complaint, main, main, is_late=True))
        with _nonfatal_findings():
            await self._check_one_block_lead(trial)

    async def _check_one_block_lead(self, trial: Trial) -> None:
        """A miner that stays makes its branch as long as ours, and may not have read ours yet.

        So a further try ends with one more block for its branch. A child of that block proves that
        the miner has read the longer branch before, and has not changed to it.
        """
        (*main, last), rival = branch("main"), branch("rival")
        blocks = (*main[:-1], *rival[FORK_HEIGHT:-2], main[-1], *rival[-2:])
        complaint = "Your miner does not switch to a branch that is longer by one block."
        choice = Choice("a branch of 31 blocks, and one of 32", complaint, rival, blocks)
        try:
            await self._check_chooses(trial, choice)
        except Overtaken:
            sent = f"{choice.sent}, then block 32 of the first"
            proof = replace(choice, sent=sent, blocks=(*blocks, last), refused=[last])
            await self._check_chooses(trial, proof)

    @step("It stays on the longest branch", longest, weight=2)
    async def shorter(self, trial: Trial) -> None:
        """The miner is watched for a stop here first, so that later steps do not repeat that."""
        *main, following = branch("main")
        short = (*branch("side"), *branch("rival")[FORK_HEIGHT:-2])
        complaint = "Your miner leaves the longest branch for a shorter one that came later."
        sent = "31 blocks, then branches of 2 and 30"
        choice = Choice(sent, complaint, main, (*main, *short), short, following)
        with _nonfatal_findings():
            await self._check_refuses(trial, choice, "A block on a shorter branch")
            if _is_homework(trial):  # In both orders, since a miner may choose by the hash.
                await self._check_stays_at_tie(trial, "main", "rival")
                await self._check_stays_at_tie(trial, "rival", "main")

    async def _check_stays_at_tie(self, trial: Trial, first: str, second: str) -> None:
        chain, rival = branch(first), branch(second)[FORK_HEIGHT:]
        complaint = "Your miner switches to a branch that is only as long as its chain."
        sent = "32 blocks, then another branch of 32"
        await self._check_chooses(trial, Choice(sent, complaint, chain, (*chain, *rival), rival))

    @step("It rejects blocks without proof of work", shorter, weight=2)
    async def no_work(self, trial: Trial) -> None:
        """Several such blocks stay ahead of those that the miner finds meanwhile."""
        *main, following = branch("main")
        false = prepared_blocks.without_work(main[-1].id, 6)
        complaint = "Your miner does not ignore a block whose hash is above the target."
        sent = "31 blocks, then 6 without proof of work"
        choice = Choice(sent, complaint, main, (*main, *false), false, following)
        await self._check_refuses(trial, choice, "A block without proof of work")
        near_misses = [_above_target_case(trial, target) for target in _targets_for_tries(trial)]
        await watch_tries(trial, self._wire, self._hash_rate, near_misses)
        if _is_homework(trial):
            complaint = "Your miner accepts a genesis block whose hash is above the target."
            await search_steps.check_waits(
                trial, self._wire, complaint, prepared_blocks.without_work(ROOT, 1)
            )

    @step("It rejects blocks that do not lead to the genesis block", shorter)
    async def no_parent(self, trial: Trial) -> None:
        """The gap stays open after the `following` block. A miner may count from 0 behind it."""
        blocks = branch("main")
        main, following, beyond = blocks[:26], blocks[26], blocks[28:]
        complaint = "Your miner does not ignore a block whose parent it has never received."
        sent = "26 blocks, then 4 behind a gap"
        choice = Choice(sent, complaint, main, (*main, *beyond), beyond, following)
        await self._check_refuses(trial, choice, "A block with an unknown parent")
        sent = "1 block, then 4 behind a gap"
        choice = Choice(sent, complaint, main[:1], (main[0], *beyond), beyond, main[1])
        with contextlib.suppress(Overtaken):
            await self._check_chooses(trial, choice)
        if _is_homework(trial):
            complaint = "Your miner treats the first block as a genesis block, even with a parent."
            await search_steps.check_waits(trial, self._wire, complaint, [following])

    @step("It accepts blocks with 0 to 4,096 bytes of data", longest)
    async def sizes(self, trial: Trial) -> None:
        """The two sizes are in the first two blocks."""
        complaint = (
            "Your miner loses a block with 4,096 or 0 bytes of data."
            " A datagram can have 5,585 bytes: is your buffer smaller?"
        )
        await self._check_follows(trial, "large", "4,096 bytes, 0 bytes, 30 more blocks", complaint)

    @step("It accepts blocks whose data is not text", longest)
    async def binary(self, trial: Trial) -> None:
        """Miners often decode the data to print it."""
        complaint = "Your miner loses a block whose data is not UTF-8. The task allows any bytes."
        await self._check_follows(trial, "binary", "the bytes fffe0080, 31 more blocks", complaint)

    @step("It accepts a hash that equals the target", longest, only_with="{target}")
    async def equal(self, trial: Trial) -> None:
        """The miner gets the hash of a branch's first block as its target."""
        complaint = "Your miner rejects a hash that equals the target. Compare with <=, not <."
        sent = "a block whose hash is the target, 31 more blocks"
        chains = [branch("equal"), *[branch("main")] * (TRIES - 1)]
        tries = [(Choice(sent, complaint, chain, chain), Target(chain[0].rank)) for chain in chains]
        await watch_tries(trial, self._wire, self._hash_rate, tries)

    @history_step(
        "It mines on a longest valid chain in random histories",
        work,
        links,
        draw=draw,
        count=HISTORIES,
        weight=5,
    )
    async def histories(self, trial: Trial, events: Sequence[Event]) -> None:
        """Each history has a start of its own."""
        await self._player.play(trial, events, self._wire, self._hash_rate)

    @step("It survives malformed datagrams", longest, advice=True)
    async def garbage(self, trial: Trial) -> None:
        """They follow the genesis block, since a miner may take its first datagram for that."""
        main, complaint = branch("main"), "One malformed datagram crashes your listener."
        sent = "5 malformed datagrams, 32 blocks"
        await self._check_chooses(trial, Choice(sent, complaint, main, (*GARBAGE, *main)))

    @step("It keeps orphan blocks until their parent arrives", longest, advice=True)
    async def late_parent(self, trial: Trial) -> None:
        """The task allows a miner to drop them."""
        main = branch("main")
        complaint = (
            "Your miner drops orphan blocks, which arrive before their parent."
            " UDP can change the order of datagrams, so keep such blocks until the parent comes."
        )
        sent = "blocks 2 to 32, then block 1"
        await self._check_chooses(trial, Choice(sent, complaint, main, (*main[1:], main[0])))


def _is_homework(trial: Trial) -> bool:
    return trial.fills("{target}")


def _homework_finding(
    trial: Trial, text: str, *, sent: str | None = None, came: str
) -> Wrong | Advice:
    return (Wrong if _is_homework(trial) else Advice)(text, sent=sent, came=came, goes_on=True)


@contextlib.contextmanager
def _nonfatal_findings() -> Iterator[None]:
    try:
        yield
    except (Wrong, CannotTell) as finding:
        finding.goes_on = True
        raise


def _targets_for_tries(trial: Trial) -> list[Target]:
    targets = [trial.target] * TRIES
    if _is_homework(trial):
        targets[1:] = (hard for hard in HARDER if hard < trial.target or hard == GOSSIP_TARGET)
    return targets


def _above_target_case(trial: Trial, target: Target) -> tuple[Choice, Target]:
    """A try with a block just above the target; above it by 1, if the miner takes a target."""
    (*main, following), near = branch("main"), prepared_blocks.just_above(target)
    complaint = (
        "Your miner accepts a block whose hash is just above the target. Compare the whole hash"
        " with it, as an integer."
    )
    sent = f"31 blocks, then one with the hash {near.id.hex()}"
    choice = Choice(sent, complaint, main, (*main, near), [near], following)
    return choice, Target(near.rank - 1) if _is_homework(trial) else target


def _is_block(datagram: bytes) -> bool:
    try:
        return bool(decode_block(datagram))
    except Wrong:
        return False
