"""The client and the miners that the checker plays against a pool."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Literal

from nonsuch.checking import Trial, Wrong
from nonsuch.networks.pool.check.talk import LAST, SILENCE_SECONDS, Talk, hashes
from nonsuch.networks.pool.liteminer.gob import Kind, Message
from nonsuch.system.clock import monotonic

PAUSE_SECONDS = 0.3
"""Time for a pool to enter its miners, or to end a job. The wire has no message that says so."""

REFUSALS_MAX = 10
"""Times that the client is refused before it gives up. A pool may not be ready at once."""

BEAT_SECONDS = 0.5

REQUESTS_MAX = 2 * LAST
NONCES_MAX = 50 * LAST
"""What the miners do for one job. A pool may send single nonces, or each nonce several times."""

FALSE_HASH = 1

Fate = Literal["", "is slow", "leaves", "falls silent", "is replaced", "lies"]


@dataclass
class Job:
    """A job, and how the miners treat it.

    The first miner that gets the winner meets the `fate`. The miners search up to `beyond` nonces
    after `last`, and with `hashes_upper` also the nonce Upper. If they `only_hold`, they beat and
    never finish.
    """

    text: str
    last: int
    fate: Fate = ""
    beyond: int = 0
    hashes_upper: bool = False
    only_hold: bool = False
    requests: list[Message] = field(default_factory=list)
    searched: set[int] = field(default_factory=set)
    work: int = 0

    def __post_init__(self) -> None:
        count = 0 if self.only_hold else self.last + 1
        self.hashes = hashes(self.text, range(count + self.beyond))
        self.winner = min(range(count), key=self.hashes.__getitem__, default=0)

    def nonces(self, request: Message) -> range:
        """What a miner searches for a request."""
        return range(request.lower, min(request.upper + self.hashes_upper, len(self.hashes)))


class Crew:
    """One client and some miners. If they `always_beat`, also idle miners send StatusUpdate.

    `held` has the request that each miner still works on.
    """

    def __init__(self, trial: Trial, *, always_beat: bool = False) -> None:
        self.held: dict[Talk, Message] = {}
        self._trial = trial
        self._always_beat = always_beat
        self._port = trial.port()
        self._miners: list[Talk] = []
        self._joined = 0
        self._client: Talk | None = None
        self._jobs: dict[str, Job] = {}
        self._beaten_at = 0.0

    async def start(self, miners: int = 2, pause: float = PAUSE_SECONDS) -> Crew:
        """Start the pool, and connect the miners."""
        await self._trial.start(self._port)
        for _ in range(miners):
            await self._join()
        await self._trial.pause(pause)
        return self

    async def _join(self) -> None:
        self._joined += 1
        self._miners.append(Talk(await self._trial.connect(f"miner {self._joined}", self._port)))
        self._miners[-1].say(Kind.MINER_HELLO)

    async def run(self, job: Job, missing: str) -> Message | None:
        """Submit a job, again if it is refused. Returns the answer; None if all miners hold work.

        Raises `Wrong` with the sentence `missing` if the pool falls silent.
        """
        self._jobs[job.text] = job
        for _ in range(REFUSALS_MAX):
            if self._client is None:
                self._client = Talk(await self._trial.connect("client", self._port))
                self._client.say(Kind.CLIENT_HELLO)
            client = self._client
            client.say(Kind.TRANSACTION, job.text, upper=job.last)
            while not (client.link.messages or client.link.is_closed):
                if job.only_hold and len(self.held) == len(self._miners):
                    return None
                await self._turn(job, missing)
            if answer := client.next(Kind.PROOF_OF_WORK):
                return answer
            client.link.hang_up()
            self._client = None
            await self._trial.pause(PAUSE_SECONDS)
            if not self._trial.program.is_alive:
                raise Wrong(f"{missing} It has exited.", came="nothing")
        raise Wrong(f"{missing} It refuses or disconnects the client {REFUSALS_MAX} times.")

    async def _turn(self, job: Job, missing: str) -> None:
        """Wait for the pool's next messages, and let the miners answer them."""
        if self.held and not job.only_hold:
            # The slow miner reports when the pool has nothing else to say.
            if not await self._trial.wait(self._has_news, 2 * PAUSE_SECONDS):
                self._report(*self.held.popitem())
        else:
            # A pool that looks for silent miners every 3 s needs up to 6 s.
            idle = 2 * SILENCE_SECONDS + 2
            await self._trial.expect(self._has_news, missing, idle=idle)
        for miner in list(self._miners):
            while miner in self._miners and (request := miner.next(Kind.MINE_REQUEST)):
                await self._work(miner, request)

    def _has_news(self) -> bool:
        if monotonic() - self._beaten_at > BEAT_SECONDS:
            self._beaten_at = monotonic()
            for miner in self._miners if self._always_beat else self.held:
                miner.say(Kind.STATUS_UPDATE, processed=1)
        assert self._client is not None
        everyone = (self._client, *self._miners)
        return self._client.link.is_closed or any(each.link.messages for each in everyone)

    async def _work(self, miner: Talk, request: Message) -> None:
        if (job := self._jobs.get(request.data)) is None:
            raise Wrong("The Data of your MineRequest is not the client's text.", came=str(request))
        nonces = job.nonces(request)
        job.requests.append(request)
        job.work += len(nonces)
        if len(job.requests) > REQUESTS_MAX or job.work > NONCES_MAX:
            raise Wrong("Your pool hands out the same nonces again and again, and never answers.")
        fate: Fate = ""
        if job.winner in nonces:
            fate, job.fate = job.fate, ""
        if miner in self.held and not job.only_hold:  # Miners answer in the order of the requests.
            self._report(miner, self.held.pop(miner))
        if job.only_hold or fate == "is slow":
            self.held.setdefault(miner, request)
        elif fate == "lies":
            miner.say(Kind.PROOF_OF_WORK, job.text, nonce=nonces[0], hash=FALSE_HASH)
        elif fate:
            await self._lose(miner, fate)
        else:
            self._report(miner, request)

    async def _lose(self, miner: Talk, fate: Fate) -> None:
        self._miners.remove(miner)
        if fate == "falls silent":
            self._trial.log.add(miner.link.name, "", fate)
        else:
            miner.link.hang_up()
        if fate == "is replaced":
            await self._trial.pause(PAUSE_SECONDS)
            await self._join()

    def _report(self, miner: Talk, request: Message) -> None:
        job = self._jobs[request.data]
        nonces = job.nonces(request)
        job.searched.update(nonces)
        # For an empty interval, the course's miners report one nonce all the same.
        nonce = min(nonces, key=job.hashes.__getitem__, default=min(request.lower, job.last))
        miner.say(Kind.PROOF_OF_WORK, job.text, nonce=nonce, hash=job.hashes[nonce])
