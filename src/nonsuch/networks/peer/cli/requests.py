"""Requests to a peer as people type them, and its answers as text.

tx|abcd1234|hello   or   tx abcd1234 hello   add a transaction
pb                  or   pb 64               print blocks, from a height on
hb                                           show the state of the peer, and its neighbours
gp                                           show the last proof, and what to mine
up|NONCE            or   up NONCE            offer a proof for the last `gp`; or up TEMPLATE NONCE
cc                                           stop the peer
"""

from __future__ import annotations

import datetime
import re
from collections.abc import Iterable
from itertools import zip_longest

from nonsuch import LocalError
from nonsuch.cli.terminal import errors, printable
from nonsuch.errors import RemoteProtocolError, check_text
from nonsuch.live import tcp
from nonsuch.networks.peer import facts, messages
from nonsuch.networks.peer.block import (
    BLOCK_TRANSACTIONS,
    MICROSECONDS,
    AnyTransaction,
    BlockForm,
    Header,
)
from nonsuch.networks.peer.clients.client import Answer
from nonsuch.networks.peer.coins.payment import payment_text
from nonsuch.networks.peer.dialects import messages as dialect
from nonsuch.networks.peer.messages import TEXT_MAX
from nonsuch.networks.peer.statistics import NeighbourStatistics, PeerStatistics, read_status
from nonsuch.support.basics.numerals import whole_numeral
from nonsuch.support.text.addresses import HostPort
from nonsuch.support.text.formatting import format_count, format_duration, plural

WORDS = "tx SENDER CONTENT · pb [HEIGHT] · hb · gp · up [TEMPLATE] NONCE · cc"
DIALECT_WORDS = "tx SENDER CONTENT · pb · hb · gp · up NONCE · cc"

BLOCKS_SHOWN = 20
_CHARACTERS_MAX = 2**12
_EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC)

_WITH_BARS = re.compile(r"\w+\s*\|")


def parse_request(text: str, *, timestamp: int = 0, template: int = 0) -> messages.Request:
    """Read a request. Raises `LocalError` if the text is not one.

    `timestamp` is for a transaction: Unix microseconds, or 0 for the time of the peer. `template`
    is the number of the last template that the peer has sent, or 0.
    """
    word, *rest = _split_request(text)
    match word.lower(), rest:
        case "tx", [sender, content]:
            # More than a transaction may have, so that the peer refuses it, but it can be sent.
            return messages.SubmitTransaction(sender[:TEXT_MAX], content[:TEXT_MAX], timestamp)
        case "pb", []:
            return messages.AskChain(0, BLOCKS_SHOWN)
        case "pb", [start]:
            return messages.AskChain(_parse_number(start), BLOCKS_SHOWN)
        case "hb", []:
            return messages.AskStatus()
        case "gp", []:
            return messages.AskTemplate()
        case "up", [nonce] if template:
            return messages.OfferProof(template, _parse_number(nonce))
        case "up", [nonce]:
            raise LocalError(
                f"up {_parse_number(nonce)} names no template: send gp, which shows the number of"
                " one, and then up TEMPLATE NONCE"
            )
        case "up", [number, nonce]:
            return messages.OfferProof(_parse_number(number), _parse_number(nonce))
        case "cc", []:
            return messages.Stop()
        case _:
            raise _not_a_request_error(text, WORDS)


def parse_dialect_request(text: str) -> dialect.Request:
    """Read a request to a peer of a dialect. Raises `LocalError` if the text is not one."""
    try:
        return dialect.parse_request("|".join(_split_request(text)))
    except RemoteProtocolError:
        raise _not_a_request_error(text, DIALECT_WORDS) from None


def _not_a_request_error(text: str, words: str) -> LocalError:
    return LocalError(f"{text[:80]!r} is not a request; use one of: {words}")


def _split_request(text: str) -> list[str]:
    """Split a line at bars or at spaces, whichever follows its first word.

    The content of a transaction stays whole, so that the peer can say what is wrong with it.
    """
    check_text(text, "a request")
    line = text.strip()[:_CHARACTERS_MAX]
    cuts_max = 2 if line[:2].lower() == "tx" else -1
    if _WITH_BARS.match(line):
        return dialect.without_blanks(line).split("|", cuts_max)
    return line.split(None, cuts_max) or [""]


def _parse_number(text: str) -> int:
    number = whole_numeral(text)
    if number is None or not 0 <= number < 2**64:
        raise LocalError(f"a height or nonce must be a whole number below 2**64, not {text[:40]!r}")
    return number


def print_wait_reason(fact: object, address: HostPort) -> None:
    """Say why a client has no answer yet, if that is what this fact is about."""
    match fact:
        case facts.PeerAwaited(why=tcp.STOPPING):
            return
        case facts.PeerAwaited(seconds=None, why=why):
            text = f"no answer from the peer at {address} yet ({why}); asking again"
        case facts.PeerAwaited(seconds=seconds):
            text = f"no peer at {address} yet; trying for {seconds:g} s"
        case _:
            return
    errors.print(f"nonsuch: {printable(text)}", dim=True)


def format_answer(answer: Answer) -> str:
    """An answer as text, in the words of the original assignment if it has some."""
    return printable(_answer_text(answer), keep="\n")


