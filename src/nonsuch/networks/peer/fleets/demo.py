"""`nonsuch up --network peer --coins --demo`: a pool mines a payment, and a double spend fails.

The pool mines for peer-1, and David gets the rewards. The other peers only validate, so chance
decides how long the story takes, but not its end. Each step waits for a fact of the nodes. The
pool's facts are known by their names, because a network imports no other.
"""

from __future__ import annotations

from nonsuch.chain.facts import BlockContent
from nonsuch.errors import LocalError
from nonsuch.fleets.demo import DemoFleet
from nonsuch.fleets.processes import Arguments, Ports, at
from nonsuch.networks.peer.blockchain.chain_parameters import REWARD
from nonsuch.networks.peer.facts import PaymentDropped, TipMoved, TransactionAccepted
from nonsuch.networks.peer.fleets.processes import CoinProcesses
from nonsuch.protocols.tokens import UPSTREAM_TOKEN_VARIABLE
from nonsuch.scenarios.plans import Member
from nonsuch.web.fleet import CoinOrder
from nonsuch.web.observations import Observation

PEERS = MINING, WITNESS, VICTIM = "peer-1", "peer-2", "peer-3"
MINERS = "miner-1", "miner-2"

CONFIRMATIONS = 3
FINAL_BALANCES = {"Alice": 0, "Bob": REWARD, "Carol": 0}


class Demo(DemoFleet, CoinProcesses):
    """Three peers with coins, a pool and two miners."""

    with_coins = ".fleets.demo:Demo"
    demo_nodes = len(PEERS)
    cuts_links = True
    has_pool = True
    step_seconds_max = 300.0  # A step takes a few seconds, and on a busy machine a minute.
    easiest_factor = 20  # On a busy machine, one miner has a small part of the measured hash rate.

    async def first_members(self) -> list[Member]:
        """See `ProcessFleet`."""
        self._variables[UPSTREAM_TOKEN_VARIABLE] = self.host.token
        pool = Member("pool", "pool"), *(Member(name, "miner") for name in MINERS)
        return [*[await self._prepare(member) for member in pool], *await super().first_members()]

    def arguments(self, member: Member, ports: Ports) -> Arguments:
        """See `ProcessFleet`."""
        if member.role == "pool":
            return "pool", *self.listens("pool"), *self.kept("--journal", "pool.journal"), "-v"
        if member.role == "miner":
            return "miner", at(self.host.port("pool")), "--name", member.name, *self.threads
        return super().arguments(member, ports)

    def _mining_options(self, name: str) -> Arguments:
        mining = f"--pay-to={self._addresses['David']}", f"--pool={at(self.host.port('pool'))}"
        return mining if name == MINING else ()

    async def run(self) -> None:
        """Tell the story. Raises `LocalError` if a process ends by itself, or the end is wrong."""
        await self._fund_alice()
        await self.cut(VICTIM)
        self._report_step("cut", f"{VICTIM} is cut off from the other peers")
        height = await self._pay_bob()
        await self._pay(CoinOrder("Alice", "Carol", REWARD, node=VICTIM), VICTIM)
        self._report_step("double", f"Alice pays Carol the same coins, and {VICTIM} accepts that")
        height += CONFIRMATIONS - 1
        await self._wait_for_height(WITNESS, height)
        self._report_step(
            "confirm", f"Bob's payment has {CONFIRMATIONS} confirmations at {WITNESS}"
        )
        await self.heal()
        await self._wait_for_fact(PaymentDropped, VICTIM)
        self._report_step("heal", f"{VICTIM} gets these blocks, and drops the payment to Carol")
        await self._compare_balances(height)

    async def _fund_alice(self) -> None:
        for name in MINERS:
            await self._wait_for_miner(name, "miner joined")
        await self.wait_for(PEERS)
        self._report_step(
            "start", f"three peers, and a pool with two miners that mines for {MINING}"
        )
        await self._wait_for_height(MINING, 1)
        key = await self._pay(CoinOrder("David", "Alice", REWARD, node=MINING), MINING)
        await self._wait_for_height(VICTIM, await self._wait_for_block(key))
        self._report_step(
            "reward", f"David gets {REWARD} coins for the first block, and pays them to Alice"
        )

    async def _pay_bob(self) -> int:
        """Returns the height of the payment's block."""
        for name in MINERS:  # Otherwise they could find that block before the kill.
            await self.freeze(name)
        key = await self._pay(CoinOrder("Alice", "Bob", REWARD, node=WITNESS), MINING)
        self._report_step("pay", f"Alice pays Bob {REWARD} at {WITNESS}, and {MINING} hears of it")
        await self.kill(MINERS[0])
        # Its connection may stay open, as under Wine 8. Then the pool only finds it silent.
        await self._wait_for_miner(MINERS[0], "miner left", "miner silent")
        self._report_step("kill", f"{MINERS[0]} is killed, and the pool goes on with {MINERS[1]}")
        await self.thaw(MINERS[1])
        height = await self._wait_for_block(key)
        self._report_step(
            "block", f"the pool mines a block with this payment, and {WITNESS} accepts it"
        )
        return height

    async def _compare_balances(self, height: int) -> None:
        for peer in PEERS:
            await self._wait_for_height(peer, height)
            coins = {name: (await self._account_at(peer, name)).balance for name in FINAL_BALANCES}
            if coins != FINAL_BALANCES:
                raise LocalError(f"{peer} shows wrong balances, {coins}: please report this bug")
        text = ", ".join(f"{name} {balance}" for name, balance in FINAL_BALANCES.items())
        self._report_step("balances", f"{text}, at all three peers")

    # Facts of the nodes.

    async def _pay(self, order: CoinOrder, hearer: str) -> str:
        """Returns the id of the payment, once that is in the mempool of `hearer`."""
        await self.pay_coins(order)
        text = f"{order.payer} pays {order.payee} {order.amount}"
        fact = await self._wait_for_fact(
            TransactionAccepted, hearer, lambda new: new.content == text
        )
        return fact.key

    async def _wait_for_block(self, key: str) -> int:
        """The height of the block with this payment, once the witness has it too."""
        block = await self._wait_for_fact(BlockContent, MINING, lambda block: key in block.keys)
        await self._wait_for_height(WITNESS, block.height)
        return block.height

    async def _wait_for_height(self, peer: str, height: int) -> None:
        await self._wait_for_fact(TipMoved, peer, lambda tip: tip.height >= height)

    async def _wait_for_miner(self, name: str, *events: str) -> None:
        def fits(seen: Observation) -> bool:
            return seen.node == "pool" and seen.fact in events and seen.values["miner"] == name

        await self._wait_until("pool", events[0], fits)
