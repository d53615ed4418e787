"""Visitors after the faults: users who make mistakes, misconfigured peers, and other programs.

The tables have each visitor by the words that it must be told. Our client sends a request, and
another program sends a tuple of messages. In the end, a user on the peer's machine stops it.

A program calls only once, so visitors come only if the network cuts no connections.
"""

from __future__ import annotations

from typing import cast

from nonsuch import node
from nonsuch.networks.peer import messages
from nonsuch.networks.peer.clients import client
from nonsuch.networks.peer.dialects import messages as dialect
from nonsuch.networks.peer.scenarios.judge import require
from nonsuch.networks.peer.server import shared_state
from nonsuch.scenarios.cores import PeriodicClient, RawBytesWire
from nonsuch.sim.connection import Wires
from nonsuch.sim.world import World

TWIN = "twin"
"""The ID that all misconfigured peers have."""

STOP_SECONDS, VISIT_SECONDS = 20.0, 30.0
"""Peers compare their IDs within 15 s, and a client gives up a silent program after 25 s."""

_KEY, _ONE, _CLIENT = bytes(range(32)), (1).to_bytes(8), messages.Hello("client")
_TOO_MANY = int(shared_state.QUESTIONS_BURST + 1)
_HASTY = _CLIENT, *[messages.AskChain(0, 1)] * _TOO_MANY
_QUESTIONS = [messages.Addresses(("nowhere",)), messages.AskHeaders(())] * _TOO_MANY
_BLOCKS = [messages.AskBlocks((_KEY,) * messages.BLOCKS_MAX)] * 4 * _TOO_MANY
HASTY_PEER = *_BLOCKS, *_QUESTIONS, messages.AskTransactions(b""), messages.Headers(()), _CLIENT

_OF_BOTH_RULES: dict[str, object] = {
    "speaks nonsuch-peer version": (messages.Hello("client", version=messages.VERSION + 1),),
    "before a hello": (messages.AskStatus(),),
    "from a client": (_CLIENT, messages.AskBlocks(())),
    "Stopped(reason='too many": (*_HASTY, messages.OfferProof(0, 0), messages.Stop()),
    "unknown or expired template": messages.OfferProof(2**40, 0),
    "on the same machine": messages.Stop(),
}
_OF_COMMITTED_RULE = _OF_BOTH_RULES | {
    "at most 70 characters": messages.SubmitTransaction("abcd1234", "long" * 20, 1),
    "between the years": messages.SubmitTransaction("abcd1234", "late", 2**63),
    "has no coins": messages.AskAccount(_KEY),
    "accepted=False": (_CLIENT, messages.AskAccount(_KEY), messages.SubmitPayment(_KEY)),
}
_OF_COIN_RULE = _OF_BOTH_RULES | {
    "takes only": messages.SubmitTransaction("abcd1234", "no payment", 1),
    "accepted=False": messages.SubmitPayment(_KEY),
    "the amount is 0": messages.SubmitPayment(_KEY * 2 + bytes(96)),
    "small order": messages.SubmitPayment(_KEY + bytes(32) + _ONE * 12),
    "control characters": messages.SubmitPayment(_KEY * 2 + _ONE * 13),
    "state='unknown'": messages.AskPayment(_KEY),
}
VISITORS = {messages.RULE: _OF_COMMITTED_RULE, messages.COIN_RULE: _OF_COIN_RULE}
DIALECT_VISITORS: dict[str, object] = {
    "chain=(Block(": dialect.Heartbeat(),
    "four letters": dialect.Unacceptable("tx|me|hello"),
    "its own machine": dialect.CloseConnection(),
}

_LISTS = rb"[?] [,] [1'a'] [{1:2}] [[[[[[[[[1]]]]]]]]] ['\q'] ['\n\xe9\ud83d\ude00'] ['cut".split()
_TEXTS = *_LISTS, b"[%d]" % 2**70, b"['\xff']", b"tx|abc", b" tx|abcd1234|\xc3", b"Rej"
_OPCODES = b"NN. . e. NNa. NNNs. }NNs. h\7. ((((((((( \x8c\7cut X\0\0\0\7 \x80\4 ?".split()
_VALUES = b"J\xff\xff\xff\xff.", b"\x8a\x09" + b"\x7f" * 9, b"\x8c\2OK.", b"\x8c\4[][]."
GARBAGE = {"text": _TEXTS, "pickle": [b"\x80\4" + code for code in (*_OPCODES, *_VALUES)]}
"""By dialect, what is neither a request nor an answer."""


class _Program(PeriodicClient):
    """It sends its `script` at the start of each connection, and reports all that it gets."""

    def __init__(self, *script: object) -> None:
        super().__init__(VISIT_SECONDS, VISIT_SECONDS)
        self._script = script

    def on_connected(self, event: node.Connected) -> None:
        self.do(*(node.Send(event.peer, message) for message in self._script))

    def on_received(self, event: node.Received) -> None:
        self.emit(event.message)


class Visits:
    """The visitors of the peer `host`."""

    def __init__(self, world: World, host: str, wires: Wires) -> None:
        self._world, self._host, self._wires, self._due = world, host, wires, dict[str, str]()

    def add(self, words: str, visitor: object, name: str = "", calls: str = "") -> None:
        """Add a core, a request or a tuple. It calls the host, or else the program `calls`."""
        if isinstance(visitor, client.Request):
            visitor = client.PeerClient(visitor, self._world.new_rng())
        core = _Program(*visitor) if isinstance(visitor, tuple) else cast("node.Core", visitor)
        self._due[name := name or f"visitor-{len(self._due)}"] = words
        wires = self._wires[0], RawBytesWire if calls else self._wires[1]
        dials = {"": calls or self._host, "host": self._host, TWIN: TWIN}
        self._world.add(name, lambda: core, listens=True, dials=dials, wires=wires)

    def add_garbage(self, data: bytes) -> None:
        """Add a program that sends this to the host, and to our clients that call it by mistake."""
        name, wires = f"program-{len(self._due)}", (RawBytesWire, self._wires[1])
        self._world.add(name, lambda: _Program(data), listens=True, dials=self._host, wires=wires)
        for request in dialect.GetChain(), dialect.GetProof(), dialect.Transaction("abcd1234", ""):
            self.add("check that this is a peer", request, calls=name)

    def receive(self, visitors: dict[str, object], stop: client.Request) -> None:
        """Add these too. Each must be told its words. Then all leave, and the host restarts."""
        world, began = self._world, self._world.seconds
        for words, visitor in visitors.items():
            self.add(words, visitor)
        world.at(began + STOP_SECONDS, lambda: self.add("Stopped(reason='')", stop, "127.0.0.9:1"))
        world.run(began + VISIT_SECONDS)
        for name, words in self._due.items():
            facts = [fact for _, to, fact in world.facts if to == name]
            replies = repr((facts, getattr(world.core(name), "answer", None)))
            require(words in replies, f"{name} was not told {words!r}, but {replies[-300:]}")
            world.crash(name)
        require(not world.is_up(self._host), "a peer runs on after its user has stopped it")
        world.restart(self._host)