def _answer_text(answer: Answer) -> str:
    match answer:
        case messages.Verdict(accepted=accepted, reason=reason):
            return _add_reason("Accepted" if accepted else "Rejected", reason)
        case messages.Reward(accepted=accepted, reason=reason):
            return _add_reason("Reward" if accepted else "No reward", reason)
        case messages.Stopped(reason=reason):
            return _add_reason("still running" if reason else "connection closed", reason)
        case messages.Template():
            return _template_text(answer)
        case messages.Chain():
            return _chain_text(answer)
        case messages.Status(statistics=statistics):
            return _status_text(read_status(statistics))
        case _:
            assert isinstance(answer, dialect.Answer), "only wallets get the other answers"
            return _dialect_answer_text(answer)


def _dialect_answer_text(answer: dialect.Answer) -> str:
    match answer:
        case dialect.Verdict(accepted=accepted, reason=reason):
            return _add_reason("Accepted" if accepted else "Rejected", reason)
        case dialect.Reward(granted=granted):
            return "Reward" if granted else "No reward"
        case dialect.Proof(proof=proof):
            return f"the last proof is {proof}"
        case dialect.Chain(blocks=blocks):
            return "\n".join(map(_dialect_block_text, blocks))
        case dialect.Stopped(reason=reason):
            return _add_reason("the peer still runs" if reason else "the peer has stopped", reason)
        case dialect.HeartbeatAnswer(pool=mempool, chain=chain):
            length = plural(len(chain), "block") if chain else "chain not shown"
            return length if mempool is None else f"{length} · {_mempool_text(len(mempool))}"


def _mempool_text(shown: int) -> str:
    """A peer shows other peers at most one block's transactions, and its own user all."""
    more = " or more" if shown == BLOCK_TRANSACTIONS else ""
    return f"{shown}{more} in the mempool"


def _dialect_block_text(block: dialect.Block) -> str:
    first = f"{block.index:6}  {block.current_hash}  {block.timestamp}  proof {block.proof}"
    times = (f"{time}  " for time in block.times)
    lines = (time + text for time, text in zip_longest(times, block.transactions, fillvalue=""))
    return _block_lines(first, block.previous_hash, lines)


def _block_lines(first: str, previous: str, lines: Iterable[str]) -> str:
    details = f"previous hash {previous}", *lines
    return "\n".join([first, *(f"        {line}" for line in details)])


def _add_reason(text: str, reason: str) -> str:
    return f"{text}: {reason}" if reason else text


def _template_text(template: messages.Template) -> str:
    last = f"the last proof is {template.proof}"
    if template.reason:
        return f"{last}; the peer has nothing to mine: {template.reason}"
    if not template.number:
        return f"{last}; there is nothing to mine until the mempool has five transactions"
    return (
        f"{last}; template {template.number}, for height {template.height}:"
        f" SHA-256 of {template.prefix.hex()} and eight bytes of nonce, big-endian,"
        f" for bits {template.bits:08x}"
    )


def _chain_text(chain: messages.Chain) -> str:
    lines = [_block_text(chain.start + index, form) for index, form in enumerate(chain.blocks)]
    stop = chain.start + len(chain.blocks)
    more = f"; pb {stop} for more" if stop <= chain.height else ""
    lines.append(plural(chain.height + 1, "block") + more)
    return "\n".join(lines)


def _block_text(height: int, form: BlockForm) -> str:
    header = Header(form.header)
    when = _time_text(header.timestamp * MICROSECONDS, "seconds")
    first = f"{height:6}  {header.id.hex()}  {when}  nonce {header.nonce}"
    fields = f"target        {header.target_text}", f"Merkle root   {header.root.hex()}"
    lines = *fields, *map(_transaction_text, form.transactions)
    return _block_lines(first, header.parent.hex(), lines)


def _transaction_text(transaction: AnyTransaction) -> str:
    if isinstance(transaction, bytes):
        return payment_text(transaction)
    when = _time_text(transaction.timestamp)
    return f"{when}  {transaction.sender}  {transaction.content}"


def _time_text(microseconds: int, precision: str = "microseconds") -> str:
    """A time as text, in the local zone. A miner can write any number into a block."""
    try:
        when = _EPOCH + datetime.timedelta(microseconds=microseconds)
    except OverflowError:
        return f"{microseconds // MICROSECONDS} s"
    try:
        local = when.astimezone()
    except (OverflowError, ValueError, OSError):  # Within hours of the last possible date.
        local = when
    return local.replace(tzinfo=None).isoformat(" ", precision)


def _status_text(status: PeerStatistics) -> str:
    reached = status.neighbours_reached + status.callers
    neighbours = status.neighbours + status.callers
    summary = (
        f"height {format_count(status.height)} · {status.tip[:16]}… ·"
        f" {status.waiting} in the mempool · {reached} of {neighbours} neighbours ·"
        f" {status.mined} mined here · up {format_duration(status.seconds)}"
    )
    lines = [summary, *map(_neighbour_text, status.neighbours_described)]
    if status.neighbours_described and (more := neighbours - len(status.neighbours_described)):
        lines.append(f"  and {more} more")
    if status.health:
        lines.append(f"warning: {status.health}")
    return "\n".join(lines)


def _neighbour_text(neighbour: NeighbourStatistics) -> str:
    state = "connected" if neighbour.reached else "not connected"
    return f"  {printable(neighbour.name) or 'a peer'} at {neighbour.address}: {state}"
