"""`LocalPeers`: peers on this machine, which a Python program starts, uses and breaks."""

from __future__ import annotations

import atexit
import contextlib
import os
import re
import threading
import weakref
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import NamedTuple, Protocol, Self, overload, runtime_checkable

from nonsuch.chain.facts import WaitingForPool
from nonsuch.errors import LocalError, PeerUnavailable, validate_text
from nonsuch.fleets.local_network import LocalNetwork, LocalNode
from nonsuch.fleets.processes import NODES_MAX, Arguments, Ports, at
from nonsuch.fleets.program_fleet import START_SECONDS, ProgramFleet, ProgramSetup
from nonsuch.live.log_handlers import log_warning
from nonsuch.networks.peer import messages
from nonsuch.networks.peer.block import ID_BYTES
from nonsuch.networks.peer.clients.client_session import NO_BLOCKS
from nonsuch.networks.peer.coins.keys import Wallet, address_of
from nonsuch.networks.peer.fleets.processes import PeerProcesses
from nonsuch.networks.peer.plan import PLAN
from nonsuch.networks.peer.settings import BLOCK_SECONDS_MAX, PeerSettings
from nonsuch.networks.peer.statistics import PeerStatistics
from nonsuch.networks.peer.submitting import RemotePeer, run_call
from nonsuch.networks.peer.submitting.client import HEIGHT_MAX, PeerClient, Wait, public_key_of
from nonsuch.node import FIRST_CONTACT_SECONDS
from nonsuch.protocols.tokens import UPSTREAM_TOKEN_VARIABLE
from nonsuch.scenarios.plans import Interval, Member
from nonsuch.support.basics.plain_numbers import timeout_seconds, whole_number_within
from nonsuch.support.system.timers import TimeLimit
from nonsuch.support.text.invitations import POOL_VARIABLE, read_address, source_of
from nonsuch.web.observations import Observation, event_name
from nonsuch.work.target import Target

type Slice = slice[int | None, int | None, int | None]

ON_DEMAND_TARGET = Target.from_bits(0x207FFFFF)
"""The target of Bitcoin's regtest: a block takes two hashes."""

HEARTBEATS_RATE = 10.0
"""Heartbeats a second that each peer sends if blocks come on demand. A peer that has missed a
transaction learns it from a heartbeat, and `sync` must wait for that."""

SYNC_SECONDS = 60.0
"""Default limit of `sync`, as in Bitcoin Core's functional tests."""


class RivalPayments(LocalError, TimeoutError):
    """`sync` cannot end, however long it waits."""


@runtime_checkable
class PoolClient(Protocol):
    """What `pool=` needs of a `Client` or a `LocalPool`: its address as typed, and its token."""

    _access: tuple[str, str]


class _Mining(NamedTuple):
    """`payees` has the address for the rewards of each peer that mines; None without coins."""

    payees: Mapping[str, str] | None
    block_seconds: int
    is_on_demand: bool
    pool: str
    pool_token: str | None


