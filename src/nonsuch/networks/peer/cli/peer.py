"""`nonsuch peer` keeps a chain of transactions with its neighbours; `nonsuch ask` queries it."""

from __future__ import annotations

import re
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import islice
from pathlib import Path
from types import ModuleType
from typing import Annotated, cast

import msgspec

from nonsuch import LocalError
from nonsuch.cli import EXIT_NO, EXIT_SIGNAL, options, serving
from nonsuch.cli.access import parse_address
from nonsuch.cli.daily_cost import ChainSize, report_daily_cost
from nonsuch.cli.input_lines import read_texts
from nonsuch.cli.inputs import chosen_target
from nonsuch.cli.join_instructions import WITHOUT_TOKEN, JoinMethod, joinable
from nonsuch.cli.logs import Logger, add_nonce_text
from nonsuch.cli.neighbours import read_neighbours
from nonsuch.cli.node_dashboard import ChainView, Page, at_start
from nonsuch.cli.node_options import ListenerSearchOptions, ListenOptions, TokenDashboardOptions
from nonsuch.cli.options import argument, option
from nonsuch.cli.terminal import errors, output, printable, printable_json
from nonsuch.errors import check_text
from nonsuch.live.driver import Node
from nonsuch.live.journal import Journal
from nonsuch.live.run import run
from nonsuch.live.sockets.interfaces import own_addresses
from nonsuch.live.tcp import Address, Listener
from nonsuch.networks.peer import messages, records
from nonsuch.networks.peer.block import BLOCK_TRANSACTIONS, BlockForm, Header
from nonsuch.networks.peer.blockchain.chain_parameters import Retarget
from nonsuch.networks.peer.cli import requests
from nonsuch.networks.peer.cli.wallet import read_key
from nonsuch.networks.peer.clients.client import Answer, PeerClient, Request
from nonsuch.networks.peer.coins.keys import address_of
from nonsuch.networks.peer.coins.payment_output import payment_fields
from nonsuch.networks.peer.dialects import ledger as dialect_records
from nonsuch.networks.peer.dialects import messages as dialects
from nonsuch.networks.peer.dialects.peer import DialectPeer
from nonsuch.networks.peer.dialects.pickle import PICKLE, PickleClientWire, PickleServerWire
from nonsuch.networks.peer.dialects.text import TEXT, TextClientWire, TextServerWire
from nonsuch.networks.peer.peer import Peer
from nonsuch.networks.peer.server.shared_state import new_ledger
from nonsuch.networks.peer.settings import PEER_PORT, PEER_TARGET, PeerSettings
from nonsuch.networks.peer.statistics import read_status
from nonsuch.networks.peer.submitting import new_timestamp, submit_transaction
from nonsuch.networks.peer.wire import PeerWire
from nonsuch.node import FIRST_CONTACT_SECONDS, LOCAL, Received, Wire
from nonsuch.protocols.tokens import random_token
from nonsuch.support.text.addresses import HostPort
from nonsuch.web.fleet import SENDER, Fleet
from nonsuch.web.node_reports import NodeSeen, NodesSeen
from nonsuch.web.rows import About

WRITE_BYTES_MAX = 2 * dialects.ANSWER_BYTES_MAX
"""In a dialect one answer is a whole chain."""

BLOCK_MEMORY_BYTES = 1000
"""Resident memory for a block, besides its own bytes; measured with CPython on 64 bits."""

OURS = "nonsuch"
_WIRES: dict[str, tuple[Callable[[], Wire], Callable[[], Wire]]] = {
    OURS: (lambda: PeerWire(dialled=False), lambda: PeerWire(dialled=True)),
    PICKLE: (PickleServerWire, PickleClientWire),
    TEXT: (TextServerWire, TextClientWire),
}
"""By dialect, the wire of a peer and the wire of its clients."""

Dialect = Annotated[str, option("NAME", "Protocol: nonsuch, or pickle or text for other programs")]

USELESS_WITH_COINS = {"control": "a peer has no private key; pay with `nonsuch wallet pay`"}
USELESS_WITHOUT_COINS = dict.fromkeys(
    ("pay_to", "block_seconds", "retarget", "reward", "watch"), "add --coins"
)

