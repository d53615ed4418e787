"""`nonsuch up --demo`: a pool does one job while a miner is killed, one freezes and one joins.

Each step waits for a fact of the nodes, never for a time, so all machines show the same steps.
"""

from __future__ import annotations

from functools import cached_property

from nonsuch.errors import LocalError
from nonsuch.fleets.demo import DemoFleet
from nonsuch.fleets.processes import Arguments, Ports
from nonsuch.networks.pool import facts
from nonsuch.networks.pool.fleets.processes import PoolProcesses
from nonsuch.scenarios.plans import Member
from nonsuch.support.text.formatting import format_duration
from nonsuch.web.observations import Observation, event_name
from nonsuch.work.presets import plain

MESSAGE = "Alice pays Bob 44"
"""Its lowest hash is the same in both ranges, so all machines print the same answer."""

NONCES = 200_000_000
NONCES_IF_SLOW = 10_000_000

SLOW_RATE = 10e6
"""Hashes a second of all miners below which the job is short, as without generated code."""

SHARDS = 100
SHARDS_BEFORE_KILL = 10


class Demo(DemoFleet, PoolProcesses):
    """A fleet that reports each of its steps as `Demonstrated`, and ends with the job's answer."""

    @property
    def _job_size(self) -> int:
        return NONCES_IF_SLOW if self.total_rate < SLOW_RATE else NONCES

    @cached_property
    def _absent_miners(self) -> set[object]:
        """The miners that have left or are silent: the pool has taken their shards back."""
        return set()

    def arguments(self, member: Member, ports: Ports) -> Arguments:
        """See `ProcessFleet`. Shards by rate would give a fast miner much of the job at once."""
        shards = ("--shard-nonces", str(self._job_size // SHARDS)) if member.role == "pool" else ()
        return *super().arguments(member, ports), *shards

    def observe(self, observation: Observation) -> None:
        """See `ControlledFleet`."""
        super().observe(observation)
        if _is_fact_of_kind(observation, facts.MinerLeft, facts.MinerSilent):
            self._absent_miners.add(observation.values["miner"])
        elif _is_fact_of_kind(observation, facts.MinerJoined, facts.MinerBack):
            self._absent_miners.discard(observation.values["miner"])

    async def run(self) -> None:
        """Do the job. Raises `LocalError` if a process ends by itself."""
        await self._wait_for_fact(facts.MinerJoined, count=self._nodes)
        self._report_step("start", "a pool, miner-1 and miner-2, each in its own process")
        await self.submit(MESSAGE, self._job_size - 1)
        self._report_step("job", f'the lowest hash of "{MESSAGE}" and a nonce, in {SHARDS} shards')
        await self._freeze_kill_and_add()
        self._emit_answer(await self._wait_for_fact(facts.Answered))

    async def _freeze_kill_and_add(self) -> None:
        nonces = self._job_size // SHARDS * SHARDS_BEFORE_KILL  # A trial's leases are no measure.
        await self._wait_for_fact(facts.Worked, fits=lambda worked: worked.stop >= nonces)
        # Otherwise a fast miner-2 would finish the job while miner-3 starts.
        await self.freeze("miner-2")
        self._report_step("freeze", "miner-2 stops answering")
        await self.kill("miner-1")
        # Its connection may stay open, as under Wine 8. Then the pool only finds it silent.
        await self._wait_until("pool", "miner left", lambda _: "miner-1" in self._absent_miners)
        self._report_step("kill", "miner-1 is killed, and the pool takes its shards back")
        await self.add("miner")
        await self._wait_for_fact(facts.Worked, "miner-3")
        await self.thaw("miner-2")
        self._report_step("join", "miner-3 joins the search, and miner-2 continues")

    def _raise_if_failed(self, observation: Observation) -> None:
        super()._raise_if_failed(observation)
        if _is_fact_of_kind(observation, facts.Answered, facts.SubmitRefused):
            raise LocalError(
                "the job has ended too early: stop other miners and clients that connect to"
                f" {self._members['pool'].address}, and run this command again"
            )

    def _emit_answer(self, answer: facts.Answered) -> None:
        assert answer.nonce is not None, "every range has a lowest hash"
        self._report_step("nonce", str(answer.nonce))
        self._report_step("hash", plain(MESSAGE.encode()).prove(answer.nonce).hexdigest)
        self._report_step("work", f"{answer.hashes:,} nonces in {format_duration(answer.seconds)}")


def _is_fact_of_kind(observation: Observation, *kinds: type) -> bool:
    return observation.fact in map(event_name, kinds)