class _Processes(ProgramFleet, PeerProcesses):
    """The peers of `nonsuch up`, with the caller's choices."""

    def __init__(self, count: int, mining: _Mining, setup: ProgramSetup) -> None:
        super().__init__(count, setup)
        self._mining, self.has_coins = mining, mining.payees is not None
        self.plan = replace(self.plan, block=Interval(mining.block_seconds, 0.0))
        self._update_about(block_seconds=0 if mining.is_on_demand else mining.block_seconds)
        # On a command line, other users could read an invitation.
        self._variables[POOL_VARIABLE] = mining.pool
        if mining.pool_token is not None:
            self._variables[UPSTREAM_TOKEN_VARIABLE] = mining.pool_token

    def _rule_options(self) -> Arguments:
        if not self._mining.is_on_demand:
            return super()._rule_options()
        return *(("--retarget", "none") * self.has_coins), "--target", str(ON_DEMAND_TARGET.value)

    def arguments(self, member: Member, ports: Ports) -> Arguments:
        """See `ProcessFleet`."""
        arguments = super().arguments(member, ports)
        if not self._mining.is_on_demand:
            return arguments
        seconds = min(self._nodes / HEARTBEATS_RATE, PeerSettings().heartbeat_seconds)
        return *arguments, "--no-mine", f"--heartbeat-seconds={seconds}"

    def _mining_options(self, name: str) -> Arguments:
        search = (f"--pool=env:{POOL_VARIABLE}",) if self._mining.pool else self.threads
        if (payees := self._mining.payees) is None:
            return search
        return (f"--pay-to={payees[name]}", *search) if name in payees else ()

    async def _wait_until_working(self, name: str) -> None:
        """A peer advises an option that a program cannot give."""
        try:
            await super()._wait_until_working(name)
        except LocalError as error:
            if not (argument := self._argument_of_chain(str(error))):
                raise
            made = f"the chain in {self.host.folder} was made with {argument}"
            raise LocalError(f"{made}: use that value, or another data folder") from None

    def _argument_of_chain(self, refusal: str) -> str:
        """The argument that fits a journal which a peer has refused; empty for other errors."""
        if re.search("is the journal of a peer( with --coins)?,", refusal):
            return "pay_to=None" if self.has_coins else "an address in pay_to"
        if "use --target" in refusal:
            return f"mine={self._mining.is_on_demand}"
        recorded = re.search(r"its options are --block-seconds (\d+)", refusal)
        if recorded and int(recorded[1]) != self._mining.block_seconds:
            return f"block_seconds={recorded[1]}"
        return ""

    def _on_node_fact(self, name: str, observation: Observation) -> None:
        super()._on_node_fact(name, observation)
        if observation.fact == event_name(WaitingForPool):
            log_warning("%s waits for its pool: %r", name, observation.values["why"])


