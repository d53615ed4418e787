"""The miners of `nonsuch up`: as processes, and in a simulation."""

from nonsuch.fleets.processes import Arguments, Ports, ProcessFleet, at
from nonsuch.fleets.simulated import SimulatedFleet
from nonsuch.scenarios.plans import Member
from tinychain.miner import Miner
from tinychain.plan import PLAN


class Processes(ProcessFleet):
    """Each miner is a process."""

    plan = PLAN

    def arguments(self, member: Member, ports: Ports) -> Arguments:
        calls = (f"--call={at(port)}" for port in ports)
        own = (*self.listens(member.name), *self.kept("--journal", f"{member.name}.journal"))
        return "tiny", member.name, *calls, *own, "--target", self.target, *self.threads


class Simulated(SimulatedFleet):
    """Each miner is a simulated machine."""

    plan = PLAN

    def core(self, member: Member) -> Miner:
        return Miner(member.name, member.calls, self.target, self.world.new_rng())
