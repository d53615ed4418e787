"""The role `client`: the checker plays its user and its pool."""

from __future__ import annotations

import re
from collections.abc import Sequence

from nonsuch.checking import Link, Role, Trial, Wrong, history_step, step
from nonsuch.extras.homework.pool import client_histories
from nonsuch.extras.homework.pool.client_histories import (
    ERROR_TEXT,
    Event,
    PoolReply,
    TypedJob,
    Wording,
    number_pattern,
)
from nonsuch.extras.homework.pool.connection import LAST, TEXT, WINNER, GobLink, hash_of
from nonsuch.networks.pool.liteminer.gob import GobMessage, MessageType

USUAL_JOB = TypedJob(TEXT, LAST, WINNER)

PRINT_SECONDS = 0.05
"""Time for the further lines of a client that has begun to print, or has got a refusal."""

BUFFER_SECONDS = 2.0
"""Time for a client that prints only at its end, before and after the end of its input."""

FURTHER_JOB_SECONDS, RETRY_SECONDS = 0.3, 2.5
"""How long the pool waits for a Transaction that the task does not demand."""

ANSWER_SECONDS = 10.0
"""A client that computes this long after the pool's answer searches itself, or never ends."""


class ClientRole(Role):
    """A client of LiteMiner. Its job is typed as `mine TEXT N`, and fills {text} and {upto}."""

    arguments = ("-c", "{address}")
    placeholders = (*Role.placeholders, "{text}", "{upto}")
    together = 5
    limits_computing = True

    def __init__(self) -> None:
        self._wording = Wording("", USUAL_JOB)
        self._buffers = False

    @step("The client sends ClientHello, and then its Transaction")
    async def submits(self, trial: Trial) -> None:
        """The transaction has the user's text and N."""
        player = MockPool(trial)
        await player.start(USUAL_JOB)
        player.check_transaction()

    @step("It prints the nonce of the pool's answer", submits)
    async def receives(self, trial: Trial) -> None:
        """The words around the number are free."""
        player = MockPool(trial)
        await player.start(USUAL_JOB)
        await player.answer()
        self._wording, self._buffers = Wording(trial.program.output, USUAL_JOB), player.buffers

    @history_step(
        "For any job, it prints what the pool has said",
        receives,
        draw=client_histories.DRAWS,
        possible=client_histories.drop_impossible,
        count=len(client_histories.DRAWS),
        weight=0.5,
    )
    async def histories(self, trial: Trial, events: Sequence[Event]) -> None:
        """A history ends early if the client takes no further job, or does not try again."""
        player = MockPool(trial, buffers=self._buffers)
        for event in events:
            if isinstance(event, TypedJob):
                await (player.type(event) if trial.programs else player.start(event))
            elif not player.has_transaction:
                return
            elif event.is_answer:
                await player.answer(is_split=event is PoolReply.SPLIT)
            else:
                await player.refuse(event, self._wording)
            player.check_transaction()


