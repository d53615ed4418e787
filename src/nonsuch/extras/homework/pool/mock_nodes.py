"""The clients and the miners that the checker plays against a pool."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import math
from collections import deque
from collections.abc import Callable, Iterator
from time import monotonic

from nonsuch.checking import Link, Trial, Wrong
from nonsuch.extras.homework.pool import pool_histories
from nonsuch.extras.homework.pool.connection import PIECE_SECONDS, SILENCE_SECONDS, GobLink, hash_of
from nonsuch.extras.homework.pool.pool_histories import BEAT_SECONDS, Fail, Failure, Sender
from nonsuch.extras.homework.pool.shard_coverage import FALSE_HASH, CheckedJob, PoolRule
from nonsuch.networks.pool.liteminer.gob import Decoder, GobMessage, MessageType

PAUSE_SECONDS = 0.3
"""Time for a pool to enter its miners, or to end a job. The wire has no message that says so."""

SHORT_PAUSE_SECONDS = 0.05
"""The same in a history, which has many pauses. A pool that needs longer may refuse a job."""

TIMEOUT_SECONDS_MAX = 2 * SILENCE_SECONDS
"""A pool that looks for silent miners every 3 s needs this long to find one."""

POLL_SECONDS = 0.1
"""Time between two looks for heartbeats that are due."""

LATE_SECONDS = SILENCE_SECONDS - 0.3
"""On a busy machine, a played miner may be silent for this long. A pool may then drop it."""

REFUSALS_MAX = 50
"""Times in a row that a client is refused before it gives up. The pool may wait for a timeout."""

PIECEWISE_MESSAGES = 2
"""Messages of a miner that come in pieces. Each costs time, and a pool may send many shards."""

FIRST_SHARDS, LARGE_SHARDS_MAX = 8, 64
"""A history ends if the first shards show that a large job has more. Small jobs test such pools."""


class MockNode(GobLink):
    """A connection to the pool. Its next `piecewise` messages come in two pieces."""

    piecewise, was_split = 0, False

    def begin(self, message: GobMessage) -> bytes:
        """Send a message without its end. Returns the end."""
        data = self._encoder.encode(message)
        self.link.send(data[:-2], f"{message} (without its last 2 bytes)")
        return data[-2:]

    async def write(self, message: GobMessage) -> None:
        """Send a message, in pieces if that is due."""
        self.was_split = self.piecewise > 0
        if not self.was_split:
            self.link.send(self._encoder.encode(message), message)
            return
        self.piecewise -= 1
        end = self.begin(message)
        await asyncio.sleep(PIECE_SECONDS)
        self.link.send(end, "the last 2 bytes")

    def end(self, end: Failure) -> None:
        """Close or reset the connection."""
        if end is Failure.RESETS:
            self.link.close()
        else:
            self.link.hang_up()


class MockMiner(MockNode):
    """It answers its `requests` in their client. It `is_honest` until a pool may distrust it."""

    def __init__(self, link: Link) -> None:
        super().__init__(link)
        self.requests: deque[GobMessage] = deque()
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
        self.send_one(MessageType.STATUS_UPDATE, processed=length * self.beats // (self.beats + 1))


class MockClient:
    """A client that waits for the answer to a job. After a refusal it has no `node` for a while."""

    def __init__(self, job: CheckedJob, node: MockNode, *, may_be_refused: bool) -> None:
        self.job, self.name = job, node.link.name
        self.node: MockNode | None = node
        self.may_be_refused = may_be_refused
        self.refusals, self.retry_at = 0, math.inf


class EndOfHistoryError(Exception):
    """The rest of a large job would prove nothing."""


class MockNodes:
    """Plays events against a pool, and lets the `rule` judge the answers.

    Under a strict rule, the pool must also keep its miners and its clients. If the miners
    `always_beat`, idle ones send StatusUpdate too.
    """

    def __init__(self, trial: Trial, rule: PoolRule, *, always_beat: bool = False) -> None:
        self.rule = rule
        self.pause_seconds = SHORT_PAUSE_SECONDS if rule.is_strict else PAUSE_SECONDS
        self._trial, self._port = trial, trial.port()
        self._always_beat = always_beat
        self._miners: list[MockMiner] = []
        self._silent: list[MockMiner] = []
        self._clients: list[MockClient] = []
        self._idle_client: MockNode | None = None
        self._counts = {"miner": 0, "client": 0}
        self._job = CheckedJob("", 0)
        self._quits = 0
        self._beat_seconds = BEAT_SECONDS
        self._is_settled = True
        self._awake_at = monotonic()

    async def play(self, *history: pool_histories.Event) -> None:
        """Play the events, and finish the jobs if a miner is left. At first, start the pool."""
        if not any(self._counts.values()):
            await self._trial.start(self._port)
        with self._heartbeats_running(), contextlib.suppress(EndOfHistoryError):
            for event in history:
                await self._play_event(event)
            await self._finish_jobs()
        self.rule.conclude()

    async def first_requests(self, job: CheckedJob, missing: str) -> list[GobMessage]:
        """Submit a job, and wait until each miner has a request. No miner finishes."""
        with self._heartbeats_running():
            await self._submit_job(pool_histories.Submit(job))
            await self._run_until(
                lambda: all(miner.requests for miner in self._miners), _any_miner, missing=missing
            )
        return [miner.requests[0] for miner in self._miners]

    # The events.

    async def _play_event(self, event: pool_histories.Event) -> None:
        for client in self._clients:
            client.refusals = 0
        match event:
            case pool_histories.Join():
                await self._join_miners(event)
            case pool_histories.Submit():
                await self._submit_job(event)
            case Fail() | pool_histories.Outage():
                await (self._fail_miner(event) if isinstance(event, Fail) else self._play_outage())
            case pool_histories.Slow():
                await self._delay_results(event)
            case pool_histories.Idle():
                await self._finish_jobs()
                await self._run_for(event.seconds, _no_miner)
            case pool_histories.Quit():
                self._close_idle_miner()
            case pool_histories.Wake():
                await self._send_late_results()
            case pool_histories.Leave():
                await self._disconnect_client(event)

    async def _join_miners(self, event: pool_histories.Join) -> None:
        if self._clients:
            await self._let_pool_catch_up()
        for _ in range(event.count):
            miner = MockMiner(await self._connect_to_pool(self._next_node_name("miner")))
            miner.piecewise = PIECEWISE_MESSAGES * event.in_pieces
            miner.link.handle = functools.partial(self._read_requests, miner)
            self._miners.append(miner)
            await miner.write(GobMessage(MessageType.MINER_HELLO))
        self._is_settled = False

    async def _submit_job(self, event: pool_histories.Submit) -> None:
        if event.sender is not Sender.RIVAL:
            await self._finish_jobs()
            if self._clients:
                return
        if self._idle_client and event.sender is not Sender.SAME:
            self._close_idle_client(self._idle_client)
        await self._let_pool_catch_up()
        job = self._job = event.job
        shards = self.rule.open(job)
        node = self._idle_client or await self._connect_client(self._next_node_name("client"))
        self._idle_client = None
        # Without a miner a pool may give up, and requests may be those of an earlier job.
        must_accept = self.rule.is_strict and self._has_any_miner_worked() and len(shards.jobs) <= 1
        self._clients.append(MockClient(job, node, may_be_refused=not must_accept))
        node.piecewise = int(event.in_pieces)
        await node.write(GobMessage(MessageType.TRANSACTION, job.text, upper=job.last))
        self._is_settled = False
        if any(miner.requests for miner in self._miners):
            await self._let_pool_catch_up()

    async def _fail_miner(self, event: Fail) -> None:
        if not (miner := await self._wait_for_miner_of(event.nonce)):
            return
        for _ in range(event.beats):
            miner.beat()
        request = miner.requests[0]
        if event.end is Failure.LIES:
            text, nonce = miner.requests.popleft().data, request.lower
            miner.send_one(MessageType.PROOF_OF_WORK, text, nonce=nonce, hash=FALSE_HASH)
            return
        self._remove_miner(miner)
        if event.end is Failure.FALLS_SILENT:
            self._trial.log.add(miner.link.name, "", event.end)
            self._silent.append(miner)
            return
        if event.end is Failure.BREAKS_OFF:
            miner.begin(_result_message(request.data, request.lower))
        miner.end(event.end)

    async def _play_outage(self) -> None:
        await self._let_pool_catch_up()
        for miner in [miner for miner in self._miners if miner.requests]:
            self._remove_miner(miner)
            miner.end(Failure.CLOSES)

    async def _delay_results(self, event: pool_histories.Slow) -> None:
        self._beat_seconds = event.beat_seconds
        if event.nonce is None:
            await self._run_for(event.seconds, _any_miner)
        elif slow := await self._wait_for_miner_of(event.nonce):
            await self._run_for(event.seconds, lambda miner: miner is slow)
            # It reports when the pool has no more work for the others.
            shards, count = self.rule.shards[self._job.text], -1
            while count < (count := len(shards.requests)) and self._clients:
                await self._run_for(self.pause_seconds, lambda miner: miner is slow)
        self._beat_seconds = BEAT_SECONDS

    def _close_idle_miner(self) -> None:
        if miner := next((miner for miner in self._miners if not miner.requests), None):
            self._remove_miner(miner)
            self._quits += 1
            miner.end(Failure.CLOSES)

    async def _send_late_results(self) -> None:
        await self._let_pool_catch_up()
        for miner in self._silent:
            if not miner.link.is_closed:
                await self._send_result(miner)
                self._is_settled = False
                self._quits += 1
                miner.end(Failure.CLOSES)
        self._silent.clear()
        await self._let_pool_catch_up()

    async def _disconnect_client(self, event: pool_histories.Leave) -> None:
        if await self._wait_for_miner_of(event.nonce) and (node := self._clients[-1].node):
            self._clients.pop()
            self._trial.log.add(node.link.name, "", "leaves without its answer")
            node.end(event.end)
            self._is_settled = False
            await self._let_pool_catch_up()

    # Connections.

    def _next_node_name(self, kind: str) -> str:
        self._counts[kind] += 1
        name = f"{kind} {self._counts[kind]}"
        return "client" if name == "client 1" else name

    async def _connect_to_pool(self, name: str) -> Link:
        """A pool may send its first bytes before `connect` returns, so the decoder comes first."""
        return await self._trial.connect(name, self._port, Decoder().feed)

    async def _connect_client(self, name: str) -> MockNode:
        node = MockNode(await self._connect_to_pool(name))
        node.send_one(MessageType.CLIENT_HELLO)
        return node

    def _close_idle_client(self, client: MockNode) -> None:
        """A pool may serve only one connection of a client at a time."""
        client.end(Failure.CLOSES)
        self._idle_client, self._is_settled = None, False

    def _remove_miner(self, miner: MockMiner) -> None:
        self._miners.remove(miner)
        self._is_settled = False
        for client in self._clients:
            client.may_be_refused |= not self._has_any_miner_worked()

    def _has_any_miner_worked(self) -> bool:
        return any(miner.has_worked for miner in self._miners)

    # Waiting. Meanwhile the miners finish their shards, but those that `holds` chooses only beat.

    async def _finish_jobs(self) -> None:
        await self._run_until(lambda: not (self._clients and self._miners), _no_miner)

    async def _wait_for_miner_of(self, nonce: int) -> MockMiner | None:
        """The miner that works on this nonce of the latest job; None if the job ends before."""
        job = self._job

        def has_nonce(miner: MockMiner) -> bool:
            if not miner.requests or (request := miner.requests[0]).data != job.text:
                return False
            return nonce in self.rule.shards[job.text].nonces(request)

        def is_open() -> bool:
            return bool(self._miners and self._clients) and self._clients[-1].job is job

        await self._run_until(lambda: not is_open() or any(map(has_nonce, self._miners)), _no_miner)
        return next(filter(has_nonce, self._miners), None) if is_open() else None

    async def _let_pool_catch_up(self) -> None:
        if not self._is_settled:
            self._is_settled = True
            await self._run_for(self.pause_seconds, _any_miner)

    async def _run_for(self, seconds: float, holds: Callable[[MockMiner], bool]) -> None:
        """A pool's timers run in real time. Only at the end does it need a processor for them."""
        program, pause = self._trial.program, min(seconds, self.pause_seconds)
        real_end = monotonic() + seconds - pause
        await self._run_until(lambda: monotonic() >= real_end, holds, idle=seconds)
        end = program.clock + pause
        await self._run_until(lambda: program.clock >= end, holds)

    async def _run_until(
        self,
        is_done: Callable[[], bool],
        holds: Callable[[MockMiner], bool],
        *,
        idle: float = 0.0,
        missing: str = "",
    ) -> None:
        """A pool may notice a miner that has left only by its silence, after it has sent work."""
        lack = "gives the client no answer" if self._clients else "must keep running"
        missing = missing or self.rule.sentence(f"pool {lack}.")
        idle = idle / self._trial.patience + TIMEOUT_SECONDS_MAX * (1 + self._quits) + 2
        while True:
            await self._handle_pool_replies()
            if is_done():
                return
            ready = [miner for miner in self._miners if miner.requests and not holds(miner)]
            if not ready:
                await self._trial.expect(
                    lambda: self._has_pending_event(holds) or is_done(), missing, idle=idle
                )
                continue
            miner, request = ready[0], ready[0].requests[0]
            if self.rule.is_strict and self.rule.shards[request.data].is_last(request):
                await asyncio.sleep(PIECE_SECONDS)  # A pool that has lost count answers now.
                await self._handle_pool_replies()
            await self._send_result(miner)

    def _has_pending_event(self, holds: Callable[[MockMiner], bool]) -> bool:
        return (
            any(miner.requests and not holds(miner) for miner in self._miners)
            or (self.rule.is_strict and any(miner.link.is_closed for miner in self._miners))
            or any(map(self._has_reply_or_retry, self._clients))
        )

    @contextlib.contextmanager
    def _heartbeats_running(self) -> Iterator[None]:
        """Heartbeats must go on whatever the check waits for, also for a connection."""
        task = asyncio.create_task(self._send_heartbeats())
        try:
            yield
        finally:
            task.cancel()

    async def _send_heartbeats(self) -> None:
        while True:
            before = monotonic()
            await asyncio.sleep(POLL_SECONDS)
            self._awake_at, now = before, monotonic()
            for miner in self._miners:
                is_due = now - miner.beaten_at >= self._beat_seconds
                if is_due and (miner.requests or self._always_beat):
                    miner.beat()

    def _has_reply_or_retry(self, client: MockClient) -> bool:
        if client.node is None:
            return self._trial.program.clock >= client.retry_at
        link = client.node.link
        return link.is_closed or any(
            isinstance(message, GobMessage) and message.type != MessageType.STATUS_UPDATE
            for message in link.messages
        )

    # The pool's messages.

    async def _handle_pool_replies(self) -> None:
        for miner in self._miners:
            if self.rule.is_strict and miner.link.is_closed:
                await self._on_miner_dropped(miner)
        for client in list(filter(self._has_reply_or_retry, self._clients)):
            if client.node is None:
                node = client.node = await self._connect_client(client.name)
                node.send_one(MessageType.TRANSACTION, client.job.text, upper=client.job.last)
            else:
                await self._on_client_reply(client, client.node)

    def _read_requests(self, miner: MockMiner) -> None:
        while miner in self._miners and (request := miner.next(MessageType.MINE_REQUEST)):
            self._on_request(miner, request)

    def _on_request(self, miner: MockMiner, request: GobMessage) -> None:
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

    async def _send_result(self, miner: MockMiner) -> None:
        request = miner.requests.popleft()
        shards = self.rule.shards[request.data]
        miner.is_honest &= bool(shards.nonces(request)) and not shards.largest.is_large
        for client in self._clients:
            client.refusals = 0
        miner.beaten_at = math.inf  # No heartbeat may come between the pieces.
        await miner.write(_result_message(request.data, shards.finish(request)))
        miner.beats = 0
        miner.note_message()

    async def _on_miner_dropped(self, miner: MockMiner) -> None:
        has_spoken = monotonic() - miner.beaten_at < BEAT_SECONDS
        miner.note_message()
        self._trial.program.was_held_up |= miner.was_late
        await self._check_pool_alive()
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

    async def _check_pool_alive(self) -> None:
        """A pool that ends closes all connections, and then its end is the finding."""
        trial = self._trial
        await trial.pause(PAUSE_SECONDS)
        await trial.expect(lambda: trial.program.is_alive, "Your pool must keep running.")

    async def _on_client_reply(self, client: MockClient, node: MockNode) -> None:
        if answer := node.next(MessageType.PROOF_OF_WORK):
            self._clients.remove(client)
            held = [request for miner in self._miners for request in miner.requests]
            self.rule.judge(client.job, answer, held)
            self._idle_client = node
            if self._clients:
                self._close_idle_client(node)
            return
        if not client.may_be_refused and self.rule.shards[client.job.text].requests:
            await self._check_pool_alive()
            raise Wrong(
                f"Your pool begins the job of {client.name}, but then refuses or disconnects it,"
                " although it still has a miner.",
                sent=str(client.job),
            )
        node.end(Failure.CLOSES)
        client.node, client.retry_at = None, self._trial.program.clock + PAUSE_SECONDS
        client.may_be_refused = True
        client.refusals += 1
        if client.refusals > REFUSALS_MAX * self._trial.patience:
            raise Wrong(
                self.rule.sentence("pool refuses or disconnects the client again and again.")
            )


def _any_miner(_miner: MockMiner) -> bool:
    return True


def _no_miner(_miner: MockMiner) -> bool:
    return False


def _result_message(text: str, nonce: int) -> GobMessage:
    return GobMessage(MessageType.PROOF_OF_WORK, text, nonce=nonce, hash=hash_of(text, nonce))
