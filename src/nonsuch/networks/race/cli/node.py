"""`nonsuch race node` and `nonsuch race keeper`: one node of a race, and a shared ledger.

A node prints the lines that the exercise sets; with --json it prints facts.
"""

from __future__ import annotations

import hashlib
import socket
import ssl
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Annotated

import msgspec

from nonsuch import LocalError
from nonsuch.chain.facts import PoolSearching, WaitingForPool
from nonsuch.cli import access, options, serving
from nonsuch.cli.join_instructions import WITH_TOKEN, WITHOUT_TOKEN, JoinMethod, joinable
from nonsuch.cli.logs import Logger
from nonsuch.cli.node_dashboard import Page
from nonsuch.cli.node_options import (
    DashboardOptions,
    ListenerSearchOptions,
    ListenOptions,
    TokenListenOptions,
)
from nonsuch.cli.options import argument, flag, option
from nonsuch.cli.serving import Job, Service
from nonsuch.cli.terminal import output, printable
from nonsuch.live.tcp import Address, Listener
from nonsuch.live.user_identity import own_user_secret
from nonsuch.networks.race import facts, records
from nonsuch.networks.race.cli.ledger_owner import LedgerOwner
from nonsuch.networks.race.ledger import time_text
from nonsuch.networks.race.ledger_link import KEEPER
from nonsuch.networks.race.ledger_server import Keeper
from nonsuch.networks.race.node import RaceNode
from nonsuch.networks.race.settings import KeeperSettings, RaceSettings
from nonsuch.networks.race.wire import KeeperWire, TextWire
from nonsuch.protocols import service_detection
from nonsuch.support.text.addresses import HostPort
from nonsuch.support.text.formatting import plural

KEEPER_PORT = service_detection.KEEPER.port

WRITE_BYTES_MAX = 2**21
"""Bytes that a client or node may leave unread: more than all its answers together."""

DIGEST_DIGITS = 12

SETTINGS = options.options_of(RaceSettings())
LedgerName = Annotated[str, option("FILE", "Ledger that all nodes share: FILE or sqlite:FILE")]
JournalName = Annotated[
    str | None, options.journal("unfinished races", "one for each node and ledger")
]
Finish = Annotated[bool, flag("Full searches of losing nodes, to compare times", "--finish")]
Clients = Annotated[ListenOptions, "clients"]

_KEEPER = JoinMethod(
    "nodes",
    WITH_TOKEN,
    "{program} race node NAME 5000 --keeper {address}",
    service_detection.KEEPER.port,
    ("difficulty",),
    is_secret=True,
)
CLIENTS = JoinMethod(
    "clients",
    WITHOUT_TOKEN,
    '{program} race send "Your transaction data" {addresses}',
    also=("keep", _KEEPER),
)
"""How others send a transaction, and use the ledger that a node keeps for them."""


