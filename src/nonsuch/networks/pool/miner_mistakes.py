"""The mistake behind a miner's false result, for the pool's log and for `nonsuch check`."""

from __future__ import annotations

from nonsuch.networks.pool.messages import Result
from nonsuch.work.miner_mistakes import Attempt, Mistake, mistake_in_hash, mistake_in_work
from nonsuch.work.puzzle import Puzzle
from nonsuch.work.target import Target

SHARES_TRIED_MAX = 8
"""Each costs about 30 hashes. All together cost about as much as the longest result."""

TEXT_BYTES_MAX = 1024
"""The pool tries no mistakes on a longer text, because it must hash all of it for each."""


def likely_mistake(puzzle: Puzzle, lease: range, limit: Target | None, result: Result) -> str:
    """A clause that names the mistake in a false result; empty if none is sure.

    `limit` is that of the shares; None on LiteMiner's wire, whose miners may also search `stop`.
    """
    if len(puzzle.prefix) + len(puzzle.suffix) > TEXT_BYTES_MAX or puzzle.function.is_slow:
        return ""
    stop = lease.stop + (limit is None)
    nonces = {nonce for nonce in result.nonces[:SHARES_TRIED_MAX] if lease.start <= nonce < stop}
    if limit is not None:
        mistake = _mistake_in_shares(puzzle, nonces, limit)
        return f"the shares are valid only {mistake}" if mistake else ""
    if len(result.nonces) != 1 or not nonces or result.claimed is None:
        return ""
    mistake = mistake_in_claim(puzzle, result.nonces[0], result.claimed)
    return f"that is its hash only {mistake}" if mistake else ""


def _mistake_in_shares(puzzle: Puzzle, nonces: set[int], limit: Target) -> Mistake | None:
    if all(limit.admits(puzzle.prove(nonce).rank) for nonce in nonces):
        return None
    return mistake_in_work([_attempt_at(puzzle, nonce) for nonce in nonces], limit)


def mistake_in_claim(puzzle: Puzzle, nonce: int, claimed: int) -> Mistake | None:
    """The mistake with which a nonce gives this value of LiteMiner's field Hash, if one does."""
    digest = puzzle.digest(nonce)
    readings = {
        "the first 8 bytes of the hash are read little-endian": digest[7::-1],
        "the last 8 bytes of the hash are read": digest[-8:],
        "8 hex digits of the hash are read, which are 4 bytes": digest[:4],
    }
    for condition, part in readings.items():
        if int.from_bytes(part) == claimed:
            return Mistake(condition, "The task reads the first 8 bytes, big-endian.")
    return mistake_in_hash(_attempt_at(puzzle, nonce), lambda raw: puzzle.compared(raw) == claimed)


def _attempt_at(puzzle: Puzzle, nonce: int) -> Attempt:
    text = puzzle.prefix.removesuffix(b" ")
    fields = {"the text": text, "the blank": puzzle.prefix[len(text) :]}
    return Attempt(puzzle, nonce, {name: value for name, value in fields.items() if value})