class LocalPeers(LocalNetwork[_Processes], Sequence["LocalPeer"]):
    """A sequence of `count` connected peers, each in a process of its own.

    Use it with `with`, or call `close`. The processes also end when this program ends or is killed,
    or has no reference to the peers any more.

    With `pay_to`, an address, the peers have coins and mine for it. A list has an address for each
    peer, or None for a peer that only validates. Without `pay_to`, they take plain transactions,
    and mine five in each block.

    A block takes about `block_seconds`, if each peer searches with one thread. With `pool`, a
    `LocalPool`, a `Client`, an address or an invitation, that pool searches for them. For
    `dashboard` and `data` see `LocalPool`, and for `timeout` see `PeerClient`.

    With `mine=False`, a block comes only when the program calls a peer's `mine`. The target is then
    easy and fixed.

    >>> alice, bob = nonsuch.Wallet(), nonsuch.Wallet()
    >>> with nonsuch.LocalPeers(1, pay_to=alice.address, mine=False) as peers:
    ...     first = peers[0].mine(1)
    ...     payment = peers[0].pay(alice, bob.address, 5)
    ...     second = peers[0].mine(1)
    ...     peers[0].balance(bob.address)
    5
    """

    def __init__(
        self,
        count: int = 3,
        *,
        pay_to: str | Wallet | Sequence[str | Wallet | None] | None = None,
        mine: bool = True,
        block_seconds: int = 1,
        pool: str | PoolClient | None = None,
        dashboard: bool | int = False,
        data: str | os.PathLike[str] | None = None,
        timeout: float | None = FIRST_CONTACT_SECONDS,
    ) -> None:
        count = whole_number_within(count, "count", 1, NODES_MAX)
        seconds = whole_number_within(block_seconds, "block_seconds", 1, BLOCK_SECONDS_MAX)
        if mine not in (True, False):
            raise LocalError(f"mine must be True or False, not {mine!r:.80}")
        if not mine and pool is not None:
            raise LocalError("with mine=False, the peers search nothing: leave pool out")
        mining = _Mining(_payees(pay_to, count), seconds, not mine, *_pool_access(pool))
        self._timeout, self._pool = timeout_seconds(timeout), pool  # A pool ends if it is unused.
        with contextlib.ExitStack() as stack:
            make = partial(_Processes, count, mining)
            self._start_fleet(stack, make, dashboard, data, threads=1, cuts_links=True)
            self._wait_for_peers(_missing_link, Wait(START_SECONDS))
            self._close = partial(_close_in_owner, stack.pop_all(), self._owner, threading.Lock())
        atexit.register(self._close)
        # The garbage collector may run in the fleet's own thread, which cannot wait for itself.
        self._on_unused = weakref.finalize(self, threading.Thread(target=self._close).start)
        self._on_unused.atexit = False

    def wait_for_consensus(self, timeout: float | None = None) -> None:
        """Wait until all peers that run and are not cut off have the same tip.

        Raises `TimeoutError` after `timeout` seconds. With `mine=False`, a tie between two chains
        with coins raises `LocalError`: only another block can end it.
        """
        self._wait_for_peers(self._tip_difference, Wait(timeout))

    def sync(self, timeout: float | None = SYNC_SECONDS) -> None:
        """Like `wait_for_consensus`, until these peers also have the same mempool.

        Two rival payments keep the mempools apart until a block has one of them. With
        `mine=False`, they raise a `LocalError`, which is also a `TimeoutError`.
        """
        wait = Wait(timeout)

        def difference(states: list[PeerStatistics]) -> str:
            if (text := self._tip_difference(states)) or len({one.digest for one in states}) < 2:
                return text
            sizes = ", ".join(f"{state.name} has {state.waiting:,}" for state in states)
            text = f"the peers have different mempools; {sizes}"
            if self._fleet._mining.is_on_demand and (rivals := self._waiting_rivals(states, wait)):
                advice = "mine a block at the peer whose payment should win"
                raise RivalPayments(f"{text}; {' and '.join(rivals)} are rival payments: {advice}")
            return text

        self._wait_for_peers(difference, wait)

    def _wait_for_peers(
        self, difference: Callable[[list[PeerStatistics]], str], wait: Wait
    ) -> None:
        wait.repeat(lambda: difference([peer.statistics() for peer in self._connected(wait)]))

    def _connected(self, wait: Wait) -> list[RemotePeer]:
        return [one._remote(wait) for one in self if one.state == "running" and not one.is_cut_off]

    def _waiting_rivals(self, states: list[PeerStatistics], wait: Wait) -> tuple[str, ...]:
        """Two rivals that a peer has seen, if both are still in a mempool."""

        def is_waiting(key: str) -> bool:
            question = messages.AskPayment(bytes.fromhex(key))
            answers = (peer.ask(question, messages.PaymentStatus) for peer in self._connected(wait))
            return any(run_call(answer).state == "waiting" for answer in answers)

        pairs = (state.rivals for state in states if state.rivals)
        return next((pair for pair in pairs if all(map(is_waiting, pair))), ())

    def _tip_difference(self, states: list[PeerStatistics]) -> str:
        if len({state.tip for state in states}) < 2:
            return ""
        if not self._fleet._mining.is_on_demand:
            return f"the peers have different tips; {NO_BLOCKS}"
        height = max(state.height for state in states)
        leaders = [state for state in states if state.height == height]
        if len({state.tip for state in leaders}) > 1 and self._fleet.has_coins:
            tips = ", ".join(f"{state.name} has {state.tip[:8]}" for state in leaders)
            raise LocalError(
                f"different tips have the height {height:,} ({tips}), and in a tie each peer keeps"
                " its own: mine one more block on the chain that should win"
            )
        heights = ", ".join(f"{state.name} is at height {state.height:,}" for state in states)
        return f"the peers have different tips; {heights}"

    def __len__(self) -> int:
        """The number of peers, including dead ones."""
        return len(self._fleet.names())

    @overload
    def __getitem__(self, index: int) -> LocalPeer: ...

    @overload
    def __getitem__(self, index: Slice) -> list[LocalPeer]: ...

    def __getitem__(self, index: int | Slice) -> LocalPeer | list[LocalPeer]:
        """The peer with the index 0 has the name "peer-1"."""
        return [LocalPeer(name, self) for name in self._fleet.names()][index]

    def close(self) -> None:
        """End all processes, and remove their files unless `data` names a folder."""
        self._is_closed = True
        self._on_unused.detach()
        self._close()
        atexit.unregister(self._close)

    def __enter__(self) -> Self:
        """The peers themselves."""
        return self

    def __exit__(self, *_: object) -> None:
        """Call `close`."""
        self.close()

    def __repr__(self) -> str:
        """Its peers."""
        return f"<{type(self).__name__} {[*self]}>"


