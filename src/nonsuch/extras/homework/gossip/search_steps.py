"""When a miner searches: not before it has a genesis block, then for ever, and while it reads."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Sequence

from nonsuch.checking import CannotTell, Trial, Wrong
from nonsuch.checking.links import shown
from nonsuch.checking.program import TICK_SECONDS
from nonsuch.checking.trial import CALM_SECONDS, COMPUTING_SECONDS
from nonsuch.extras.homework.gossip.mock_peers import READ_SECONDS, MockPeers, decode_block
from nonsuch.extras.homework.gossip.prepared_blocks import EASIEST, GENESIS, HARDEST, branch
from nonsuch.networks.gossip.messages import GossipBlock
from nonsuch.networks.gossip.wire import GossipWire
from nonsuch.work.target import TARGET_MAX, Target

QUICK = Target(2**246)
"""With this target, a miner in Python finds a block each millisecond."""

BLOCKS_FEW, BLOCKS_MANY = 12, 200
"""The lengths to which a slow and a fast miner must bring their chain."""

STRAY_BLOCKS = 3
"""Later blocks on a shorter branch that prove a mistake. One or two may have been under way."""

SEARCH_SECONDS = 0.3
"""A miner that has used this processor time since it got a block is in its search, also in Java."""

VAIN_SECONDS = 8.0
"""A miner in Python finds a block of 2**235 in this time."""

LATE_SECONDS = 1.5
"""The homework allows one second between two readings. `--patience` does not shorten this."""

STARTS_MAX, GROWTH_MAX = 16, 8
"""Starts that time reading, and the factor for the next work. 8 lead from EASIEST to HARDEST."""


def quick_target(trial: Trial) -> Target:
    """A target that gives many blocks, if the miner takes one."""
    return max(trial.target, QUICK) if trial.fills("{target}") else trial.target


async def check_keeps_mining(trial: Trial, peers: MockPeers) -> None:
    """Watch a miner until it has many blocks, or seems to be slow. Raises `Wrong` if it stops."""
    end = trial.program.clock + COMPUTING_SECONDS
    with contextlib.suppress(CannotTell):
        while len(peers.received) < BLOCKS_FEW and trial.program.clock < end:
            await peers.await_count(len(peers.received) + 1)
        if not await trial.wait(lambda: len(peers.received) > BLOCKS_MANY, READ_SECONDS):
            await peers.await_count(len(peers.received) + 1)


async def measure_hash_rate(trial: Trial, peers: MockPeers) -> float:
    """The hashes per second that the miner's blocks prove; 0 if it has found too few."""
    count = len(peers.received)
    await trial.pause(TICK_SECONDS[0])  # The next tick measures the processor time for them.
    seconds = trial.program.cpu_seconds + TICK_SECONDS[1]
    return count * peers.target.work / seconds if count >= BLOCKS_FEW else 0


async def check_chain_grows(trial: Trial) -> None:
    """Watch a miner whose first blocks have one parent. It may learn of them late, by a queue."""
    peers = await MockPeers.started(trial, trial.target, genesis=True)

    def has_grandchild() -> bool:
        ends = (*peers.received[:2], *peers.received[-1:])
        return len({decode_block(datagram).parent for datagram in ends} - {GENESIS.parent}) > 1

    await peers.await_count(2)
    await trial.wait(has_grandchild, READ_SECONDS)
    for _ in range(STRAY_BLOCKS):
        if not has_grandchild():
            await peers.await_count(len(peers.received) + 1)
    if not has_grandchild():
        raise Wrong("All your blocks have the same parent. Add your own blocks to your chain too.")


async def check_waits(
    trial: Trial, wire: GossipWire, complaint: str, false: Sequence[GossipBlock] = ()
) -> None:
    """A miner without the word genesis must find no block, and none on these `false` beginnings."""
    peers = await MockPeers.started(trial, quick_target(trial))
    if false:
        await peers.send(wire, false)
    ids = {block.id for block in false}

    def early() -> Iterator[bytes]:
        return (data for data in peers.received if decode_block(data).parent in ids or not false)

    end = trial.program.clock + (READ_SECONDS if peers.target >= QUICK else VAIN_SECONDS)
    is_calm = False
    while not (is_calm or peers.received) and trial.program.clock < end:
        is_calm = await trial.calms(CALM_SECONDS)
    if datagram := next(early(), None):
        sent = None if false else "nothing"
        raise Wrong(complaint, sent=sent, came=shown(datagram), goes_on=True)


async def check_finds_any(trial: Trial, wire: GossipWire, complaint: str, *, genesis: bool) -> None:
    """Raise `Wrong` if a silent miner is not only slow: it finds no blocks of 64 hashes either."""
    if not trial.fills("{target}"):
        return
    peers = await MockPeers.started(trial, EASIEST, genesis=genesis)
    # This waits for the port even without blocks, so the time of a compiler does not count.
    await peers.send(wire, [] if genesis else [GENESIS, branch("main")[0]], is_frozen=True)
    vain = f"{complaint} It searches in vain, even with the target 2**250."
    await peers.expect(lambda: len(peers.received) > genesis, vain)


async def check_reads_in_time(trial: Trial, wire: GossipWire) -> None:
    """Send a block during a search. The miner must give up this search, or end it soon.

    A search that ends soon shows nothing, so the next start gets a harder target.
    """
    target, work, seconds = trial.target, 0.0, SEARCH_SECONDS
    for _ in range(STARTS_MAX):
        if (took := await _stale_search_seconds(trial, wire, target)) is None:
            return
        work, seconds = work + target.work, seconds + took
        wanted = min(GROWTH_MAX * target.work, 2 * LATE_SECONDS * work / seconds)
        target = max(Target(TARGET_MAX // int(max(wanted, target.work))), HARDEST)


async def _stale_search_seconds(trial: Trial, wire: GossipWire, target: Target) -> float | None:
    """How long the miner has searched for a child of the first block; None if it has changed."""
    first, second = branch("hard")
    peers, program = await MockPeers.started(trial, target), trial.program
    await peers.send(wire, [first])
    began, used = program.clock, program.cpu_seconds

    def found() -> GossipBlock | None:
        blocks = (block for block in map(decode_block, peers.received) if block.id != second.id)
        return next((block for block in blocks if block.parent in (first.id, second.id)), None)

    await peers.expect(lambda: found() or program.cpu_seconds > used + SEARCH_SECONDS)
    await peers.send(wire, [second])
    sent = program.clock
    is_soon = await trial.wait(found, READ_SECONDS)
    if (await peers.expect(found)).parent == second.id:
        return None
    if not is_soon and (late := program.clock - sent) > LATE_SECONDS:
        raise Wrong(
            f"Your miner still mines on the old block {late:.1f} s after the chain has grown. Read"
            " the datagrams at least once a second, also during a search, and change the parent.",
            goes_on=True,
        )
    return program.clock - began
