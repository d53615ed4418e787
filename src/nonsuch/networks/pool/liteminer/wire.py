"""LiteMiner's protocol in terms of our own messages, for a pool, a miner and a client.

LiteMiner is a course project of which several Go programs exist. `gob` reads and writes their
bytes; this file translates the messages:

    MinerHello, ClientHello   Hello
    MineRequest               Lease of [Lower, Upper), without evidence
    StatusUpdate              Beat
    ProofOfWork               Result of a miner's lease; to a client, the Answer
    Transaction               Submit of [0, Upper]
    Error, BusyPool           Refused

The wire has no lease numbers, no message for "stop" and no tokens. So a pool gives such a miner one
lease at a time, and matches its results in order. A miner must finish a revoked lease before it
gets the next. It reports one nonce, the lowest, and no evidence. Some of these miners search
`Upper` as well, so the ranges that a pool hands out never end above the job's last nonce.

After an Error or BusyPool from a pool, a client tries again later, as LiteMiner's own clients do.
"""

from __future__ import annotations

import hashlib
from collections import deque

from nonsuch.errors import RemoteProtocolError
from nonsuch.networks.pool import messages
from nonsuch.networks.pool.liteminer import gob
from nonsuch.networks.pool.liteminer.gob import GobMessage, MessageType
from nonsuch.protocols import service_detection
from nonsuch.work.presets import liteminer
from nonsuch.work.puzzle import Puzzle

LITEMINER = "liteminer"

STRANGER_BYTES_MAX = 4096
"""Bytes of one message, until the peer has said that it is a client, or was sent a longer text."""

OUTSTANDING_MAX = 16
"""Requests that may wait for an answer. Our pool sends one at a time; others may send several."""


class _LiteMinerWire:
    """What the three ends have in common: a gob stream in each direction."""

    name = LITEMINER
    service = service_detection.LITEMINER

    def __init__(self, bytes_max: int = gob.MESSAGE_BYTES_MAX) -> None:
        self._encoder = gob.Encoder()
        self._decoder = gob.Decoder(bytes_max)

    def feed(self, data: bytes) -> list[object]:
        """Our messages from these bytes. Raises `RemoteProtocolError` if one is invalid."""
        return [message for raw in self._decoder.feed(data) for message in self._translate_gob(raw)]

    def _translate_gob(self, message: GobMessage) -> list[object]:
        raise NotImplementedError

    def _encode_as(self, kind: MessageType, data: str = "", **numbers: int) -> bytes:
        return self._encoder.encode(GobMessage(int(kind), data, **numbers))


class LiteMinerPoolWire(_LiteMinerWire):
    """The pool's end. `session` is part of the job ids, because LiteMiner has none."""

    def __init__(self, session: str) -> None:
        super().__init__(STRANGER_BYTES_MAX)
        self._session = session
        self._submitted: dict[str, str] = {}
        self._number = 0
        self._texts: dict[str, str] = {}
        self._leases: deque[messages.Lease] = deque()

    def _translate_gob(self, message: GobMessage) -> list[object]:
        match message.type:
            case MessageType.CLIENT_HELLO:
                # Only clients send long texts of their own; a miner only repeats what it was sent.
                self._decoder.bytes_max = gob.MESSAGE_BYTES_MAX
                return [messages.Hello("client")]
            case MessageType.MINER_HELLO:
                return [messages.Hello("miner")]
            case MessageType.STATUS_UPDATE:
                # NumProcessed has a different meaning in each miner.
                return [messages.Beat(tuple(lease.lease for lease in self._leases))]
            case MessageType.PROOF_OF_WORK:
                return [self._to_result(message)]
            case MessageType.TRANSACTION:
                return [self._to_submit(message)]
            case _:
                raise RemoteProtocolError(f"unexpected message for a pool: type {message.type}")

    def _to_result(self, message: GobMessage) -> messages.Result:
        if not self._leases:
            return messages.Result(0, 0, (message.nonce,))  # Late: its lease is over.
        lease = self._leases.popleft()
        stop = lease.start + lease.count
        return messages.Result(lease.lease, stop, (message.nonce,), message.hash)

    def _to_submit(self, message: GobMessage) -> messages.Submit:
        self._number += 1
        job = f"{self._session}-{self._number}"
        form = messages.PuzzleForm.of(liteminer(message.data.encode()))
        self._submitted[job] = message.data
        return messages.Submit(job, form, 0, message.upper)

    def encode(self, message: object) -> bytes:
        """Our message as bytes of this wire; empty if the wire has no such message."""
        match message:
            case messages.Lease():
                return self._encode_lease(message)
            case messages.Retire(job=job):
                self._texts.pop(job, None)
            case messages.Answer(job=job, nonce=nonce) if nonce is not None:
                data = self._submitted.pop(job, None)
                if data is not None:
                    value = _hash_as_int(liteminer(data.encode()), nonce)
                    return self._encode_as(MessageType.PROOF_OF_WORK, data, nonce=nonce, hash=value)
            case messages.Ended(job=job, reason=reason):
                self._submitted.pop(job, None)
                return self._encode_as(MessageType.ERROR, reason)
            case messages.Refused(reason=reason):
                return self._encode_as(MessageType.ERROR, reason)
            case _:
                pass
        return b""

    def _encode_lease(self, lease: messages.Lease) -> bytes:
        if lease.puzzle is not None:
            self._texts[lease.job] = lease.puzzle.prefix[:-1].decode()
        self._leases.append(lease)
        data = self._texts[lease.job]
        echo_bytes = STRANGER_BYTES_MAX + len(data.encode())
        self._decoder.bytes_max = max(self._decoder.bytes_max, echo_bytes)
        upper = lease.start + lease.count
        return self._encode_as(MessageType.MINE_REQUEST, data, lower=lease.start, upper=upper)


