"""What a network can do to messages, and some networks by name.

`Conditions` say how long messages take (a minimum and an exponential tail), how often the way is
blocked, and how often a connection is cut. Nothing else can happen to a *stream*, as TCP provides
it: what arrives is what was sent, in order and without a gap, up to some point; then the connection
ends, and either end may notice that first. To test a core harder, `loss`, `duplication` and
`reordering` make single messages inside a connection vanish, arrive twice, or arrive late, and
`garbling` makes them invalid. To datagrams all of this happens (`datagrams.py`).
"""

from __future__ import annotations

import math
from dataclasses import dataclass, fields

from nonsuch.errors import LocalError
from nonsuch.support.basics.plain_numbers import plain_number

__all__ = ["HOSTILE", "LAN", "PERFECT", "SECOND", "TORTURE", "Conditions"]

SECOND = 1_000_000
"""Virtual time is counted in microseconds."""

_PROBABILITIES = ("clogging", "cut", "loss", "duplication", "reordering", "garbling")


@dataclass(frozen=True, slots=True)
class Conditions:
    """How bad a network is. Probabilities are per message, in [0, 1)."""

    delay_seconds_min: float = 0.001
    """The shortest time that a message takes, in one direction."""

    delay_seconds_mean: float = 0.001
    """The average time that a message takes; the part above the minimum is exponential."""

    clogging: float = 0.0
    """The way is blocked for a while: this message and all later ones of its stream wait."""

    clogging_seconds_mean: float = 1.0
    """How long it is blocked, on average; exponential."""

    cut: float = 0.0
    """The connection is cut: this and all later messages are lost, and both ends notice it."""

    loss: float = 0.0
    """This message alone is lost. This and the faults below happen to datagrams, not to TCP."""

    duplication: float = 0.0
    """This message arrives twice."""

    reordering: float = 0.0
    """This message is late, and later ones may overtake it."""

    garbling: float = 0.0
    """This message arrives as invalid bytes; on a stream, the connection is then closed."""

    dial_seconds_max: float = 10.0
    """How long dialling a machine that does not answer takes."""

    def __post_init__(self) -> None:
        for field in fields(self):
            value: float = plain_number(getattr(self, field.name))
            object.__setattr__(self, field.name, value)
            if not 0 <= value < math.inf:
                raise LocalError(f"{field.name} is {value}: it must be finite and at least 0")
            if field.name in _PROBABILITIES and value >= 1:
                raise LocalError(f"{field.name} is {value}: this probability must be below 1")
        if self.delay_seconds_mean < self.delay_seconds_min:
            raise LocalError("delay_seconds_mean must be at least delay_seconds_min")


PERFECT = Conditions()
"""Every message takes a millisecond: for tests of something other than the network."""

LAN = Conditions(delay_seconds_min=0.0001, delay_seconds_mean=0.0005)
"""Machines in one room, at one switch."""

HOSTILE = Conditions(
    delay_seconds_min=0.005,
    delay_seconds_mean=0.05,
    clogging=0.005,
    clogging_seconds_mean=2.0,
    cut=0.005,
)
"""Very bad streams: slow, often blocked, and cut every 200 messages."""

TORTURE = Conditions(
    delay_seconds_min=0.001,
    delay_seconds_mean=0.03,
    clogging=0.002,
    clogging_seconds_mean=1.0,
    cut=0.002,
    loss=0.02,
    duplication=0.02,
    reordering=0.05,
    garbling=0.0005,
)
"""Worse than streams can be: messages are lost, arrive twice and overtake each other."""