@joinable(CLIENTS)
def node(
    name: Annotated[str, argument("NAME", "Name of this node in the ledger")],
    port: Annotated[int, options.port_argument("Port for clients")],
    ledger: LedgerName = "ledger.json",
    keeper: Annotated[str | None, option("HOST:PORT", "Ledger server on another machine")] = None,
    keep: Annotated[
        str | None, option("[HOST:]PORT", "Address where this node also acts as ledger server")
    ] = None,
    keep_insecure: Annotated[
        bool, flag("Access to --keep from other machines without a token", "--keep-insecure")
    ] = False,
    difficulty: int = SETTINGS.difficulty,
    finish: Finish = False,
    *,
    searching: Annotated[ListenerSearchOptions, "1"],
    listening: Clients,
    journal: JournalName = None,
    calling: options.CallOptions,
    tls_cert: options.TlsCertificate = None,
    tls_key: options.TlsKey = None,
    watching: Annotated[DashboardOptions, "further events, on standard error"],
) -> int:
    """The node accepts transactions at PORT, and searches for a nonce for each.

    Accepted transactions are in the journal: after a crash the node continues with them. Nodes on
    other machines use --keeper to connect to a ledger server, which is a node with --keep, or the
    command `nonsuch race keeper`. Ctrl-C stops the node.

    Example: nonsuch race node Node1 5000
    """
    key, tls, tls_ca = calling.key, calling.tls, calling.tls_ca
    if keeper is not None and keep is not None:
        raise LocalError(
            "a node cannot share a ledger that it gets from a ledger server: use --keeper or --keep"
        )
    if keeper is None and (tls or tls_ca is not None):
        raise LocalError("--tls and --tls-ca need --keeper HOST:PORT")
    if keeper is None and key is not None:
        raise LocalError("--key needs --keeper HOST:PORT; a token for --keep has --token-file")
    if keep is None and (tls_cert is not None or tls_key is not None or keep_insecure):
        raise LocalError("--tls-cert, --tls-key and --keep-insecure need --keep PORT")
    if keeper is not None:
        keeper, in_address = access.without_key(keeper)
        key = key or in_address
    token = access.chosen_token(key, calling.token_file)
    secure = access.client_tls(tls=tls, authority=tls_ca)
    keep_at = None if keep is None else access.parse_address(keep, "--keep", KEEPER_PORT)
    if keep_at is not None:
        access.check_exposure(keep_at.host, token, insecure=keep_insecure, switch="--keep-insecure")
    settings = RaceSettings(
        name=name,
        difficulty=difficulty,
        finishes=finish,
        has_keeper=keeper is not None,
        token=token,
        person="" if keeper is None else own_user_secret(),
    )
    ledger_id = _absolute_ledger_name(ledger)
    dial: dict[str, Address] = {}
    if keeper is not None:
        address = access.parse_address(keeper, "--keeper", KEEPER_PORT)
        ledger_id = str(address)
        dial[KEEPER] = Address(
            *address, lambda: KeeperWire(dialled=True), secure, needed=True, has_token=bool(token)
        )
    identity = f"{name}\n{ledger_id}".encode("utf-8", "surrogateescape")
    digest = hashlib.sha256(identity).hexdigest()[:DIGEST_DIGITS]
    node_journal = serving.open_journal(journal, records, "race node", "race", name, digest)
    log = watching.logger(json_has_all=False) if watching.json else _line_logger(name, watching)
    core = RaceNode(settings, serving.new_rng(), serving.origin_seconds())
    emit = _delay_start_fact(log, lambda: keeper is not None or bool(core.races.history.joined))
    jobs: list[Job] = [serving.send_time]
    local, page = None, Page("race", name, "race", f"Race node {name}", token)
    if keeper is None:
        owner = LedgerOwner(ledger, lambda fact: service.observe(fact))
        jobs.append(owner.serve)
        local, page = owner.enqueue, page._replace(stored=owner.stored)
    if keep_at is not None:
        keeper_settings = KeeperSettings(name=name, difficulty=difficulty, token=token)
        listener = _keeper_listener(keep_at, access.server_tls(tls_cert, tls_key))
        jobs.append(_keeper_service(Keeper(keeper_settings), ledger, listener, log).run_beside)
    searching.prefer_one_thread()
    service: Service = Service(
        core,
        emit,
        *jobs,
        watching=watching,
        statistics=core.statistics,
        page=page,
        started=lambda running: emit(NodeStarted(name, running.addresses[0][1])),
        listeners=[Listener(listening.host, port, TextWire)],
        dial=dial,
        journal=node_journal,
        searching=searching,
        local=local,
    )
    return service.run(refused=f"the ledger server at {keeper} refused this node")


@joinable(_KEEPER)
def keeper(
    ledger: LedgerName = "ledger.json",
    *,
    listening: Annotated[TokenListenOptions, "from other machines"],
    port: Annotated[int, options.port("Port for nodes")] = KEEPER_PORT,
    difficulty: int = SETTINGS.difficulty,
    watching: Annotated[DashboardOptions, "every entry of the ledger"],
) -> int:
    """Nodes on other machines reach the ledger with --keeper HOST:PORT.

    --dashboard shows all nodes and winners in a browser.

    Example: nonsuch race keeper --host 0.0.0.0 --token-file token.txt
    """
    settings = KeeperSettings(difficulty=difficulty, token=listening.token())
    tls = access.server_tls(listening.tls_cert, listening.tls_key)
    listener = _keeper_listener(HostPort(listening.host, port), tls)
    title = f"Ledger server on {socket.gethostname()}"
    page = Page("race", settings.name, "keeper", title, settings.token)
    log = watching.logger(json_has_all=False)
    return _keeper_service(Keeper(settings), ledger, listener, log, watching, page).run()


def _absolute_ledger_name(ledger: str) -> str:
    file = ledger.removeprefix("sqlite:")
    return ledger.removesuffix(file) + str(Path(file).resolve())


