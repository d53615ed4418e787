"""Events of coordinators and agents: log lines, displays and recordings are made of these."""

from __future__ import annotations

from nonsuch import reporting
from nonsuch.networks.coordinator.header import Header


def _header_fields(digits: str) -> dict[str, object]:
    if not digits:
        return {}
    header = Header(bytes.fromhex(digits))
    return {
        "header": None,
        "version": header.version,
        "previous": header.parent.hex(),
        "merkle_root": header.root.hex(),
        "time": header.timestamp,
        "target": header.threshold.hex(),
        "nonce": header.nonce,
    }


# Of a coordinator.


class Restored(reporting.Fact, frozen=True):
    """The coordinator has read its journal."""

    blocks: int
    height: int
    tip: str


class ClockBehind(reporting.Fact, frozen=True):
    """The clock is `seconds` behind the time in the headers: it was set back."""

    sentence = reporting.Sentence(" has a clock that is {seconds} s behind its chain.", "bad")

    seconds: int
    advice: str = "set the clock if it is wrong; until it catches up, blocks are dated ahead of it"


class AgentJoined(reporting.Fact, frozen=True):
    """An agent has joined; the coordinator now has `agents` of them."""

    agent: str
    agents: int


class AgentLeft(reporting.Fact, frozen=True):
    """An agent has left; the coordinator still has `agents` of them."""

    agent: str
    why: str
    agents: int


class AgentDropped(reporting.Fact, frozen=True):
    """The coordinator ended a connection, for this reason."""

    agent: str
    reason: str


class BlockAccepted(reporting.Fact, frozen=True):
    """The chain has a new block, `seconds` after the previous one. Its `header` is in hex."""

    is_frequent = True

    block: str
    height: int
    nonce: int
    agent: str
    seconds: float
    header: str = ""

    def for_people(self) -> dict[str, object]:
        """The fields of the header by name."""
        return _header_fields(self.header)


class AnswerStale(reporting.Fact, frozen=True):
    """An answer with enough work came after another agent had found the block at this height.

    The height is -1 if the answer is so late that the coordinator no longer knows its parent.
    """

    is_frequent = True

    agent: str
    height: int
    header: str = ""

    def for_people(self) -> dict[str, object]:
        """Only the nonce of the header: the line of the block has shown a whole one."""
        return {"header": None, "nonce": _header_fields(self.header).get("nonce")}


class AnswerRefused(reporting.Fact, frozen=True):
    """An answer that no honest agent sends; `rule` is the rule that it breaks."""

    agent: str
    rule: str
    reason: str


# Of an agent.


class CoordinatorReached(reporting.Fact, frozen=True):
    """The agent has connected to the coordinator, after `attempts` attempts."""

    address: str
    attempts: int


class CoordinatorLost(reporting.Fact, frozen=True):
    """The connection is lost, or could not be made. Reported once for each loss."""

    why: str
    then: str = "trying again"


class HeaderReceived(reporting.Fact, frozen=True):
    """The agent has received a `header`, in hex. A coordinator that has started it adds `agent`."""

    is_frequent = True

    header: str
    agent: str = ""

    def for_people(self) -> dict[str, object]:
        """The fields of the header by name."""
        return _header_fields(self.header)


class HeaderRefused(reporting.Fact, frozen=True):
    """A header cannot be searched. Reported once, until a valid one arrives."""

    sentence = reporting.Sentence(
        " was sent a header that cannot be searched: {reason}.", "bad", cause="reason"
    )

    reason: str


class Solved(reporting.Fact, frozen=True):
    """The agent has found an answer and sent it."""

    is_frequent = True

    block: str
    nonce: int
    seconds: float


class Exhausted(reporting.Fact, frozen=True):
    """No nonce of a header solves it. If `rolled`, the search goes on with a new timestamp."""

    is_frequent = True

    rolled: bool
