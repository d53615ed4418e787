"""Trials of a checked peer with its two neighbours. Each check raises its finding."""

from __future__ import annotations

import contextlib
import re
from time import monotonic

from nonsuch.checking import Advice, CannotTell, Trial, Wrong
from nonsuch.checking.links import shown
from nonsuch.extras.homework.peer.answer_parser import SENDER, RawChain, RawMessage, new_content
from nonsuch.extras.homework.peer.block_rules import repeated_contents
from nonsuch.extras.homework.peer.mock_nodes import HEARTBEAT_SECONDS, MockNeighbour, RunningPeer
from nonsuch.networks.peer.original import proves

GAP_SECONDS, GAP_REAL_SECONDS = 8.0, 9.6
"""Time between two heartbeats by the program's clock, which is a little slow, and in real time.
Besides its 5 s, a peer may wait 2 s for the end of each answer."""

POLL_SECONDS = 0.05

FLOOD_SECONDS, FLOOD_HEARTBEATS_SECOND = 0.3, 20
"""A loop without a pause sends more, also on a busy machine. Third-party peers send 2 a second."""

_RULE = "The task sends `hb` to each neighbour every 5 s."


async def check_heartbeats(trial: Trial, peer: RunningPeer) -> None:
    """Both neighbours get them, neither without a pause nor only every 10 s."""
    first = peer.neighbours[0]
    is_timely = False
    if await trial.wait(lambda: peer.heartbeats, HEARTBEAT_SECONDS):
        began, count = monotonic(), first.heartbeats
        await trial.pause(FLOOD_SECONDS)
        if (rate := (first.heartbeats - count) / (monotonic() - began)) > FLOOD_HEARTBEATS_SECOND:
            raise Wrong(f"{_RULE} You send {rate:.0f} in a second. Let the loop sleep.")
        is_timely = await _gets_heartbeat(trial, first, GAP_SECONDS)
        await trial.wait(lambda: _fewest_heartbeats(peer) > 1, HEARTBEAT_SECONDS)
    if _fewest_heartbeats(peer) <= 1:
        counts = " and ".join(f"{node.name} gets {node.heartbeats}" for node in peer.neighbours)
        raise Wrong(
            f"{_RULE} Of your heartbeats, {counts}.{_exit_note(trial)}",
            came=f"{peer.heartbeats} times hb",
            goes_on=any(node.heartbeats > 1 for node in peer.neighbours),
        )
    if not is_timely and await _is_heartbeat_late(trial, first):  # The start may delay the first.
        text = f"{_RULE} Yours are about 10 s apart, or more. Sleep once for all neighbours."
        raise Wrong(text, goes_on=True)


def _fewest_heartbeats(peer: RunningPeer) -> int:
    return min(neighbour.heartbeats for neighbour in peer.neighbours)


def _exit_note(trial: Trial) -> str:
    return "" if trial.program.is_alive else " Your program has exited."


async def _gets_heartbeat(trial: Trial, neighbour: MockNeighbour, seconds: float) -> bool:
    count = neighbour.heartbeats
    return bool(await trial.wait(lambda: neighbour.heartbeats > count, seconds))


async def _is_heartbeat_late(trial: Trial, neighbour: MockNeighbour) -> bool:
    """Whether the gap after the next heartbeat is too long by both clocks."""
    await _gets_heartbeat(trial, neighbour, HEARTBEAT_SECONDS)
    count, end = neighbour.heartbeats, monotonic() + GAP_REAL_SECONDS
    await _gets_heartbeat(trial, neighbour, GAP_SECONDS)
    while neighbour.heartbeats == count and trial.program.is_alive and monotonic() < end:
        await trial.pause(POLL_SECONDS)
    return neighbour.heartbeats == count


async def check_absence(trial: Trial, peer: RunningPeer) -> None:
    """Start the peer while B does not run. That happens to the first peer of each network."""
    absent, other = peer.neighbours
    with contextlib.suppress(Wrong):  # A peer may listen only after it has reached B.
        await peer.start(absent.name)
    if await trial.wait(lambda: other.heartbeats > 1, HEARTBEAT_SECONDS):
        return
    text = f"While neighbour B does not run, C does not get its heartbeats.{_exit_note(trial)}"
    await peer.join(absent)
    if await trial.wait(lambda: other.heartbeats > 1, HEARTBEAT_SECONDS):
        raise Advice(f"{text} Do not wait for B.", sent="", came="")
    hint = "The task talks to all peers that are alive: catch the error of `connect`."
    raise Wrong(f"{text} {hint}", sent="", came="", goes_on=True)