class LiteMinerMinerWire(_LiteMinerWire):
    """Our miner's end, in a LiteMiner pool."""

    def __init__(self) -> None:
        super().__init__()
        self._number = 0
        self._leases: dict[int, tuple[str, Puzzle]] = {}

    def _translate_gob(self, message: GobMessage) -> list[object]:
        match message.type:
            case MessageType.MINE_REQUEST:
                return [self._to_lease(message)]
            case MessageType.ERROR:
                return [messages.Refused(message.data)]
            case _:
                raise RemoteProtocolError(f"unexpected message for a miner: type {message.type}")

    def _to_lease(self, message: GobMessage) -> messages.Lease:
        """The lease of a request. Some pools send empty ranges and still expect an answer."""
        if len(self._leases) >= OUTSTANDING_MAX:
            raise RemoteProtocolError(f"more than {OUTSTANDING_MAX} requests at once")
        if message.upper < message.lower:
            raise RemoteProtocolError(f"invalid range [{message.lower}, {message.upper})")
        data = message.data.encode()
        puzzle = liteminer(data)
        self._number += 1
        self._leases[self._number] = (message.data, puzzle)
        return messages.Lease(
            self._number,
            hashlib.sha256(data).hexdigest(),
            message.lower,
            max(1, message.upper - message.lower),
            0,
            puzzle=messages.PuzzleForm.of(puzzle),
        )

    def encode(self, message: object) -> bytes:
        """Our message as bytes of this wire; empty if the wire has no such message."""
        match message:
            case messages.Hello():
                return self._encode_as(MessageType.MINER_HELLO)
            case messages.Beat(leases=leases, hashes=hashes) if leases:
                return self._encode_as(MessageType.STATUS_UPDATE, processed=hashes)
            case messages.Result(lease=lease, nonces=nonces) if lease in self._leases:
                data, puzzle = self._leases.pop(lease)
                nonce = nonces[0]
                value = _hash_as_int(puzzle, nonce)
                return self._encode_as(MessageType.PROOF_OF_WORK, data, nonce=nonce, hash=value)
            case _:
                return b""


class LiteMinerClientWire(_LiteMinerWire):
    """Our client's end, at a LiteMiner pool. It sends one transaction for each connection."""

    def __init__(self) -> None:
        super().__init__()
        self._submit: messages.Submit | None = None

    def _translate_gob(self, message: GobMessage) -> list[object]:
        match message.type:
            case MessageType.PROOF_OF_WORK if self._submit is not None:
                return [self._to_answer(self._submit, message)]
            case MessageType.BUSY_POOL:
                return [messages.Refused("the pool is busy with another client")]
            case MessageType.ERROR:
                return [messages.Refused(message.data)]
            case _:
                raise RemoteProtocolError(f"unexpected message for a client: type {message.type}")

    @staticmethod
    def _to_answer(submit: messages.Submit, message: GobMessage) -> object:
        """The better of the pool's nonce and the job's last nonce, both hashed here.

        Existing pools hand out ranges that end before the last nonce, and some send the hash of
        another nonce. Only a hash lower than both of ours proves the answer wrong.
        """
        puzzle, nonce = submit.puzzle.puzzle(), message.nonce
        if nonce <= submit.last:
            nonce = min(nonce, submit.last, key=lambda tried: (_hash_as_int(puzzle, tried), tried))
            if 0 < message.hash < _hash_as_int(puzzle, nonce):
                reason = f"its hash {message.hash} is lower than that of its nonce {message.nonce}"
                return messages.Ended(submit.job, f"the pool's answer contradicts itself: {reason}")
        return messages.Answer(submit.job, nonce, submit.last + 1, 0.0)

    def encode(self, message: object) -> bytes:
        """Our message as bytes of this wire; empty if the wire has no such message."""
        match message:
            case messages.Hello():
                return self._encode_as(MessageType.CLIENT_HELLO)
            case messages.Submit() if self._submit is None:
                self._submit = message
                data = message.puzzle.prefix[:-1].decode()
                return self._encode_as(MessageType.TRANSACTION, data, upper=message.last)
            case _:
                return b""


def _hash_as_int(puzzle: Puzzle, nonce: int) -> int:
    """The Hash field: the first eight bytes of the digest as a number."""
    return puzzle.compared(puzzle.digest(nonce))