def _keeper_listener(bind: HostPort, tls: ssl.SSLContext | None) -> Listener:
    return Listener(*bind, lambda: KeeperWire(dialled=False), tls, write_bytes_max=WRITE_BYTES_MAX)


def _keeper_service(
    core: Keeper,
    ledger: str,
    listener: Listener,
    log: Logger,
    watching: DashboardOptions | None = None,
    page: Page | None = None,
) -> Service:
    owner = LedgerOwner(ledger, lambda fact: service.observe(fact), notifies_core=True)
    service: Service = Service(
        core,
        log,
        serving.send_time,
        owner.serve,
        watching=watching,
        statistics=lambda _now: core.statistics(),
        page=page and page._replace(stored=owner.stored),
        listeners=[listener],
        local=owner.enqueue,
    )
    return service


class NodeStarted(msgspec.Struct, frozen=True):
    """The node takes transactions on this port."""

    name: str
    port: int


def _delay_start_fact(log: Logger, has_read: Callable[[], bool]) -> Logger:
    """A logger that holds `NodeStarted` back until the node has read its ledger file.

    If a client sent a transaction to several nodes before that, one of them could win the race
    before another has read the ledger. The other node would then begin a second race.
    """
    held: list[NodeStarted] = []

    def emit(fact: object) -> None:
        if isinstance(fact, NodeStarted):
            held.append(fact)
        else:
            log(fact)
        if held and has_read():
            log(held.pop())

    return emit


_LINES: Mapping[type, str] = {
    NodeStarted: "{node} started on port {port}",
    facts.TransactionReceived: "{node} received transaction: {text}",
    facts.RaceWon: "{node} wins the POW competition!",
    facts.RaceLost: "{node} finished POW, but another node already won.",
    # The exercise does not have these.
    facts.TransactionRefused: "{node} refused a transaction: {reason}",
    facts.TransactionUnchecked: "{node} accepted {text!r} unchecked: {why}",
    facts.LedgerReplaced: "{node} found a replaced ledger, and uses the new one",
    facts.KeeperReached: "{node} reached the ledger server at {address}; {rule}",
    facts.NodeJoined: "{node} keeps the ledger for {name}; {rule}",
    facts.Renamed: "{node} is called {name} in the ledger, because another node has its name",
    facts.KeeperLost: "{node} cannot use the ledger server: {why}",
    facts.KeeperRefused: "{node} cannot use the ledger server: {reason}",
    facts.LedgerUnusable: "{node} waits for the ledger: {reason}",
    facts.LedgerUsable: "{node} can use the ledger again",
    facts.TransactionsStopped: "{node} refuses new transactions: {why}",
    facts.TransactionsResumed: "{node} accepts transactions again",
    WaitingForPool: "{node} waits for its pool: {why}",
    PoolSearching: "{node} mines with its pool at {address}",
}
"""What a node prints about a fact, in the words of the exercise. `{text}` is its field `text`."""


def _line_logger(node: str, watching: DashboardOptions) -> Logger:
    log_other = watching.logger()

    def print_fact(fact: object) -> None:
        if text := _format_fact(node, fact):
            output.print(printable(text))
        elif watching.verbose:
            log_other(fact)

    return print_fact


def _format_fact(node: str, fact: object) -> str:
    match fact:
        case facts.ClientConnected(address=address):
            host, _, port_text = address.rpartition(":")
            return f"{node} got connection from ({host!r}, {port_text})"
        case facts.PowStarted(at=at):
            return f"{node} started POW at {time_text(at, None)}"
        case facts.PowCompleted(at=at):
            return f"{node} completed POW at {time_text(at, None)}"
        case facts.RaceStopped(at=at, winner=winner):
            return f"{node} stopped POW at {time_text(at, None)}, because {winner} already won."
        case facts.TransactionLate(text=text):
            return f"{node} got {text!r} too late: {fact.explanation}"
        case facts.LedgerUpdated(entry=entry):
            return f"Ledger updated with: {entry.as_dict()}"
        case facts.Restored(waiting=waiting) if waiting:
            return f"{node} continues with {plural(waiting, 'transaction')} from its journal"
        case msgspec.Struct() if type(fact) in _LINES:
            values = {**msgspec.structs.asdict(fact), "node": node, "rule": facts.ARRIVAL_DECIDES}
            return _LINES[type(fact)].format(**values)
        case _:
            return ""
