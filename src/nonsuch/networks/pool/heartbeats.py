"""How often the two ends of a connection speak, and when one of them counts as silent.

A pulled cable ends no connection, and the system may need half a minute to notice it. So each end
knows how often the other one must send something:

| Who | When | How often |
|---|---|---|
| miner | holds leases | `BEATS_A_LEASE` beats in each `lease_seconds` |
| miner that wants answers | holds none | a beat for each answer that the pool has promised |
| miner that wants none | holds none | a beat every `IDLE_BEAT_SECONDS` |
| LiteMiner miner | holds none | nothing: its silence means nothing |
| pool, to a miner that wants answers | always | a lease or an answer, every `answer_seconds` |
| pool, to a client that waits | always | a progress report, twice a second |

A message may be `LATE_SECONDS` late. After that, a miner or client ends the connection and makes a
new one: TCP sends nothing on the old one for many seconds after the cable is back, because it
doubles its pauses. The pool keeps the connection, gives the miner no work, and shows it as silent.
"""

from __future__ import annotations

BEATS_A_LEASE = 3
"""Heartbeats of a miner in `lease_seconds`: two may be late before it counts as silent."""

ANSWER_SECONDS = 5.0
"""How often a pool sends something to each miner that wants answers. For ten thousand idle miners,
this takes a tenth of a processor."""

ANSWER_SECONDS_MIN = 1.0
"""The shortest such time that a miner accepts from a pool."""

IDLE_BEAT_SECONDS = 15.0
"""How often a miner without work sends a heartbeat if its pool promises no answers."""

IDLE_BEAT_PART = 0.8
"""The part of `answer_seconds` after which an idle miner sends a heartbeat, so that the answer is
in time."""

ANSWER_PAUSE_PART = 0.7
"""For this part of `answer_seconds`, no heartbeat needs an answer. A miner with shards of two
seconds gets leases more often, and so no answers at all."""

LATE_SECONDS = 3.0
"""How late a message may be: the other end may be busy, and TCP repeats lost packets."""

DELAY_SECONDS_MAX = 10.0
"""The longest round-trip time to which both ends adapt."""


def answer_seconds_for(lease_seconds: float) -> float:
    """How often a pool with leases of this length answers: less often if it wants fewer beats."""
    return max(ANSWER_SECONDS, lease_seconds)


def answer_pause_seconds(lease_seconds: float) -> float:
    """How long after its last message the pool answers no beat: the next beat will be in time."""
    answer_seconds, beat_seconds = answer_seconds_for(lease_seconds), lease_seconds / BEATS_A_LEASE
    return min(ANSWER_PAUSE_PART * answer_seconds, answer_seconds - 1.5 * beat_seconds)


def idle_beat_seconds(answer_seconds: float) -> float:
    """How often a miner without work beats; `answer_seconds` is 0 if the pool promises nothing."""
    if not answer_seconds:
        return IDLE_BEAT_SECONDS
    return min(IDLE_BEAT_SECONDS, IDLE_BEAT_PART * answer_seconds)
