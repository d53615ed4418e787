"""The clients and the miners that the checker plays against a pool."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import math
from collections import deque
from collections.abc import Callable, Iterator

from nonsuch.checking import Link, Trial, Wrong
from nonsuch.networks.pool.check import pool_histories
from nonsuch.networks.pool.check.connection import PIECE_SECONDS, SILENCE_SECONDS, Talk, hash_of
from nonsuch.networks.pool.check.pool_histories import BEAT_SECONDS, End, Sender
from nonsuch.networks.pool.check.shard_coverage import FALSE_HASH, Job, Rule
from nonsuch.networks.pool.liteminer.gob import Decoder, Kind, Message
from nonsuch.system.clock import monotonic

PAUSE_SECONDS = 0.3
"""Time for a pool to enter its miners, or to end a job. The wire has no message that says so."""

SHORT_PAUSE_SECONDS = 0.05
"""The same in a history, which has many pauses. A pool that needs longer may refuse a job."""

TIMEOUT_SECONDS_MAX = 2 * SILENCE_SECONDS
"""A pool that looks for silent miners every 3 s needs this long to find one."""

LOOK_SECONDS = 0.1
"""Time between two looks for heartbeats that are due."""

LATE_SECONDS = SILENCE_SECONDS - 0.3
"""On a busy machine, a played miner may be silent for this long. A pool may then drop it."""

REFUSALS_MAX = 50
"""Times in a row that a client is refused before it gives up. The pool may wait for a timeout."""

PIECEWISE_MESSAGES = 2
"""Messages of a miner that come in pieces. Each costs time, and a pool may send many shards."""

FIRST_SHARDS, LARGE_SHARDS_MAX = 8, 64
"""A history ends if the first shards show that a large job has more. Small jobs test such pools."""


class Node(Talk):
    """A connection to the pool. Its next `piecewise` messages come in two pieces."""

    piecewise, was_split = 0, False

    def begin(self, message: Message) -> bytes:
        """Send a message without its end. Returns the end."""
        data = self._encoder.encode(message)
        self.link.send(data[:-2], f"{message} (without its last 2 bytes)")
        return data[-2:]

    async def write(self, message: Message) -> None:
        """Send a message, in pieces if that is due."""
        self.was_split = self.piecewise > 0
        if not self.was_split:
            self.link.send(self._encoder.encode(message), message)
            return
        self.piecewise -= 1
        end = self.begin(message)
        await asyncio.sleep(PIECE_SECONDS)
        self.link.send(end, "the last 2 bytes")

    def end(self, end: End) -> None:
        """Close or reset the connection."""
        if end is End.RESETS:
            self.link.close()
        else:
            self.link.hang_up()


class Miner(Node):
    """It answers its `requests` in their order. It `is_honest` until a pool may distrust it."""

    def __init__(self, link: Link) -> None:
        super().__init__(link)
        self.requests: deque[Message] = deque()
        self.is_honest, self.has_worked, self.was_late = True, False, False
        self.beats, self.beaten_at = 0, monotonic()
        self.silent_since = math.inf

    def note_message(self) -> None:
        """End a silence. The next one counts only if the miner has a request."""
        now = self.beaten_at = monotonic()
        self.was_late |= now - self.silent_since > LATE_SECONDS
        self.silent_since = now if self.requests else math.inf

    def beat(self) -> None:
        """Send a heartbeat, whose count grows but stays below the length of the shard."""
        self.beats, self.was_split = self.beats + 1, False
        self.note_message()
        length = max(self.requests[0].upper - self.requests[0].lower, 0) if self.requests else 0
        self.say(Kind.STATUS_UPDATE, processed=length * self.beats // (self.beats + 1))


class Order:
    """A client that waits for the answer to a job. After a refusal it has no `node` for a while."""

    def __init__(self, job: Job, node: Node, *, may_be_refused: bool) -> None:
        self.job, self.name = job, node.link.name
        self.node: Node | None = node
        self.may_be_refused = may_be_refused
        self.refusals, self.retry_at = 0, math.inf


class EndOfHistoryError(Exception):
    """The rest of a large job would prove nothing."""


class Crew:
    """Plays events against a pool, and lets the `rule` judge the answers.

    Under a strict rule, the pool must also keep its miners and its clients. If the miners
    `always_beat`, idle ones send StatusUpdate too.
    """

    def __init__(self, trial: Trial, rule: Rule, *, always_beat: bool = False) -> None:
        self.rule = rule
        self.pause_seconds = SHORT_PAUSE_SECONDS if rule.is_strict else PAUSE_SECONDS
        self._trial, self._port = trial, trial.port()
        self._always_beat = always_beat
        self._miners: list[Miner] = []
        self._silent: list[Miner] = []
        self._orders: list[Order] = []
        self._idle_client: Node | None = None
        self._counts = {"miner": 0, "client": 0}
        self._job = Job("", 0)
        self._quits = 0
        self._beat_seconds = BEAT_SECONDS
        self._is_settled = True
        self._awake_at = monotonic()

    async def play(self, *history: pool_histories.Event) -> None:
        """Play the events, and finish the jobs if a miner is left. At first, start the pool."""
        if not any(self._counts.values()):
            await self._trial.start(self._port)
        with self._beating(), contextlib.suppress(EndOfHistoryError):
            for event in history:
                await self._happen(event)
            await self._finish()
        self.rule.conclude()

    async def first_requests(self, job: Job, missing: str) -> list[Message]:
        """Submit a job, and wait until each miner has a request. No miner finishes."""
        with self._beating():
            await self._submit(pool_histories.Submit(job))
            await self._run(
                lambda: all(miner.requests for miner in self._miners), _always, missing=missing
            )
        return [miner.requests[0] for miner in self._miners]

    # The events.

    async def _happen(self, event: pool_histories.Event) -> None:
        for order in self._orders:
            order.refusals = 0
        match event:
            case pool_histories.Join():
                await self._join(event)
            case pool_histories.Submit():
                await self._submit(event)
            case pool_histories.Fail() | pool_histories.Outage():
                await (
                    self._fail(event) if isinstance(event, pool_histories.Fail) else self._outage()
                )
            case pool_histories.Slow():
                await self._slow(event)
            case pool_histories.Idle():
                await self._finish()
                await self._pass(event.seconds, _never)
            case pool_histories.Quit():
                self._quit()
            case pool_histories.Wake():
                await self._wake()
            case pool_histories.Leave():
                await self._leave(event)

    async def _join(self, event: pool_histories.Join) -> None:
        if self._orders:
            await self._settle()
        for _ in range(event.count):
            miner = Miner(await self._connect(self._name("miner")))
            miner.piecewise = PIECEWISE_MESSAGES * event.in_pieces
            miner.link.handle = functools.partial(self._receive, miner)
            self._miners.append(miner)
            await miner.write(Message(Kind.MINER_HELLO))
        self._is_settled = False

    async def _submit(self, event: pool_histories.Submit) -> None:
        if event.sender is not Sender.RIVAL:
            await self._finish()
            if self._orders:
                return
        if self._idle_client and event.sender is not Sender.SAME:
            self._dismiss(self._idle_client)
        await self._settle()
        job = self._job = event.job
        shards = self.rule.open(job)
        node = self._idle_client or await self._client(self._name("client"))
        self._idle_client = None
        # Without a miner a pool may give up, and requests may be those of an earlier job.
        may_be_refused = not (self.rule.is_strict and self._has_worker()) or len(shards.jobs) > 1
        self._orders.append(Order(job, node, may_be_refused=may_be_refused))
        node.piecewise = int(event.in_pieces)
        await node.write(Message(Kind.TRANSACTION, job.text, upper=job.last))
        self._is_settled = False
        if any(miner.requests for miner in self._miners):
            await self._settle()

    async def _fail(self, event: pool_histories.Fail) -> None:
        if not (miner := await self._miner_with(event.nonce)):
            return
        for _ in range(event.beats):
            miner.beat()
        request = miner.requests[0]
        if event.end is End.LIES:
            miner.requests.popleft()
            miner.say(Kind.PROOF_OF_WORK, request.data, nonce=request.lower, hash=FALSE_HASH)
            return
        self._remove(miner)
        if event.end is End.FALLS_SILENT:
            self._trial.log.add(miner.link.name, "", event.end)
            self._silent.append(miner)
            return
        if event.end is End.BREAKS_OFF:
            miner.begin(_result(request.data, request.lower))
        miner.end(event.end)

    async def _outage(self) -> None:
        await self._settle()
        for miner in [miner for miner in self._miners if miner.requests]:
            self._remove(miner)
            miner.end(End.CLOSES)

    async def _slow(self, event: pool_histories.Slow) -> None:
        self._beat_seconds = event.beat_seconds
        if event.nonce is None:
            await self._pass(event.seconds, _always)
        elif slow := await self._miner_with(event.nonce):
            await self._pass(event.seconds, lambda miner: miner is slow)
            # It reports when the pool has no more work for the others.
            shards, count = self.rule.shards[self._job.text], -1
            while count < (count := len(shards.requests)) and self._orders:
                await self._pass(self.pause_seconds, lambda miner: miner is slow)
        self._beat_seconds = BEAT_SECONDS

    def _quit(self) -> None:
        if miner := next((miner for miner in self._miners if not miner.requests), None):
            self._remove(miner)
            self._quits += 1
            miner.end(End.CLOSES)

    async def _wake(self) -> None:
        await self._settle()
        for miner in self._silent:
            if not miner.link.is_closed:
                await self._report(miner)
                self._is_settled = False
                self._quits += 1
                miner.end(End.CLOSES)
        self._silent.clear()
        await self._settle()

    async def _leave(self, event: pool_histories.Leave) -> None:
        if await self._miner_with(event.nonce) and (node := self._orders[-1].node):
            self._orders.pop()
            self._trial.log.add(node.link.name, "", "leaves without its answer")
            node.end(event.end)
            self._is_settled = False
            await self._settle()

    # Connections.

    def _name(self, kind: str) -> str:
        self._counts[kind] += 1
        name = f"{kind} {self._counts[kind]}"
        return "client" if name == "client 1" else name

    async def _connect(self, name: str) -> Link:
        """A pool may send its first bytes before `connect` returns, so the decoder comes first."""
        return await self._trial.connect(name, self._port, Decoder().feed)

    async def _client(self, name: str) -> Node:
        node = Node(await self._connect(name))
        node.say(Kind.CLIENT_HELLO)
        return node

    def _dismiss(self, client: Node) -> None:
        """A pool may serve only one connection of a client at a time."""
        client.end(End.CLOSES)
        self._idle_client, self._is_settled = None, False

    def _remove(self, miner: Miner) -> None:
        self._miners.remove(miner)
        self._is_settled = False
        for order in self._orders:
            order.may_be_refused |= not self._has_worker()

    def _has_worker(self) -> bool:
        return any(miner.has_worked for miner in self._miners)

    # Waiting. Meanwhile the miners finish their shards, but those that `holds` chooses only beat.

    async def _finish(self) -> None:
        await self._run(lambda: not (self._orders and self._miners), _never)

    async def _miner_with(self, nonce: int) -> Miner | None:
        """The miner that works on this nonce of the latest job; None if the job ends before."""
        job = self._job

        def has_nonce(miner: Miner) -> bool:
            if not miner.requests or (request := miner.requests[0]).data != job.text:
                return False
            return nonce in self.rule.shards[job.text].nonces(request)

        def is_open() -> bool:
            return bool(self._miners and self._orders) and self._orders[-1].job is job

        await self._run(lambda: not is_open() or any(map(has_nonce, self._miners)), _never)
        return next(filter(has_nonce, self._miners), None) if is_open() else None

    async def _settle(self) -> None:
        """Let the pool notice what has happened, before the next event comes."""
        if not self._is_settled:
            self._is_settled = True
            await self._pass(self.pause_seconds, _always)

    async def _pass(self, seconds: float, holds: Callable[[Miner], bool]) -> None:
        """A pool's timers run in real time. Only at the end does it need a processor for them."""
        program, pause = self._trial.program, min(seconds, self.pause_seconds)
        real_end = monotonic() + seconds - pause
        await self._run(lambda: monotonic() >= real_end, holds, idle=seconds)
        end = program.clock + pause
        await self._run(lambda: program.clock >= end, holds)

    async def _run(
        self,
        is_done: Callable[[], bool],
        holds: Callable[[Miner], bool],
        *,
        idle: float = 0.0,
        missing: str = "",
    ) -> None:
        """A pool may notice a miner that has left only by its silence, after it has sent work."""
        lack = "gives the client no answer" if self._orders else "must keep running"
        missing = missing or self.rule.sentence(f"pool {lack}.")
        idle = idle / self._trial.patience + TIMEOUT_SECONDS_MAX * (1 + self._quits) + 2
        while True:
            await self._read()
            if is_done():
                return
            ready = [miner for miner in self._miners if miner.requests and not holds(miner)]
            if not ready:
                await self._trial.expect(
                    lambda: self._has_news(holds) or is_done(), missing, idle=idle
                )
                continue
            miner, request = ready[0], ready[0].requests[0]
            if self.rule.is_strict and self.rule.shards[request.data].is_last(request):
                await asyncio.sleep(PIECE_SECONDS)  # A pool that has lost count answers now.
                await self._read()
            await self._report(miner)

    def _has_news(self, holds: Callable[[Miner], bool]) -> bool:
        return (
            any(miner.requests and not holds(miner) for miner in self._miners)
            or (self.rule.is_strict and any(miner.link.is_closed for miner in self._miners))
            or any(map(self._is_due, self._orders))
        )

    @contextlib.contextmanager
    def _beating(self) -> Iterator[None]:
        """Heartbeats must go on whatever the crew waits for, also for a connection."""
        task = asyncio.create_task(self._beat())
        try:
            yield
        finally:
            task.cancel()

    async def _beat(self) -> None:
        while True:
            before = monotonic()
            await asyncio.sleep(LOOK_SECONDS)
            self._awake_at, now = before, monotonic()
            for miner in self._miners:
                is_due = now - miner.beaten_at >= self._beat_seconds
                if is_due and (miner.requests or self._always_beat):
                    miner.beat()

    def _is_due(self, order: Order) -> bool:
        if order.node is None:
            return self._trial.program.clock >= order.retry_at
        link = order.node.link
        return link.is_closed or any(
            isinstance(message, Message) and message.type != Kind.STATUS_UPDATE
            for message in link.messages
        )

    # The pool's messages.

    async def _read(self) -> None:
        for miner in self._miners:
            if self.rule.is_strict and miner.link.is_closed:
                await self._dropped(miner)
        for order in list(filter(self._is_due, self._orders)):
            if order.node is None:
                order.node = await self._client(order.name)
                order.node.say(Kind.TRANSACTION, order.job.text, upper=order.job.last)
            else:
                await self._replied(order, order.node)

    def _receive(self, miner: Miner) -> None:
        while miner in self._miners and (request := miner.next(Kind.MINE_REQUEST)):
            self._take(miner, request)

    def _take(self, miner: Miner, request: Message) -> None:
        if (shards := self.rule.shards.get(request.data)) is None:
            raise Wrong("The Data of your MineRequest is not the client's text.", came=str(request))
        shards.add(request)
        if not miner.requests:
            miner.beaten_at = max(miner.beaten_at, monotonic())
        # The request may have waited while the checker had no processor.
        miner.silent_since = min(miner.silent_since, self._awake_at)
        miner.requests.append(request)
        miner.has_worked = True
        job, count = shards.largest, len(shards.requests)
        if self.rule.is_strict and job.is_large and count >= FIRST_SHARDS:
            nonces = sum(len(shards.nonces(request)) for request in shards.requests)
            if job.last * count > nonces * LARGE_SHARDS_MAX:
                raise EndOfHistoryError

    async def _report(self, miner: Miner) -> None:
        request = miner.requests.popleft()
        shards = self.rule.shards[request.data]
        miner.is_honest &= bool(shards.nonces(request)) and not shards.largest.is_large
        for order in self._orders:
            order.refusals = 0
        miner.beaten_at = math.inf  # No heartbeat may come between the pieces.
        await miner.write(_result(request.data, shards.finish(request)))
        miner.beats = 0
        miner.note_message()

    async def _dropped(self, miner: Miner) -> None:
        has_spoken = monotonic() - miner.beaten_at < BEAT_SECONDS
        miner.note_message()
        self._trial.program.was_held_up |= miner.was_late
        await self._must_live()
        if not miner.is_honest:
            raise EndOfHistoryError
        if miner.was_split and has_spoken:
            why = "Its last message came in two pieces: read until a message is complete."
        elif miner.requests:
            why = f"Only a miner with a shard that is silent for {SILENCE_SECONDS:g} s is dead."
            why += " Count from its MineRequest, and anew from each StatusUpdate."
        else:
            why = "It owes no result, and an idle miner may be silent for any time."
        raise Wrong(f"Your pool disconnects {miner.link.name}, which has kept all rules. {why}")

    async def _must_live(self) -> None:
        """A pool that ends closes all connections, and then its end is the finding."""
        await self._trial.pause(PAUSE_SECONDS)
        await self._trial.expect(
            lambda: self._trial.program.is_alive, "Your pool must keep running."
        )

    async def _replied(self, order: Order, node: Node) -> None:
        if answer := node.next(Kind.PROOF_OF_WORK):
            self._orders.remove(order)
            held = [request for miner in self._miners for request in miner.requests]
            self.rule.judge(order.job, answer, held)
            self._idle_client = node
            if self._orders:
                self._dismiss(node)
            return
        if not order.may_be_refused and self.rule.shards[order.job.text].requests:
            await self._must_live()
            raise Wrong(
                f"Your pool begins the job of {order.name}, but then refuses or disconnects it,"
                " although it still has a miner.",
                sent=str(order.job),
            )
        node.end(End.CLOSES)
        order.node, order.retry_at = None, self._trial.program.clock + PAUSE_SECONDS
        order.may_be_refused = True
        order.refusals += 1
        if order.refusals > REFUSALS_MAX * self._trial.patience:
            raise Wrong(
                self.rule.sentence("pool refuses or disconnects the client again and again.")
            )


def _always(_miner: Miner) -> bool:
    return True


def _never(_miner: Miner) -> bool:
    return False


def _result(text: str, nonce: int) -> Message:
    return Message(Kind.PROOF_OF_WORK, text, nonce=nonce, hash=hash_of(text, nonce))
