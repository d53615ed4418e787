"""The interface between a dashboard and a fleet: processes, a simulation or a replay.

A fleet reports its actions as facts of the node "", so that they are recorded and replayed like all
others. The page's buttons call the actions of `Fleet`, or those that a network's own fleet adds.
"""

from __future__ import annotations

from pathlib import Path
from typing import NamedTuple

from nonsuch.errors import LocalError
from nonsuch.reporting import Fact
from nonsuch.support.basics.person_names import SENDER as SENDER
from nonsuch.web.rows import About


class Unsupported(LocalError):
    """This kind of fleet cannot do that. The message says which kinds can."""


class NotAdmitted(LocalError):
    """The person may not take part. The message says why."""


class UnknownNode(LocalError):
    """There is no node with that name."""


class JobOver(LocalError):
    """The job has finished or was cancelled, so it cannot be changed any more."""


class TooManyClients(LocalError):
    """The limit of clients is reached."""


class _NodeFact(Fact, frozen=True):
    """Base of the facts about one node."""

    name: str


class ProcessStarted(_NodeFact, frozen=True):
    """A node was started, or started `again`. `rate` is that of a simulated machine.

    It connects to the nodes in `calls`. A `counted` node reports when it searches. A
    recording begins with the nodes that were started `earlier`.
    """

    role: str
    address: str = ""
    rate: float | None = None
    lies: bool = False
    again: bool = False
    calls: tuple[str, ...] = ()
    counted: bool = False
    earlier: bool = False


class ProcessReady(_NodeFact, frozen=True):
    """A node is ready. Any other fact from the node means the same."""


class ProcessEnded(_NodeFact, frozen=True):
    """A node has ended by itself."""

    why: str


class ProcessStopped(_NodeFact, frozen=True):
    """A node has ended as requested."""


class ProcessKilled(_NodeFact, frozen=True):
    """A node was killed (SIGKILL)."""


class ProcessFrozen(_NodeFact, frozen=True):
    """A node was frozen (SIGSTOP)."""


class ProcessThawed(_NodeFact, frozen=True):
    """A node continues (SIGCONT)."""


class NodeCut(_NodeFact, frozen=True):
    """A node was cut off: no message reaches it or leaves it."""


class NodeMended(_NodeFact, frozen=True):
    """A node is connected again."""


class LiesTold(_NodeFact, frozen=True):
    """A node cheats from now on. `how` describes it in a few words."""

    how: str = ""


class LossSet(Fact, frozen=True):
    """This share of all messages is lost from now on."""

    share: float


class Healed(Fact, frozen=True):
    """All links work again, and no more messages are lost."""


class MessagesPassed(Fact, frozen=True):
    """This many messages have reached nodes in the last `seconds`.

    `ways` has the sender and the receiver of some of them.
    """

    messages: int
    seconds: float
    ways: tuple[tuple[str, str], ...] = ()


class Asked(Fact, frozen=True):
    """A person did something else with the fleet, described in one sentence."""

    text: str


class CoinOrder(NamedTuple):
    """A payment between named wallets, for the peer `node`. If `forged`, another key signs it."""

    payer: str
    payee: str
    amount: int
    fee: int = 0
    node: str | None = None
    forged: bool = False


class Fleet:
    """A network that can be watched and controlled. Each action returns a sentence about it.

    A kind of fleet overrides the actions that it can do; the others raise `Unsupported`. An action
    also raises `UnknownNode`, or another `LocalError` that says what was wrong and what to do.
    """

    def __init__(self, about: About) -> None:
        self._about = about

    def about(self) -> About:
        """The description of the network."""
        return self._about

    def unsupported(self, what: str) -> Unsupported:
        """The error for an action that this fleet cannot do."""
        return Unsupported(f"{self._about.title or 'this network'} cannot {what}")

    async def kill(self, name: str) -> str:
        """Kill a node (SIGKILL)."""
        raise self.unsupported(f"kill {name}")

    async def freeze(self, name: str) -> str:
        """Freeze a node (SIGSTOP)."""
        raise self.unsupported(f"freeze {name}")

    async def thaw(self, name: str) -> str:
        """Let a frozen node continue (SIGCONT)."""
        raise self.unsupported(f"resume {name}")

    async def restart(self, name: str) -> str:
        """Start a node again, with the data that it has on disk."""
        raise self.unsupported(f"restart {name}")

    async def lie(self, name: str) -> str:
        """Restart a node as one that lies."""
        raise self.unsupported(f"make {name} cheat")

    async def cut(self, name: str) -> str:
        """Cut a node off from all others."""
        raise self.unsupported(f"cut {name} off")

    async def mend(self, name: str) -> str:
        """Undo `cut`."""
        raise self.unsupported(f"reconnect {name}")

    async def add(self, role: str) -> str:
        """Add a node."""
        raise self.unsupported(f"add a {role}")

    async def lose(self, share: float) -> str:
        """Lose this share of all messages, from 0 to 1."""
        raise self.unsupported("lose messages")

    async def heal(self) -> str:
        """Restore all links, and lose no more messages."""
        raise self.unsupported("restore links")

    async def submit(self, message: str, upto: int) -> str:
        """Give the pool a job: the lowest hash of nonces 0 to `upto`, both included."""
        raise self.unsupported("take jobs")

    async def submit_target(self, message: str, zeros: int, upto: int | None) -> str:
        """Give the pool a job: the first nonce whose hash begins with `zeros` hex zeros.

        With `upto`, the job ends at that nonce at the latest.
        """
        raise self.unsupported("take jobs with a target")

    async def pause_job(self, job: str) -> str:
        """Pause the pool's job with this id. It keeps its progress."""
        raise self.unsupported("pause jobs")

    async def resume_job(self, job: str) -> str:
        """Undo `pause_job`."""
        raise self.unsupported("resume jobs")

    async def cancel_job(self, job: str) -> str:
        """End the pool's job with this id without an answer."""
        raise self.unsupported("cancel jobs")

    async def transact(self, text: str) -> str:
        """Send a transaction to a peer, or to every node of a race."""
        raise self.unsupported("take transactions")

    async def transact_at(self, name: str | None, sender: str, text: str) -> str:
        """Send a transaction of this sender to the peer with this name; for None, to any."""
        raise self.unsupported("take a transaction for one node, or from another sender")

    async def pay_coins(self, order: CoinOrder) -> str:
        """Sign a payment, and send it to a peer."""
        raise self.unsupported("pay coins: only `up --network peer --coins` has wallets")

    async def record(self, *, on: bool) -> str:
        """Begin or end a recording."""
        raise self.unsupported("be recorded")

    def recording(self) -> Path | None:
        """The file of the current recording, or of the last one."""
        return None

    async def replay(self, at: float | None, paused: bool | None, speed: float | None) -> str:
        """Change the clock of a replay or a simulation. None leaves a value as it is."""
        raise self.unsupported("move a clock: only a replay or a simulation can")

    async def step(self) -> str:
        """Pause a replay or a simulation at its next event."""
        return await self.replay(None, True, None)

    async def play(self, point: int, run: int) -> str:
        """Play a run of a point of a study, and show its blocks."""
        raise self.unsupported("simulate a run: only a study can")
