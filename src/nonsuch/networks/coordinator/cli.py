"""`nonsuch coordinator` sends block headers; `nonsuch agent` searches and returns them."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Iterator
from functools import partial
from typing import Annotated, cast

import msgspec

from nonsuch.cli import options, serving
from nonsuch.cli.access import parse_address
from nonsuch.cli.daily_cost import ChainSize, report_daily_cost
from nonsuch.cli.inputs import chosen_target
from nonsuch.cli.join_instructions import WITHOUT_TOKEN, JoinMethod, joinable
from nonsuch.cli.logs import Logger, fact_logger
from nonsuch.cli.node_dashboard import Page, at_start
from nonsuch.cli.node_options import (
    ListenOptions,
    SearchOptions,
    TokenDashboardOptions,
    WatchOptions,
)
from nonsuch.cli.options import argument, option
from nonsuch.cli.serving import Job, Service, display_job, new_rng
from nonsuch.cli.terminal import is_shown_live, live_picture
from nonsuch.live.child_processes import Child, Children
from nonsuch.live.driver import Node
from nonsuch.live.tcp import Address, Listener
from nonsuch.networks.coordinator import facts, records
from nonsuch.networks.coordinator.agent import Agent
from nonsuch.networks.coordinator.coordinator import Coordinator
from nonsuch.networks.coordinator.header import STOCK_TARGET
from nonsuch.networks.coordinator.ledger import HeaderLedger
from nonsuch.networks.coordinator.settings import AgentSettings, CoordinatorSettings, RetargetName
from nonsuch.networks.coordinator.statistics import CoordinatorStatistics
from nonsuch.networks.coordinator.web.rows import Round, RoundsStored
from nonsuch.networks.coordinator.wire import HeaderWire
from nonsuch.protocols import service_detection
from nonsuch.support.text.addresses import HostPort, host_of, own_host
from nonsuch.support.text.formatting import format_count, format_duration, format_rate, plural
from nonsuch.support.text.rows import align_columns
from nonsuch.web.node_reports import NodeSeen, NodesSeen
from nonsuch.web.observations import event_name, observed_line

COORDINATOR_PORT = service_detection.COORDINATOR.port
"""The default port of a coordinator, which third-party agents use too."""

AGENTS_OWN_MAX = 100
"""The most agents that `--agents` starts; each is a process."""

AGENTS_SHOWN = 12

BLOCK_LINE_SECONDS = 1.0
"""Shortest time between two logged blocks without --verbose: there may be hundreds in a second."""

_HEADER_RECEIVED = event_name(facts.HeaderReceived)

SETTINGS = options.options_of(CoordinatorSettings())


class AgentEnded(msgspec.Struct, frozen=True):
    """An agent that --agents started has ended by itself."""

    agent: str
    status: int


@joinable(JoinMethod("agents", WITHOUT_TOKEN, "{program} agent {address}", COORDINATOR_PORT))
def coordinator(
    *,
    listening: Annotated[ListenOptions, "agents"],
    port: Annotated[int, options.port("Port for agents")] = COORDINATOR_PORT,
    agents: Annotated[
        int,
        option(
            "N",
            "Number of agents to start here, with one thread each",
            least=0,
            most=AGENTS_OWN_MAX,
        ),
    ] = 0,
    block_seconds: float = SETTINGS.block_seconds,
    target: Annotated[str | None, options.text_option(CoordinatorSettings, "target")] = None,
    retarget: str = SETTINGS.retarget,
    spacing_seconds: int = SETTINGS.spacing_seconds,
    period_blocks: int = SETTINGS.period_blocks,
    half_life_seconds: int = SETTINGS.half_life_seconds,
    connections: int = SETTINGS.agents_max,
    journal: Annotated[
        str | None, options.journal("the chain", "one for each port and rules")
    ] = None,
    rounds: bool = SETTINGS.rounds,
    watching: Annotated[TokenDashboardOptions, "every block"],
) -> int:
    """Each solved header becomes the next block of a blockchain; the first valid answer wins.

    Third-party agents only solve the default target, and need --retarget none. With another rule,
    --target is the easiest target. The chain is on disk before an agent hears of a block, so it
    survives a crash. Ctrl-C stops the coordinator.

    Example: nonsuch coordinator --agents 2 --rounds
    """
    json = watching.json
    log = _BlockLog(json=json, verbose=watching.verbose or json, rounds=rounds)
    settings = CoordinatorSettings(
        target=chosen_target(target) or STOCK_TARGET,
        block_seconds=block_seconds,
        rounds=rounds,
        retarget=cast(RetargetName, retarget),  # The settings refuse other names.
        spacing_seconds=spacing_seconds,
        period_blocks=period_blocks,
        half_life_seconds=half_life_seconds,
        agents_max=serving.connections_possible(connections, log),
    )
    core = Coordinator(settings, new_rng(), serving.origin_seconds())
    rules = serving.ChainRules(settings.rules, HeaderLedger(settings).restore)
    opened = serving.open_chain_journal(
        journal, records, "coordinator", "coordinator", port, rules=rules, log=log
    )
    page = Page(
        "coordinator",
        settings.name,
        "coordinator",
        f"Coordinator on {socket.gethostname()}",
        stored=at_start(_stored_rounds(core)),
        look=lambda now: [_dashboard_agents(core.statistics(now))],
    )
    jobs: list[Job] = [serving.send_time]
    if settings.retarget == "none":  # The other rules slow the chain by themselves.
        slower = "raise --block-seconds" if rounds else "add --rounds, or lower --target"
        jobs.append(
            report_daily_cost(lambda: _chain_size(core), opened, log, f"to slow it, {slower}")
        )
    if agents:
        # People see a header in the line of its block. Each agent's copy would bury that line.
        jobs.append(partial(_run_agents, agents, log, logs_headers=watching.verbose and json))
    if is_shown_live():
        jobs.append(
            display_job(lambda now: _status_table(core.statistics(now), log.block), live_picture)
        )
    return Service(
        core,
        log,
        *jobs,
        watching=watching,
        statistics=core.statistics,
        page=page,
        listeners=[Listener(listening.host, port, HeaderWire)],
        journal=opened,
    ).run()


def _chain_size(core: Coordinator) -> ChainSize:
    return ChainSize(core.counts["accepted"], core.ledger.height + 1)


def agent(
    address: Annotated[
        str, argument("COORDINATOR", "Address of the coordinator: HOST:PORT or HOST")
    ] = f"127.0.0.1:{COORDINATOR_PORT}",
    *,
    searching: SearchOptions,
    watching: Annotated[WatchOptions, "every header and answer"],
) -> int:
    """The agent searches the newest header of the coordinator, until Ctrl-C.

    If it cannot reach the coordinator, it tries again until it can.

    Example: nonsuch agent 192.0.2.7
    """
    host_port = parse_address(address, "COORDINATOR", COORDINATOR_PORT)
    core = Agent(AgentSettings(), new_rng())
    return Service(
        core,
        watching.logger(),
        watching=watching,
        statistics=lambda _now: core.statistics(),
        line=lambda _now: _agent_status_line(core, host_port),
        dial=Address(*host_port, HeaderWire),
        searching=searching,
    ).run()


def _agent_status_line(core: Agent, address: HostPort) -> str:
    now = core.statistics()
    if not now.coordinator:
        return f"waiting for the coordinator at {address}"
    return (
        f"{plural(now.headers, 'header')} · {format_count(now.answers)} solved ·"
        f" {format_rate(now.rate)}"
    )


class _BlockLog:
    """Logs facts, and keeps the last block for the table.

    Without a table, or with `rounds`, it logs some blocks.
    """

    def __init__(self, *, json: bool, verbose: bool, rounds: bool = False) -> None:
        rare = () if is_shown_live() and not rounds else (facts.BlockAccepted,)
        self._log = fact_logger(json=json, verbose=verbose, rare=rare)
        self._verbose = verbose
        self._quiet_seconds = 0.0
        self.block: facts.BlockAccepted | None = None

    def __call__(self, fact: object) -> None:
        if isinstance(fact, facts.BlockAccepted):
            self.block = fact
            self._quiet_seconds -= fact.seconds
            if self._quiet_seconds > 0 and not self._verbose:
                return
            self._quiet_seconds = BLOCK_LINE_SECONDS
        self._log(fact)


async def _run_agents(count: int, log: Logger, node: Node, *, logs_headers: bool) -> None:
    def log_header(name: str, line: str) -> None:
        if logs_headers and (seen := observed_line(line, name, 0.0)).fact == _HEADER_RECEIVED:
            log(facts.HeaderReceived(str(seen.values["header"]), name))

    children = Children(log_header, lambda name, code: log(AgentEnded(name, code)))
    host, port = node.addresses[0]
    address = HostPort(own_host(host), port)
    try:
        for number in range(1, count + 1):
            arguments = ("agent", str(address), "--threads", "1", "--json")
            await children.start(Child(f"agent-{number}", arguments))
        await asyncio.Event().wait()
    finally:
        await children.close()


def _stored_rounds(core: Coordinator) -> Iterator[RoundsStored]:
    """The latest blocks, for the dashboard. The timestamp of each says when its round began."""
    blocks, rounds = core.ledger.latest, []
    for height, block in enumerate(blocks, core.ledger.height + 1 - len(blocks)):
        row = Round(height, "", block.timestamp, nonce=block.header.nonce, hash=block.id.hex())
        row.show_header(block.header)
        rounds.append(row)
    yield RoundsStored(tuple(rounds), len(core.sessions))


def _dashboard_agents(now: CoordinatorStatistics) -> NodesSeen:
    """The agents, for the dashboard. Their rates are estimates, so two digits are enough.

    Their protocol has no names, and each connection has another port: they are known by hosts.
    """
    agents = (
        NodeSeen(host_of(row.agent), "agent", row.agent, rate=float(f"{row.rate_estimate:.2g}"))
        for row in now.agents_described
    )
    return NodesSeen.by(agents)


def _status_table(now: CoordinatorStatistics, last: facts.BlockAccepted | None) -> str:
    rate = sum(row.rate_estimate for row in now.agents_described)
    title = [f"height {format_count(now.height)}" if now.height >= 0 else "no block yet"]
    title += [plural(now.agents, "agent"), f"{format_rate(rate)} (estimate)"]
    title.append(plural(now.stale, "stale answer"))
    rows = [["agent", "accepted", "stale", "errors", "estimated rate", "connected"]]
    for row in now.agents_described[:AGENTS_SHOWN]:
        counts = (format_count(count) for count in (row.accepted, row.stale, row.errors))
        rate_text = format_rate(row.rate_estimate)
        rows.append([row.agent, *counts, rate_text, format_duration(row.seconds)])
    lines = [" · ".join(title), align_columns(rows, left=["agent"])]
    if now.agents > AGENTS_SHOWN:
        lines.append(f"and {now.agents - AGENTS_SHOWN} more")
    if last is not None:
        lines.append(f"last block {last.block[:16]}… by {last.agent}, after {last.seconds:.3f} s")
    return "\n".join(lines)
