"""The event stream: takes observations, and sends the changes of the picture to all clients.

All changes within `PATCH_SECONDS` become one message, which is encoded once for all clients. After
a large message the next one comes later, so that a network of many nodes fills neither the line nor
the browser's time. While nothing changes, only a heartbeat keeps connections open. A message is
either a patch, with whole rows to set and keys to drop, or a reset, with the whole picture. The
first message of each client is a reset.

The feed never waits for a client. Messages are written to each connection at once, since waking a
task for it would cost more than the write. They are queued only while a connection is full. A
client that leaves more than `CLIENT_MESSAGES_MAX` messages unread is disconnected. It may connect
again, and then begins with a reset.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Mapping
from typing import Protocol

import msgspec

from nonsuch.errors import LocalError
from nonsuch.web.fleet import TooManyClients
from nonsuch.web.observations import Observation
from nonsuch.web.picture import Picture
from nonsuch.web.rows import About

PATCH_SECONDS = 0.05
"""Time whose changes become one message. Twenty messages a second look smooth."""

PATCH_BYTES_A_SECOND_MAX = 2**20
"""Bytes of changes that each client gets in a second. Thirty clients then need a quarter of a
gigabit line. Rows that change several times between two messages are sent once."""

HEARTBEAT_SECONDS = 15.0
"""Shorter than the idle time-outs of proxies, which are 30 or 60 seconds."""

CLIENTS_MAX = 500
CLIENT_MESSAGES_MAX = 100
"""Five seconds of patches. For a client that is further behind, a reset is cheaper."""

WHOLE_SECONDS = 2.0
"""How old the time in a reset may be."""

HEARTBEAT = b": beat\n\n"


class _FeedMessage(msgspec.Struct, frozen=True, omit_defaults=True):
    """Message number `n` of the feed; see `nonsuch.web.rows` for its rows."""

    n: int
    at: float
    reset: bool = False
    set: Mapping[str, Mapping[str, msgspec.Struct]] = {}
    drop: Mapping[str, list[str]] = {}


class Writable(Protocol):
    """A connection to write messages to."""

    @property
    def is_ready(self) -> bool:
        """Whether a message can be written now without being queued."""

    def write(self, message: bytes) -> None:
        """Write a message, without waiting."""


class FeedClient:
    """One client of the stream, with its queue.

    `dropped` is called once if the client is too slow. It must end the connection.
    """

    __slots__ = ("_connection", "_dropped", "_queue", "_waiter", "is_over")

    def __init__(self, dropped: Callable[[], object]) -> None:
        self._queue: deque[bytes] = deque()
        self._waiter: asyncio.Future[None] | None = None
        self._dropped = dropped
        self._connection: Writable | None = None
        self.is_over = False

    def __len__(self) -> int:
        return len(self._queue)

    def write_to(self, connection: Writable) -> None:
        """Write messages to this connection from now on; queue them only while it is not ready."""
        self._connection = connection

    async def wait_for_message(self) -> bool:
        """Wait until something is queued. Returns False if the stream has ended."""
        while not self._queue and not self.is_over:
            self._waiter = asyncio.get_running_loop().create_future()
            await self._waiter
        return bool(self._queue)

    def take(self) -> bytes:
        """Remove and return all queued messages."""
        data = b"".join(self._queue)
        self._queue.clear()
        return data

    def put(self, message: bytes) -> None:
        """Send or queue a message. If too many are queued, drop the client."""
        if self.is_over:
            return
        if self._connection is not None and not self._queue and self._connection.is_ready:
            self._connection.write(message)
            return
        if len(self._queue) >= CLIENT_MESSAGES_MAX:
            self.close()
            self._dropped()
            return
        self._queue.append(message)
        self._wake_waiter()

    def reset(self, message: bytes) -> None:
        """Replace all queued messages by this reset."""
        self._queue.clear()
        self.put(message)

    def close(self) -> None:
        """End the stream and discard what is queued."""
        self.is_over = True
        self._queue.clear()
        self._wake_waiter()

    def _wake_waiter(self) -> None:
        if self._waiter is not None and not self._waiter.done():
            self._waiter.set_result(None)


class Feed:
    """A picture and the clients that watch it. Use it in one event loop only.

    `clock` gives the time for patches; without it, that is the time of the latest observation.
    `watched` is set when the first client asks for the picture. If a feed has a `public` one,
    readers without the token get only that. A `listener`, such as a recording, gets all
    observations in their order. A feed that can show the past has the picture of the `present`.
    """

    def __init__(
        self,
        picture: Picture,
        *,
        clients_max: int = CLIENTS_MAX,
        clock: Callable[[], float] | None = None,
    ) -> None:
        self.picture = picture
        self.present: Picture | None = None
        self.watched = asyncio.Event()
        self.listener: Callable[[Observation], None] | None = None
        self.public: Feed | None = None
        self.dropped = 0
        self.clock = clock
        self._clients: dict[FeedClient, None] = {}
        self._clients_max = clients_max
        self._number = 0
        self._whole: bytes | None = None
        self._whole_at = 0.0
        self._timer: asyncio.TimerHandle | None = None
        self._flushed_at = 0.0
        self._heartbeat_timer: asyncio.TimerHandle | None = None
        self._over = False

    @property
    def clients(self) -> int:
        """The number of clients."""
        return len(self._clients)

    @property
    def at(self) -> float:
        """The current time in the picture."""
        return self.picture.at if self.clock is None else self.clock()

    # Input.

    def observe(self, observation: Observation) -> None:
        """Add an observation to the picture."""
        if self.listener is not None:
            self.listener(observation)
        (self.present or self.picture).fold(observation)
        self.send_changes()

    def describe(self, about: About) -> None:
        """Replace the description of the network."""
        self.picture.describe(about)
        self.send_changes()

    def show(self, picture: Picture) -> None:
        """Show another picture: all clients get a reset."""
        self.picture = picture
        picture.take()
        self._whole = None
        self._number += 1
        message = as_event(self.whole())
        for client in list(self._clients):
            client.reset(message)

    # Output.

    def join(self, dropped: Callable[[], object] = lambda: None) -> FeedClient:
        """Add a client. Raises `TooManyClients`, or `LocalError` if the dashboard is stopping."""
        if self._over:
            raise LocalError("this dashboard is stopping")
        if len(self._clients) >= self._clients_max:
            raise TooManyClients(f"the limit of {self._clients_max} clients is reached: try later")
        self.watched.set()
        client = FeedClient(dropped)
        self._clients[client] = None
        client.put(as_event(self.whole()))
        if self._heartbeat_timer is None:
            self._schedule_heartbeat(asyncio.get_running_loop())
        return client

    def leave(self, client: FeedClient) -> None:
        """Remove a client."""
        client.close()
        self._clients.pop(client, None)

    def close(self) -> None:
        """End all streams, and accept no new ones."""
        self._over = True
        if self.public is not None:
            self.public.close()
        for timer in (self._timer, self._heartbeat_timer):
            if timer is not None:
                timer.cancel()
        for client in list(self._clients):
            self.leave(client)

    def send_changes(self) -> None:
        """Send what has changed in the picture with the next message."""
        self._whole = None
        if self._timer is None and not self._over:
            try:
                loop = asyncio.get_running_loop()
            except RuntimeError:
                return  # A `Simulation` has no event loop, and reads the picture itself.
            when = max(loop.time(), self._flushed_at + PATCH_SECONDS)
            self._timer = loop.call_at(when, self._send_patch, loop)

    def _send_patch(self, loop: asyncio.AbstractEventLoop) -> None:
        self._timer = None
        self._flushed_at = loop.time()
        changes = self.picture.take()
        if changes.set or changes.drop:
            self._number += 1
            self._whole = None
            if self._clients:
                message = _FeedMessage(self._number, self.at, set=changes.set, drop=changes.drop)
                event = as_event(msgspec.json.encode(message))
                self._broadcast(event)
                self._flushed_at += len(event) / PATCH_BYTES_A_SECOND_MAX

    def _broadcast(self, message: bytes) -> None:
        for client in list(self._clients):
            client.put(message)
            if client.is_over:
                self.dropped += 1
                self.leave(client)

    def whole(self) -> bytes:
        """The whole picture as JSON. It is encoded again after a change, or if its time is old.

        A page computes the age of each sentence from this time.
        """
        at = self.at
        if self._whole is None or at > self._whole_at + WHOLE_SECONDS:
            self._whole_at = at
            message = _FeedMessage(self._number, at, reset=True, set=self.picture.whole())
            self._whole = msgspec.json.encode(message)
        return self._whole

    def _schedule_heartbeat(self, loop: asyncio.AbstractEventLoop) -> None:
        self._heartbeat_timer = loop.call_later(HEARTBEAT_SECONDS, self._send_heartbeat, loop)

    def _send_heartbeat(self, loop: asyncio.AbstractEventLoop) -> None:
        """Send a heartbeat to clients that got no message lately."""
        self._heartbeat_timer = None
        if self._clients:
            if self._flushed_at <= loop.time() - HEARTBEAT_SECONDS:
                self._broadcast(HEARTBEAT)
            self._schedule_heartbeat(loop)


def as_event(data: bytes) -> bytes:
    """A server-sent event. The JSON must contain no line breaks, and ours never does."""
    return b"data: " + data + b"\n\n"
