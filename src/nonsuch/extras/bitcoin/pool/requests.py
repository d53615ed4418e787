"""The pool's answers to the requests of Stratum v1, except to shares.

A connection has one channel. It gets jobs once it is both subscribed and authorized, in any order.
"""

from __future__ import annotations

from nonsuch.core import Server
from nonsuch.extras.bitcoin import messages
from nonsuch.extras.bitcoin.block import VERSION_MASK
from nonsuch.extras.bitcoin.messages import Accepted, Code, Refused
from nonsuch.extras.bitcoin.pool.channel import MINER, Channel, MinerSession
from nonsuch.extras.bitcoin.pool.jobs import EXTRANONCE2_BYTES
from nonsuch.extras.bitcoin.pool.miners import Miners
from nonsuch.extras.bitcoin.pool.payout import InvalidAccount

ONLY_CHANNEL = 0
"""The number of a connection's channel."""


def only_channel(session: MinerSession) -> Channel:
    """The channel of a connection. It is made for the first message."""
    channel = session.channels.get(ONLY_CHANNEL)
    if channel is None:
        channel = Channel(session.number, session.address, session.since)
        session.channels[ONLY_CHANNEL] = channel
    return channel


class Requests:
    """Answers for the pool `core`. They do not wait for the disk."""

    def __init__(self, core: Server[MinerSession], miners: Miners) -> None:
        self._core = core
        self._miners = miners

    def answer(self, session: MinerSession, message: object) -> None:
        """Answer a request, and send the first job if it was the last one needed."""
        channel = only_channel(session)
        match message:
            case messages.Subscribe():
                self._on_subscribe(channel, message)
            case messages.Authorize():
                self._on_authorize(channel, message)
            case messages.Configure():
                self._on_configure(channel, message)
            case messages.SuggestDifficulty():
                self._on_suggest_difficulty(channel, message)
            case messages.SubscribeExtranonce(id=request):
                self._send(channel, Accepted(request))
            case messages.Invalid(id=request, method=method, reason=reason):
                self._send(channel, Refused(request, Code.OTHER, f"{method}: {reason}"))
            case _:
                pass
        if channel.payee is not None and channel.extranonce1 and channel.vardiff is None:
            self._core.greeted(session, MINER)
            self._miners.join(channel)

    def _send(self, channel: Channel, message: object) -> None:
        self._core.send(channel.peer, message, at_once=True)

    def _on_subscribe(self, channel: Channel, message: messages.Subscribe) -> None:
        if not channel.extranonce1:
            channel.program = message.agent
            self._miners.subscribe(channel, message.session)
        first = channel.extranonce1
        self._send(channel, messages.Subscribed(message.id, first.hex(), first, EXTRANONCE2_BYTES))

    def _on_authorize(self, channel: Channel, message: messages.Authorize) -> None:
        try:
            self._miners.authorize(channel, message)
        except InvalidAccount as error:
            self._send(channel, Refused(message.id, Code.UNAUTHORIZED, str(error)))
        else:
            self._send(channel, Accepted(message.id))

    def _on_suggest_difficulty(self, channel: Channel, message: messages.SuggestDifficulty) -> None:
        self._send(channel, Accepted(message.id))
        # NerdMiner repeats its suggestion to show that it is there.
        is_new, channel.suggested = message.difficulty != channel.suggested, message.difficulty
        if is_new and channel.wanted is None:
            self._miners.set_difficulty(channel, message.difficulty)

    def _on_configure(self, channel: Channel, message: messages.Configure) -> None:
        """Agree to extensions of BIP 310. A new mask needs a new job."""
        agreed = dict.fromkeys(message.extensions, False)
        mask = None
        if "version-rolling" in agreed:
            agreed["version-rolling"] = True
            mask = channel.version_mask = VERSION_MASK & message.version_mask
        if "minimum-difficulty" in agreed and message.difficulty_min is not None:
            agreed["minimum-difficulty"] = True
            channel.difficulty_min = message.difficulty_min
        if "subscribe-extranonce" in agreed:
            agreed["subscribe-extranonce"] = True
        self._send(channel, messages.Configured(message.id, agreed, mask))
        if (vardiff := channel.vardiff) is not None:
            vardiff.floor = max(vardiff.floor, channel.difficulty_min)
            vardiff.difficulty = min(self._miners.highest, max(vardiff.floor, vardiff.difficulty))
            self._miners.send_job(channel)