_WALLET_AND_MORE = re.compile(r"(=.+|\bns1\w{20,}|\.wallet)[,;\s]", re.IGNORECASE)
"""The sign of a list in --watch. A comma alone is not enough: a name may have one."""

SETTINGS = options.options_of(PeerSettings())


def _options_for_others(typed: Mapping[str, object]) -> str:
    """Other peers can call a discovered peer only if it listens for them."""
    coins = " --coins" if typed["coins"] else ""
    return f"--discover --host {{any_host}} --insecure{coins}" if typed["dialect"] == OURS else ""


@joinable(
    JoinMethod(
        "peers",
        WITHOUT_TOKEN,
        "{program} peer NAME 6000 {named_address}",
        same=("network", "target", "dialect", "block_seconds", "retarget", "reward"),
        more=_options_for_others,
    )
)
def peer(
    context: options.Context,
    name: Annotated[str, argument("ID", "Name of this peer, such as A")],
    port: Annotated[int, options.port_argument("Port on which it listens")],
    config: Annotated[
        Path | None, argument("CONFIG", "File with its neighbours, or a list: [ID@][HOST:]PORT,…")
    ] = None,
    *,
    listening: Annotated[ListenOptions, "peers and clients"],
    network: str = SETTINGS.network,
    target: Annotated[str | None, options.text_option(PeerSettings, "target")] = None,
    journal: Annotated[
        str | None, options.journal("the chain", "one for each ID, port and rules")
    ] = None,
    mine: bool = SETTINGS.mines,
    discover: bool = SETTINGS.discover,
    dialect: Dialect = OURS,
    heartbeat_seconds: float = SETTINGS.heartbeat_seconds,
    searching: Annotated[ListenerSearchOptions, "one per processor; 1 with --coins"],
    watching: Annotated[TokenDashboardOptions, "every transaction and connection"],
    control: options.Control = False,
    coins: Annotated[
        bool, options.flag("Signed payments and rewards, for all peers", "--coins")
    ] = False,
    pay_to: Annotated[
        str | None, option("ADDRESS", "Address for the rewards, with --coins", usual="no mining")
    ] = None,
    block_seconds: int = SETTINGS.block_seconds,
    watch: Annotated[
        list[str] | None,
        option("NAME=ADDRESS", "Wallet for the dashboard and logs; can be repeated"),
    ] = None,
    retarget: str = SETTINGS.retarget,
    reward: int = SETTINGS.reward,
) -> int:
    """The peer accepts requests from its own prompt and from `nonsuch ask`.

    It shares transactions and blocks with its neighbours, and mines a block when its mempool has
    five transactions. Without CONFIG, it waits for other peers to call it. In a file, each line
    is HOST:PORT, 'ID PORT' or 'ID HOST:PORT'; the first may be their number. An IP address and its
    port may be two columns, and # or // begins a comment. With --discover, it also connects to
    peers that its neighbours know, about eight in all. Ctrl-C or the request cc stops the peer.

    With the dialects pickle and text, it takes blocks only from the peers in CONFIG, and proofs
    follow the rule of the original assignment. They do not depend on the content of a block, so
    anyone can rewrite the chain.

    With --coins, transactions are signed payments (see `nonsuch wallet`). The peer then mines all
    the time, and --target is the easiest target of the difficulty adjustment.

    Example: nonsuch peer B 6001 127.0.0.1:6000
    """
    check_text(name, "ID")
    protocol = _Protocol(dialect)
    for flag, is_set in {"--control": control, "--discover": discover, "--coins": coins}.items():
        if is_set and not protocol.is_ours:
            raise LocalError(f"{flag} needs the dialect {OURS}, not {dialect}")
    options.refuse_useless(context, USELESS_WITH_COINS if coins else USELESS_WITHOUT_COINS)
    if not mine or (coins and pay_to is None):
        why = "add --pay-to" if mine else "--no-mine searches nothing; remove one of the two"
        # A fleet may give --threads to all its peers.
        useless = (name for name in searching.names() if name != "threads")
        options.refuse_useless(context, dict.fromkeys(useless, why))
    elif coins:
        searching.prefer_one_thread()
    miner = "" if pay_to is None else address_of(read_key(pay_to))
    neighbours = [] if config is None else read_neighbours(config, PEER_PORT)
    settings = PeerSettings(
        name=name[: serving.NAME_CHARACTERS_MAX],
        neighbours=tuple(str(node.address) for node in neighbours),
        neighbour_names=tuple(node.name[: serving.NAME_CHARACTERS_MAX] for node in neighbours),
        network=network,
        target=chosen_target(target) or PEER_TARGET,
        mines=mine,
        discover=discover,
        own_hosts=(listening.host, *(own.address for own in own_addresses())),
        heartbeat_seconds=heartbeat_seconds,
        coins=coins,
        block_seconds=block_seconds,
        retarget=cast(Retarget, retarget),  # The settings refuse other names.
        reward=reward,
        pay_to=miner,
        watched=_watched_wallets(watch or [], miner),
    )
    log = watching.logger()
    core = protocol.core(settings)
    opened_journal = protocol.journal(journal, settings, name, port, log)
    prompt = _Prompt(protocol, json=watching.json)
    chain_view = ChainView()
    page = Page(
        "peer",
        settings.name,
        "peer",
        f"Peer {settings.name}",
        control=control,
        look=lambda _now: _dashboard_reports(core, chain_view),
        fleet=_SinglePeerFleet,
    )
    if isinstance(core, Peer):
        page = page._replace(stored=at_start(_stored_blocks(core, chain_view)))
    if control and not watching.token:
        page = page._replace(token=random_token(), link_has_token=True)
    listener = Listener(listening.host, port, protocol.server_wire, write_bytes_max=WRITE_BYTES_MAX)
    jobs: list[serving.Job] = [serving.send_time, prompt.read]
    if isinstance(core, Peer):
        change = "raise --block-seconds" if settings.chain.adjusts else "lower --target"
        advice = f"to slow it, {change} for all peers, or send fewer transactions"
        daily_cost = report_daily_cost(lambda: _chain_size(core), opened_journal, log, advice)
        jobs += _send_address, daily_cost
    return serving.Service(
        core,
        log,
        *jobs,
        watching=watching,
        statistics=core.statistics,
        page=page,
        listeners=[listener],
        dial=_AnyAddress(protocol.client_wire),
        journal=opened_journal,
        searching=searching,
        local=prompt.print_answer,
    ).run()


