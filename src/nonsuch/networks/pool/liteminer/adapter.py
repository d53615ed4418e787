"""LiteMiner's programs in the terms of the pool's core: what they can do, and with which jobs."""

from __future__ import annotations

from nonsuch.networks.pool.liteminer.wire import LITEMINER
from nonsuch.networks.pool.server.connected_miners import PoolSession
from nonsuch.networks.pool.server.job import Job
from nonsuch.work.presets import liteminer
from nonsuch.work.puzzle import Puzzle

PUZZLE_VERSION = 0
"""The `puzzle_version` of LiteMiner's miners, and of the jobs that their protocol can express."""

_RANK_BITS = liteminer(b"").rank_bits
"""Compared first, because to make a puzzle for each job takes time."""


def adapt_peer(peer: PoolSession) -> PoolSession:
    """Note what LiteMiner's wire lacks, if the peer uses it: tokens, job ids, shares, `Revoke`."""
    if peer.wire == LITEMINER:
        peer.right, peer.puzzle_version = "all", PUZZLE_VERSION
        peer.can_return = peer.evidence = peer.can_stop = False
    return peer


def adapt_job(job: Job) -> None:
    """Open a new job to LiteMiner's miners if they can search it, and hash its last nonce.

    Some of these miners search one nonce past the end of their range. No lease includes the last
    nonce, so whatever such a miner reports is still a nonce of the job.
    """
    if job.target is None and job.share_limit is None and _is_liteminer_puzzle(job.puzzle):
        job.puzzle_version = PUZZLE_VERSION
    last, job.unleased = job.opened.last, 1
    job.book.truncate(last)
    job.merge((last,), job.puzzle.prove(last).merit)


def _is_liteminer_puzzle(puzzle: Puzzle) -> bool:
    message = puzzle.prefix[:-1]
    if puzzle.rank_bits != _RANK_BITS or puzzle != liteminer(message):
        return False
    try:
        message.decode()
    except UnicodeDecodeError:
        return False
    return True
