"""What a pool has told its clients, and whether a restart keeps it."""

from __future__ import annotations

from nonsuch.networks.pool.messages import Answer, Ended, Hello, Schedule, Status, Watch, Withdraw
from nonsuch.node import Connected
from nonsuch.scenarios.base import BaseStory, Broken
from nonsuch.scenarios.cores import NodeCopy
from nonsuch.scenarios.faults import FaultScenario


class PoolJudge:
    """Reads the messages about the `jobs` that must survive a restart of the node "pool".

    If answers `expire`, the pool keeps only few of them.
    """

    def __init__[S: BaseStory](self, scenario: FaultScenario[S], *, expire: bool = False) -> None:
        self._scenario, self._expire = scenario, expire
        self.jobs: set[str] = set()
        self._schedules: dict[str, Schedule] = {}
        self._withdrawn: set[str] = set()

    def on_send(self, name: str, message: object) -> None:
        """Take a message of any node."""
        match message:
            case Schedule():
                self._schedules[message.job] = message
            case Withdraw():
                self._withdrawn.add(message.job)
            case Status() | Answer() | Ended(cause="cancelled") if name == "pool":
                if message.job in self.jobs:
                    self._scenario.promises[name][message.job] = message
            case _:
                pass

    def is_paused(self, job: str) -> bool:
        """Whether the pool has last called this job paused."""
        said = self._scenario.promises["pool"].get(job)
        return isinstance(said, Status) and said.paused

    def check_restart(self) -> None:
        """Ask a copy of the pool for each job."""
        promises, copy = self._scenario.promises["pool"], NodeCopy(self._scenario.world, "pool")
        for number, (job, said) in enumerate(promises.items(), 1):
            copy.handle(Connected(number, "judge"))  # One connection may send only few requests.
            copy.ask(Hello("client"), number)
            reply = promises[job] = copy.ask(Watch(job), number)[-1]
            if not self._is_kept(said, reply):
                raise Broken(f"the pool has said {_brief(said)}; after a restart: {_brief(reply)}")

    def _is_kept(self, said: Status | Answer | Ended, reply: object) -> bool:
        """The disk may also have a later change that the pool has not acknowledged yet."""
        if isinstance(reply, Ended):
            is_withdrawn = said.job in self._withdrawn and not isinstance(said, Answer)
            return {"cancelled": is_withdrawn, "expired": self._expire}.get(reply.cause, False)
        if isinstance(reply, Answer):
            is_same = isinstance(said, Answer) and said.nonces == reply.nonces
            return is_same or isinstance(said, Status)
        if not (isinstance(said, Status) and isinstance(reply, Status)):
            return False
        asked = self._schedules.get(said.job, Schedule(said.job))
        priorities = said.priority, asked.priority
        return reply.paused in (said.paused, asked.paused) and reply.priority in priorities


def _brief(reply: object) -> object:
    if isinstance(reply, Status):
        return f"{reply.job} is {'paused' if reply.paused else 'open'}, priority {reply.priority}"
    return reply