class LocalPeer(LocalNode, PeerClient):
    """A peer of `LocalPeers`, and a `PeerClient` of it."""

    _network: LocalPeers

    def __init__(self, name: str, peers: LocalPeers) -> None:
        LocalNode.__init__(self, name, peers)
        PeerClient.__init__(self, at(peers._fleet.host.port(name)), timeout=peers._timeout)

    def _remote(self, limit: TimeLimit | None = None) -> RemotePeer:
        if self.state == "dead":
            advice = "make new LocalPeers" if self._network._is_closed else "call its restart()"
            raise PeerUnavailable(f"{self.name} is not running: {advice}")
        return super()._remote(limit)

    def _advice(self, text: str) -> str:
        if not self._network._fleet._mining.is_on_demand:
            return text
        return text.replace(NO_BLOCKS, "with mine=False, only a call of mine() makes a block")

    def mine(self, count: int = 1) -> list[str]:
        """Add `count` blocks to this peer's chain, and return their ids. It needs `mine=False`.

        The blocks take waiting transactions as usual. Raises `LocalError` if the peer has no
        address in `pay_to`, or if fewer than five plain transactions wait. After
        `PeerUnavailable`, look at its `height`: it may have mined some of the blocks.
        """
        wanted, ids = whole_number_within(count, "count", 0, HEIGHT_MAX), list[str]()
        mining = self._network._fleet._mining
        if not mining.is_on_demand:
            raise LocalError("these peers mine by themselves: make LocalPeers with mine=False")
        if mining.payees is not None and self.name not in mining.payees:
            raise LocalError(f"{self.name} only validates: give it an address in pay_to")
        if self.state == "frozen":  # It would mine when it thaws, long after this call has failed.
            raise LocalError(f"{self.name} is frozen: call its thaw() first")
        while len(ids) < wanted:
            order = messages.Generate(wanted - len(ids), os.urandom(ID_BYTES))
            answer = self._ask(order, messages.Generated)
            ids += (block_id.hex() for block_id in answer.ids)
            if answer.reason:
                mined = f"{len(ids):,} of {wanted:,} blocks"
                raise LocalError(f"{self.name} has mined {mined}: {answer.reason}")
        return ids

    @property
    def is_cut_off(self) -> bool:
        """Whether it is between `cut` and `mend`."""
        return self.name in self._network._fleet._cut

    def cut(self) -> None:
        """Cut it off from other peers, even across restarts. This program and the pool reach it."""
        self._network._run_if_open(self._network._fleet.cut(self.name))

    def mend(self) -> None:
        """Restore its links after `cut`."""
        self._network._run_if_open(self._network._fleet.mend(self.name))


def _missing_link(states: list[PeerStatistics]) -> str:
    late = [state.name for state in states if state.neighbours_reached < state.neighbours]
    return f"{late[0]} has not reached all its neighbours" if late else ""


def _close_in_owner(resources: contextlib.ExitStack, owner: int, lock: threading.Lock) -> None:
    if os.getpid() == owner:  # The child of a fork leaves its parent's peers alone.
        with lock:
            resources.close()


def _payees(
    pay_to: str | Wallet | Sequence[str | Wallet | None] | None, count: int
) -> dict[str, str] | None:
    if pay_to is None:
        return None
    owners = (
        pay_to if isinstance(pay_to, Sequence) and not isinstance(pay_to, str) else [pay_to] * count
    )
    if len(owners) != count:
        raise LocalError(f"pay_to has {len(owners)} entries for {count} peers: give one for each")
    miners = ((number, owner) for number, owner in enumerate(owners, 1) if owner is not None)
    return {PLAN.name(number): address_of(public_key_of(owner)) for number, owner in miners}


def _pool_access(pool: str | PoolClient | None) -> tuple[str, str | None]:
    """Its address or invitation, and its token; None leaves the token to the environment."""
    address, token = pool._access if isinstance(pool, PoolClient) else (pool or "", None)
    if isinstance(variable := source_of(validate_text(address, "the pool's address")), str):
        read_address(address)  # It raises the error for a variable without an invitation.
        address = os.environ[variable]
    return address, token
