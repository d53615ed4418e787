"""The picture of a coordinator: a row for each height, and the answers of each agent.

A coordinator knows agents by their addresses, but an agent does not know how its own address looks
from outside. Both are matched at its first block: the agent reports the block that it solved, and
the coordinator reports the address that the block came from. From then on, the agent's row has its
name, and answers from its later connections are added to it. If the coordinator alone reports, an
agent has the name of its host, without the port of its connection.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from nonsuch.errors import LocalError
from nonsuch.networks.coordinator import facts
from nonsuch.networks.coordinator.header import Header
from nonsuch.networks.coordinator.web.rows import Agent, Round, RoundsStored, RoundTotals
from nonsuch.support.basics.bounded_dict import BoundedDict
from nonsuch.support.text.addresses import host_of
from nonsuch.support.text.formatting import plural
from nonsuch.web.observations import Observation, observed_fact
from nonsuch.web.pictures.board import Board, Part
from nonsuch.web.pictures.event_sentences import general
from nonsuch.web.rows import NodeState
from nonsuch.web.tables import Single, Table, whole

ROUNDS_MAX = 200

AGENTS_MAX = 1_000
"""Agents with a row. A coordinator may have ten thousand, more than a screen can show."""

SOLVED_MAX = 1_000
"""Solved blocks that only one side has reported so far."""

SHORT_SECONDS = 0.1
"""Shorter times are shown in milliseconds. With an easy target, all of them are shorter."""

NAMES_MAX = 10_000
"""Addresses with a known agent: one for each connection that has solved a block."""


class CoordinatorPart(Part):
    """The tables of a coordinator."""

    reported = (facts,)

    def __init__(self, board: Board) -> None:
        super().__init__(board)
        self._names = BoundedDict[str, str](NAMES_MAX)
        self._solvers = BoundedDict[str, str](SOLVED_MAX)
        self._senders = BoundedDict[str, tuple[str, int]](SOLVED_MAX)
        self._height = -1
        self.rounds = Table("rounds", Round, ROUNDS_MAX)
        self.agents = Table("agents", Agent, AGENTS_MAX)
        self.totals = Single("round_totals", RoundTotals())

    def summary(self) -> str:
        """See `Part`."""
        total = self.totals.row
        agents = f"{plural(total.agents, 'agent')} connected"
        if not total.solved:
            chain = self.no_block() if self._height < 0 else f"Height {self._height:,}."
            return f"{chain} {agents}."
        return f"{plural(total.solved, 'block')} solved; {agents}, {total.stale:,} stale answers."

    def state_changed(self, name: str, state: NodeState, at: float) -> None:
        """A coordinator that has ended cannot report that its agents have left."""
        row = self._board.nodes.get(name)
        if row is not None and row.role == "coordinator" and state in ("dead", "starting"):
            self.totals.change().agents = 0

    def stored(self, now: float) -> Iterator[Observation]:
        """See `Part`."""
        rounds = tuple(self.rounds.rows.values())
        yield observed_fact(RoundsStored(rounds, self.totals.row.agents), "", now)

    # Facts of the coordinator.

    def _on_rounds_stored(self, now: Observation, fact: RoundsStored) -> None:
        self.totals.change().agents = fact.agents
        for row in fact.rounds[-ROUNDS_MAX:]:
            known = self.rounds.get(str(row.height))
            if known is None or not known.hash:
                self.rounds.put(str(row.height), row)
            if row.hash:
                self._height = max(self._height, row.height)

    def _on_restored(self, now: Observation, fact: facts.Restored) -> None:
        self._set_tip(now, fact.tip, fact.height)
        self._start_round(now, fact.height + 1, fact.tip)
        if fact.blocks:
            blocks = plural(fact.blocks, "block")
            text = f"{now.node} read {blocks} from disk, up to height {fact.height:,}."
            self._board.notify(now.at, now.node, text)

    def _on_agent_joined(self, now: Observation, fact: facts.AgentJoined) -> None:
        self._board.node(now.node, "coordinator")
        self.totals.change().agents = fact.agents
        self._agent_row(fact.agent)
        row = self._round_row(self._height + 1)
        if row is None:
            self._start_round(now, self._height + 1, "")
        else:
            row.sent = max(row.sent, fact.agents)  # An agent may have got this header before.
        self._board.notify_count(now, self._agent_name(fact.agent), " joined", fact.agents)

    def _on_agent_left(self, now: Observation, fact: facts.AgentLeft) -> None:
        self.totals.change().agents = fact.agents
        name = self._agent_name(fact.agent)
        self._board.notify_count(now, name, f" left ({fact.why})", fact.agents)
        if name == fact.agent:
            self.agents.drop(name)

    def _on_agent_dropped(self, now: Observation, fact: facts.AgentDropped) -> None:
        after = f" was disconnected: {fact.reason}."
        name = self._agent_name(fact.agent)
        self._board.notify_of(now, after, "bad", of=name, cause=general(fact.reason))

    def _on_block_accepted(self, now: Observation, fact: facts.BlockAccepted) -> None:
        self._board.node(now.node, "coordinator")
        self._set_tip(now, fact.block, fact.height)
        if self._round_row(fact.height) is None:
            self._start_round(now, fact.height, "")
        total, agent, row = self._count_answer(now, fact.agent, fact.height)
        total.solved += 1
        agent.accepted += 1
        if fact.block in self._solvers:
            self._learn_agent_name(fact.agent, self._solvers.pop(fact.block))
        elif fact.agent not in self._names:
            self._senders[fact.block] = fact.agent, fact.height
        row.at = now.at - max(0.0, fact.seconds)  # The coordinator measures from the header.
        name = self._agent_name(fact.agent)
        row.winner, row.solved = name, now.at
        row.nonce, row.hash = whole(fact.nonce), fact.block
        with suppress(ValueError, LocalError):  # Old recordings have no header.
            row.show_header(Header(bytes.fromhex(fact.header)))
        self._start_round(now, fact.height + 1, fact.block)
        self._count_win(name)
        self._board.travel(now, name, "", "block")
        self._board.travel_to_all(now, self.agents.rows)
        took = f"{fact.seconds:.{1 if fact.seconds >= SHORT_SECONDS else 3}f} s"
        text = f"{name} solved block {fact.height:,}, after {took}."
        self._board.notify_frequent(now, name, text, "blocks were solved")

    def _count_answer(
        self, now: Observation, address: str, height: int
    ) -> tuple[RoundTotals, Agent, Round]:
        """Count an answer in all rows that it belongs to. Those of old rounds are gone."""
        row = self._round_row(height) or Round(height, "", now.at)
        counted = self.totals.change(), self._agent_row(address), row
        for counts in counted:
            counts.answers += 1
        return counted

    def _on_answer_stale(self, now: Observation, fact: facts.AnswerStale) -> None:
        for counts in self._count_answer(now, fact.agent, fact.height):
            counts.stale += 1
        self._board.travel(now, self._agent_name(fact.agent), "", "answer")

    def _on_answer_refused(self, now: Observation, fact: facts.AnswerRefused) -> None:
        total, agent, row = self._count_answer(now, fact.agent, self._height + 1)
        total.refused += 1
        agent.errors += 1
        row.refused += 1
        name = self._agent_name(fact.agent)
        self._board.travel(now, name, "", "answer")
        after = f" sent an invalid answer: {fact.reason} ({fact.rule})."
        self._board.notify_of(now, after, "bad", of=name, cause=fact.rule)
        self._board.notify_caught(now, name, "the coordinator refuses its answers")

    # Facts of agents.

    def _on_coordinator_reached(self, now: Observation, fact: facts.CoordinatorReached) -> None:
        # This adds no sentence, since the coordinator reports that the agent has joined.
        self._board.node(now.node, "agent")
        self._board.set_linked(now.node, now.at, linked=True)

    def _on_coordinator_lost(self, now: Observation, fact: facts.CoordinatorLost) -> None:
        self._board.set_linked(now.node, now.at, linked=False)
        self._board.notify_of(now, f" lost the coordinator: {fact.why}.", "bad")

    def _on_solved(self, now: Observation, fact: facts.Solved) -> None:
        self._board.node(now.node, "agent").mined += 1
        sender = self._senders.pop(fact.block, None)
        if sender is None:
            self._solvers[fact.block] = now.node
        else:
            self._learn_agent_name(sender[0], now.node)
            row = self._round_row(sender[1])
            if row is not None and row.hash == fact.block:
                row.winner = now.node
                self._count_win(now.node)

    # Agents.

    def _agent_name(self, address: str) -> str:
        if name := self._names.get(address):
            return name
        if self._board.about.row.reporter:
            return self._board.caller(host_of(address), address)
        return address

    def _learn_agent_name(self, address: str, name: str) -> None:
        """Note which agent has this address, and merge the two rows."""
        if self._names.get(address) == name:
            return
        self._names[address] = name
        old_row = self.agents.get(address)
        row = self._agent_row(address)
        row.address = address
        if old_row is not None and old_row is not row:
            row.answers += old_row.answers
            row.accepted += old_row.accepted
            row.stale += old_row.stale
            row.errors += old_row.errors
            self.agents.drop(address)

    def _agent_row(self, address: str) -> Agent:
        """The row of the agent with this address. It is marked as changed."""
        name = self._agent_name(address)
        row = self.agents.get(name) or Agent(address)
        self.agents.put(name, row)
        return row

    def _count_win(self, name: str) -> None:
        """Update the agents' shares. An agent known only by its address has no row yet."""
        winner = self._board.nodes.get(name)
        if winner is None:
            return
        winner.kept += 1
        self._board.share_out(self._board.of_role("agent"), self.totals.row.solved)

    # Rounds.

    def _set_tip(self, now: Observation, tip: str, height: int) -> None:
        self._height = height
        node = self._board.node(now.node, "coordinator")
        node.tip, node.height = tip, height

    def _round_row(self, height: int) -> Round | None:
        """The row of this height. It is marked as changed."""
        self.rounds.touch(str(height))
        return self.rounds.get(str(height))

    def _start_round(self, now: Observation, height: int, header: str) -> None:
        """Begin a round: its header goes to all connected agents."""
        row = self.rounds.get(str(height))
        if row is None or row.header != header:
            row = Round(height, header, now.at, sent=self.totals.row.agents)
            self.rounds.put(str(height), row)