def _watched_wallets(typed: list[str], miner: str) -> tuple[tuple[str, str], ...]:
    """The names and addresses of --watch, and the address for the rewards."""
    names: dict[str, str] = {}
    for text in typed:
        check_text(text, "--watch")
        name, _, address = text.rpartition("=")
        if _WALLET_AND_MORE.search(name):
            raise LocalError(f"--watch takes one wallet, not {text[:200]!r}: repeat the option")
        name = printable(name[: serving.NAME_CHARACTERS_MAX])
        if name and name in names.values():
            raise LocalError(f"--watch has the name {name!r} twice: choose another one")
        names[address_of(read_key(address))] = name
    if miner:
        names.setdefault(miner, "")
    return tuple((name, address) for address, name in names.items())


def _chain_size(core: Peer) -> ChainSize:
    memory_bytes = BLOCK_MEMORY_BYTES + core.ledger.tip.block.size
    return ChainSize(core.counts["mined"], len(core.ledger.tree), memory_bytes)


async def _send_address(node: Node) -> None:
    """Only now is the address known: the system chooses the port for 0, and resolves a name."""
    node.deliver((Received(LOCAL, HostPort(*node.addresses[0])),))


class _AnyAddress(Mapping[str, Address]):
    """The core dials each peer by its address, and may discover any."""

    def __init__(self, wire: Callable[[], Wire]) -> None:
        self._wire = wire

    def __getitem__(self, name: str) -> Address:
        host, _, port = name.rpartition(":")
        return Address(host.strip("[]"), int(port), self._wire)

    def __iter__(self) -> Iterator[str]:
        return iter(())

    def __len__(self) -> int:
        return 0