class MockPool:
    """The user and the pool of a client, which may open a connection for each Transaction.

    If the client `buffers`, it prints only when its input ends.
    """

    def __init__(self, trial: Trial, *, buffers: bool = False) -> None:
        self.buffers = buffers
        self._trial = trial
        self._connections: list[GobLink] = []
        self._last_types: dict[GobLink, int] = {}
        self._jobs: list[TypedJob] = []
        self._open: tuple[GobLink, GobMessage] | None = None

    @property
    def has_transaction(self) -> bool:
        """Whether the client waits for a reply."""
        return self._open is not None

    async def start(self, job: TypedJob) -> None:
        """Start the client with its first job."""
        self._jobs.append(job)
        trial = self._trial
        await trial.called("pool", self._on_connection, job.line, text=job.text, upto=job.last)
        await trial.expect(
            lambda: any(end.link.messages for end in self._connections),
            "Your program connects, but sends no complete message. It must begin with its hello.",
        )
        self._open = await trial.expect(
            self._next_job_request,
            f"Your client sends no Transaction after `{job.line}` is typed. If it takes its job as"
            " arguments, write {address}, {text} and {upto} in the command.",
        )

    async def type(self, job: TypedJob) -> None:
        """Type a further job. Transactions that have come before it belong to an earlier one."""
        while self._next_job_request():
            pass
        if self._trial.program.is_alive and not self.buffers:
            self._jobs.append(job)
            self._trial.type(job.line)
            self._open = await self._trial.wait(self._next_job_request, FURTHER_JOB_SECONDS)

    def check_transaction(self) -> None:
        """The Transaction that waits for a reply must have the last job."""
        if self._open is None:
            return
        job, (_, sent) = self._jobs[-1], self._open
        if sent.data != job.text:
            text = f"The Data of your Transaction must be the text, {job.text!r}."
            raise Wrong(text, goes_on=True)
        if sent.upper != job.last:
            text = f"The Upper of your Transaction must be N itself, {job.last}."
            raise Wrong(text, goes_on=True)

    async def answer(self, *, is_split: bool = False) -> None:
        """Send the job's nonce, which the client must print."""
        trial, job, program = self._trial, self._jobs[-1], self._trial.program
        before, value = program.output, hash_of(job.text, job.nonce)
        proof = GobMessage(int(MessageType.PROOF_OF_WORK), job.text, hash=value, nonce=job.nonce)
        await self._pop_waiting_client().send(trial, proof, is_split=is_split)

        def is_printed() -> bool:
            return bool(re.search(number_pattern(job.nonce), program.output.removeprefix(before)))

        missing = f"Your client does not print the nonce of the pool's ProofOfWork, {job.nonce}."
        if self.buffers:
            await trial.wait(is_printed, BUFFER_SECONDS)
            program.end_input()
        try:
            await trial.expect(is_printed, missing, seconds=ANSWER_SECONDS)
        except Wrong:
            program.end_input()  # A C program keeps its output in a buffer until it ends.
            self.buffers = await trial.wait(is_printed, BUFFER_SECONDS) is not None
            if not self.buffers:
                raise
        await trial.pause(PRINT_SECONDS)

    async def refuse(self, reply: PoolReply, wording: Wording) -> None:
        """The client may end, wait or try again, but it has no nonce to print."""
        trial, pool = self._trial, self._pop_waiting_client()
        if reply is PoolReply.BUSY:
            pool.send_one(MessageType.BUSY_POOL)
        else:
            if reply is PoolReply.ERROR:
                pool.send_one(MessageType.ERROR, ERROR_TEXT)
            pool.link.hang_up()
        await trial.pause(PRINT_SECONDS)
        trial.program.end_input()  # A client that waits at its prompt ends, which saves time.
        self._open = await trial.wait(self._next_job_request, RETRY_SECONDS)
        if wording.count(trial.program.output, [job.text for job in self._jobs]) >= len(self._jobs):
            raise Wrong(
                "Your client prints a nonce, although the pool has sent no ProofOfWork for this"
                " job. Look at the Type of the reply, and at whether the connection has ended.",
                came="",
            )

    def _on_connection(self, link: Link) -> None:
        self._connections.append(GobLink(link))

    def _pop_waiting_client(self) -> GobLink:
        assert self._open is not None
        (pool, _), self._open = self._open, None
        return pool

    def _next_job_request(self) -> tuple[GobLink, GobMessage] | None:
        """The next one. Each connection begins with ClientHello, and each further job may."""
        for connection in self._connections:
            while message := connection.next():
                last, self._last_types[connection] = self._last_types.get(connection), message.type
                if last is None and message.type != MessageType.CLIENT_HELLO:
                    text = "Your first message is not ClientHello, which has Type 0."
                    raise Wrong(text, came=str(message))
                if message.type == MessageType.TRANSACTION:
                    return connection, message
                if message.type != MessageType.CLIENT_HELLO or last == MessageType.CLIENT_HELLO:
                    text = "Your second message is not a Transaction, which has Type 6."
                    raise Wrong(text, came=str(message))
        return None