async def next_block_after(peer: RunningPeer, longer: RawChain) -> RawChain | None:
    """The peer's chain after it has taken the longer one, and has made a block.

    Two transactions of the longer chain wait at the peer before. None if the trial does not fit the
    peer, for example because it makes a block of these two.
    """
    tip = longer.blocks[-1]
    for content in tip.contents[:2]:
        # With a time or a number of its own, the same text is another transaction.
        if f"tx|{SENDER}|{content}" in tip.entries:
            await peer.accepts(content)
    peer.show(longer)
    with contextlib.suppress(CannotTell):
        if await peer.adopts(longer):
            await peer.submit()
            return await peer.grow(len(longer.blocks) + 1)
    return None


def check_next_block(chain: RawChain, taken: RawChain) -> None:
    """The block that a peer has added to a neighbour's chain."""
    parent, block = chain.blocks[len(taken.blocks) - 1 :][:2]
    was_linked = parent["previousHash"] == taken.blocks[-2]["currentHash"]
    if twice := repeated_contents(chain, set(parent.contents)):
        fault = (
            f"has the content {twice[0]} again. Delete that chain's transactions from your mempool"
        )
    elif not proves(parent.proof, block.proof):
        fault = f"has the proof {block.proof}, which is invalid after {parent.proof}. Search again"
    elif was_linked and block["previousHash"] != parent["currentHash"]:
        fault = "does not have the hash of that chain's last block as its `previousHash`"
    elif block["index"] == parent["index"] != taken.blocks[-2]["index"]:
        fault = "has the same `index` as the block before"
    else:
        return
    text = f"After you adopt a neighbour's chain, your next block {fault}."
    raise Wrong(text, sent="pb", came=shown(block.fields), goes_on=True)


async def check_fork(peer: RunningPeer, longer: RawChain) -> None:
    """The peer must give up blocks of its own for a chain that has one more."""
    with contextlib.suppress(CannotTell):  # Its blocks do not come one by one.
        own = await peer.grow(len(longer.blocks) - 1)
        peer.show(longer)
        keeps = len(own.blocks) < len(longer.blocks) and not await peer.adopts(longer)
        if keeps and not any(neighbour.may_confuse for neighbour in peer.neighbours):
            raise Wrong(
                f"Your peer has made {len(own.blocks)} blocks, and keeps them although both"
                f" neighbours show {len(longer.blocks)} other ones. Adopt the whole longer chain.",
                sent=shown(longer.answer),
            )


async def check_broadcasts(
    trial: Trial, peer: RunningPeer, shared: RawChain
) -> tuple[RawMessage, RawChain] | None:
    """A message in any form counts, and so does a mempool in the answer to `hb`.

    Returns the message for the block after `shared`, and the new chain; None if the peer's way to
    pass on a block is not one message that has a block in it.
    """
    content, others = new_content(), peer.neighbours
    has_shared = await peer.adopts(shared)
    await peer.accepts(content)
    if content in (await peer.client.ask("hb")).text:
        return None
    trial.type(f"tx {SENDER} {new_content()}")  # The task's client may be the one that broadcasts.
    if not await trial.wait(lambda: all(e.hears_transactions for e in others), GAP_SECONDS):
        text = "Your neighbours do not get new transactions. The task broadcasts them to all."
        raise Wrong(text, sent="", came="")
    chain = await peer.grow(len(shared.blocks) + 1)
    if not await trial.wait(lambda: all(other.news for other in others), GAP_SECONDS):
        text = "Your neighbours get a new block only with `hb`. The task broadcasts it to all."
        raise Wrong(text, sent="", came="")
    await trial.pause(FLOOD_SECONDS)
    message, *more = others[0].news
    # A peer may ignore a message that has its own ID.
    is_block = SENDER in message.text and not more and not re.search(r"\bA\b", message.text)
    return (message, chain) if has_shared and is_block else None


async def check_receipt(
    peer: RunningPeer, shared: RawChain, message: RawMessage, longer: RawChain
) -> None:
    """The task has no message for a block, so a second run gets that of the first."""
    if await peer.adopts(shared):
        await peer.new_client("neighbour B").send(message.value)
        new = longer.blocks[len(shared.blocks)].contents
        if not (await peer.watch(lambda now: now.holding(new), GAP_SECONDS)).holding(new):
            raise Wrong(
                "Your peer gets the message that your own program broadcasts for the next block,"
                " but does not add this block to its chain.",
                sent=str(message),
            )