class _SinglePeerFleet(Fleet):
    """A peer that takes transactions from its dashboard. It speaks our own protocol."""

    def __init__(self, about: About, address: HostPort) -> None:
        super().__init__(about)
        self._address = address

    async def transact(self, text: str) -> str:
        """See `Fleet`."""
        return await self.transact_at(None, SENDER, text)

    async def transact_at(self, name: str | None, sender: str, text: str) -> str:
        """See `Fleet`."""
        if name not in (None, self._about.reporter):
            raise self.unsupported(f"send a transaction to {name}")
        await submit_transaction(sender, text, *self._address)
        return f"The peer accepted the transaction. A block has {BLOCK_TRANSACTIONS}."


def _stored_blocks(core: Peer, chain: ChainView) -> Iterator[object]:
    yield from chain.stored(core.ledger.tree, core.ledger.rule.content_of)


def _dashboard_reports(core: Peer | DialectPeer, chain: ChainView) -> Iterator[object]:
    if isinstance(core, Peer):
        yield from chain.new(core.ledger.tree, core.ledger.rule.content_of)
    others = (
        NodeSeen(node.name, "peer", node.address, node.reached, node.tip or None, node.height)
        for node in core.neighbours()
    )
    yield NodesSeen.by(others, is_partial=core.settings.discover)


def ask(
    address: Annotated[str, argument("PEER", "Address of the peer: [HOST:]PORT")],
    request: Annotated[
        list[str], argument("REQUEST…", "tx, pb, hb, gp, up or cc, as described above")
    ],
    dialect: Dialect = OURS,
    json: options.Json = False,
) -> int:
    """The command prints the answer of the peer. There are six requests.

    "tx SENDER CONTENT" adds a transaction, "pb HEIGHT" prints blocks from a height on, "hb" shows
    the state of the peer, "gp" shows the last proof and a template to mine, "up TEMPLATE NONCE"
    offers a proof for it, and "cc" stops the peer. In the dialects it is "up NONCE".

    A transaction is sent again until the peer answers, but gets into the chain only once. In the
    dialects it is not sent again. If the peer cannot be reached, the command tries for 30 seconds.
    The exit code is 1 if the peer refuses the request.

    Example: nonsuch ask 6000 tx abcd1234 "a first transaction"
    """
    remote = parse_address(address, "PEER", PEER_PORT)
    protocol = _Protocol(dialect)
    question = protocol.parse(" ".join(request), timestamp=new_timestamp())
    core = PeerClient(question, serving.new_rng(), contact_seconds=FIRST_CONTACT_SECONDS)
    dial = Address(*remote, protocol.client_wire)
    signal = run(
        lambda: Node(core, dial=dial, observe=lambda fact: requests.print_wait_reason(fact, remote))
    )
    if signal:
        return EXIT_SIGNAL + signal
    if core.answer is None:
        raise _no_answer_error(core, remote, dialect)
    output.print(_answer_as_json(core.answer) if json else requests.format_answer(core.answer))
    return 0 if _is_success(core.answer) else EXIT_NO


def _no_answer_error(core: PeerClient, address: HostPort, dialect: str) -> LocalError:
    if core.reached:
        others = " or ".join(f"--dialect {name}" for name in _WIRES if name != dialect)
        advice = "" if core.was_refused else f"; for another dialect, use {others}"
        return LocalError(f"no answer from the peer at {address}: {core.failure}{advice}")
    return LocalError(
        f"no peer answered at {address} for {FIRST_CONTACT_SECONDS:g} s: {core.failure}"
    )


def _is_success(answer: Answer) -> bool:
    match answer:
        case messages.Verdict() | messages.Reward() | dialects.Verdict():
            return answer.accepted
        case dialects.Reward(granted=granted):
            return granted
        case messages.Stopped(reason=reason) | dialects.Stopped(reason=reason):
            return not reason
        case _:
            return True


def _answer_as_json(answer: Answer) -> str:
    """The fields of an answer as JSON; for a status, the fields of the statistics."""
    source = read_status(answer.statistics) if isinstance(answer, messages.Status) else answer
    fields = msgspec.structs.asdict(source)
    plain = _to_json_value({"event": "answer", "answer": type(answer).__name__.lower(), **fields})
    return printable_json(msgspec.json.encode(plain).decode())


def _to_json_value(value: object) -> object:
    """Make values fit for JSON: bytes become hex digits."""
    match value:
        case bytes():
            return value.hex()
        case dict():
            fields = {name: _to_json_value(item) for name, item in value.items()}
            add_nonce_text(fields)
            return fields
        case list() | tuple():
            return [_to_json_value(item) for item in value]
        case BlockForm():
            header = Header(value.header)
            names = ("id", "parent", "root", "timestamp", "bits", "nonce")
            parts = {name: getattr(header, name) for name in names}
            listed = [
                payment_fields(one) if isinstance(one, bytes) else one for one in value.transactions
            ]
            return _to_json_value({**parts, "target": header.target_text, "transactions": listed})
        case msgspec.Struct():
            return {name: _to_json_value(getattr(value, name)) for name in value.__struct_fields__}
        case _:
            return value


class _Protocol:
    """The protocol of a peer: ours or a dialect. Raises `LocalError` if the name is unknown."""

    def __init__(self, dialect: str) -> None:
        if dialect not in _WIRES:
            raise LocalError(f"there is no dialect {dialect!r}: choose from {', '.join(_WIRES)}")
        self._dialect = dialect
        self.is_ours = dialect == OURS
        self.words = requests.WORDS if self.is_ours else requests.DIALECT_WORDS
        self.server_wire, self.client_wire = _WIRES[dialect]

    def core(self, settings: PeerSettings) -> Peer | DialectPeer:
        rng, origin = serving.new_rng(), serving.origin_seconds()
        if self.is_ours:
            return Peer(settings, rng, origin)
        # Third-party programs write and compare local times, also after summer time has begun.
        return DialectPeer(self._dialect, settings, rng, origin, zone=None)

    def journal(
        self, option: str | None, settings: PeerSettings, name: str, port: int, log: Logger
    ) -> Journal | None:
        codec: ModuleType
        if self.is_ours:
            codec, rules = records, _chain_rules(settings)
            owner = "peer with --coins" if settings.coins else "peer"
        else:  # A dialect has no option that changes its rules.
            codec, owner = dialect_records, f"peer of the dialect {self._dialect}"
            rules = serving.ChainRules("", lambda _stored: None)
        return serving.open_chain_journal(
            option, codec, owner, "peer", name, port, rules=rules, log=log
        )

    def parse(self, line: str, *, timestamp: int = 0, template: int = 0) -> Request:
        """Read a request. Raises `LocalError` if the line is not one."""
        if self.is_ours:
            return requests.parse_request(line, timestamp=timestamp, template=template)
        return requests.parse_dialect_request(line)


def _chain_rules(settings: PeerSettings) -> serving.ChainRules:
    def validate(stored: Iterable[object]) -> None:
        """The first block shows the target and the network."""
        blocks = (record for record in stored if isinstance(record, records.BlockKept))
        new_ledger(settings).restore_records([*islice(blocks, 1)])

    chain = settings.chain
    of_coins = {"block-seconds": chain.block_seconds, **chain.changed} if settings.coins else {}
    values = {**of_coins, "target": f"0x{chain.target}", "network": chain.network}
    text = " ".join(f"--{name} {value}" for name, value in values.items())
    return serving.ChainRules(text, validate, in_genesis=True)


class _Prompt:
    """The prompt of a peer: it reads requests from standard input and prints the answers."""

    def __init__(self, protocol: _Protocol, *, json: bool) -> None:
        self._protocol = protocol
        self._json = json
        self._template = 0

    def print_answer(self, message: object) -> None:
        assert isinstance(message, Answer)
        if isinstance(message, messages.Template):
            self._template = message.number
        output.print(_answer_as_json(message) if self._json else requests.format_answer(message))

    async def read(self, node: Node) -> None:
        """Read requests until standard input ends."""
        if sys.stdin is not None and not sys.stdin.closed:
            if sys.stdin.isatty():
                errors.print(f"requests: {self._protocol.words}", dim=True)
            async for line in read_texts(sys.stdin.fileno(), errors.print):
                self._submit_line(line, node)

    def _submit_line(self, line: str, node: Node) -> None:
        try:
            request = self._protocol.parse(line, template=self._template)
        except LocalError as error:
            errors.print(str(error))
        else:
            node.deliver((Received(LOCAL, request),))
