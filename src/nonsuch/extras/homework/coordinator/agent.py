"""The steps for an agent. The checker is its coordinator, and sends the same headers each time.

The rule: the newest header comes back, and each answer is a solution of a header that was sent.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import replace

from nonsuch.checking import Link, Role, Trial, Wrong, history_step, step
from nonsuch.checking.trial import WORK_FACTOR_MAX
from nonsuch.extras.homework.coordinator.agent_histories import TIMESTAMP, HeaderKind, Offer, draw
from nonsuch.extras.homework.coordinator.header_inbox import Inbox, expect_whole, pieces_of
from nonsuch.networks.coordinator.header import HEADER_BYTES, STOCK_TARGET, Header, HeaderBlock
from nonsuch.networks.coordinator.wire import HeaderWire
from nonsuch.work.miner_mistakes import SURE_BITS, Attempt, Mistake, mistake_in_work
from nonsuch.work.target import Target

HEADERS = 4

PIECES_SECONDS, SHORT_SECONDS = 0.5, 0.005
"""The pause between two pieces: in the step `pieces`, and in histories, which have many."""

HARDER = 4
"""The step `target` asks for this many times the work."""

HARDER_NUMBERS = (1, 4, 7, 27)
"""Its headers. With the task's target, their searches are short, and pass an easier solution."""

_FIXED = {
    "version": "version",
    "previous hash": "parent",
    "Merkle root": "root",
    "target": "threshold",
}
"""What an answer must not change. An agent may change the time, if it hashes the new one."""

_TIME = Mistake(
    "the time is that of the coordinator's header", "Change no field after you have hashed it."
)

_SILENT = "Your agent does not answer a header."


def _changed_fields(answer: Header, header: Header) -> list[str]:
    return [name for name, key in _FIXED.items() if getattr(answer, key) != getattr(header, key)]


class _MockCoordinator:
    """Sends headers on all connections: an agent may open several, or a new one for each header.

    `answers` has each different answer, with the newest header that it fits.
    """

    def __init__(self, trial: Trial, target: Target) -> None:
        self.answers: dict[Header, Header] = {}
        self._trial, self._target = trial, target
        self._links: list[Link] = []
        self._inboxes: list[Inbox] = []
        self._sent: list[Header] = []
        self._unanswered = b""
        self._answer: Header | None = None

    @classmethod
    async def of(cls, trial: Trial, target: Target | None = None) -> _MockCoordinator:
        """Start the agent, and wait until it connects."""
        self = cls(trial, target or trial.target)
        await trial.called("coordinator", self._on_connection)
        return self

    def _on_connection(self, link: Link) -> None:
        """An agent that connects before the next answer gets the newest header too."""
        link.reader = inbox = Inbox()
        self._inboxes.append(inbox)
        self._links.append(link)
        if data := self._unanswered[(len(self._unanswered) - 1) // HEADER_BYTES * HEADER_BYTES :]:
            link.send(data, "the newest header, as far as it was sent")

    async def get_answer(self, offer: Offer, missing: str, pause: float = SHORT_SECONDS) -> Header:
        """Send the headers of an offer, and return the answer to the last one."""
        headers = offer.headers(self._sent[-1] if self._sent else None, self._target)
        data, text = b"".join(h.data for h in headers), "; and ".join(map(str, headers))
        self._sent += headers
        for at, (piece, message) in enumerate(pieces_of(data, offer.cuts, text)):
            if at:
                await asyncio.sleep(SHORT_SECONDS)  # The program's clock may tick at once.
                await self._trial.pause(pause)
            self._unanswered += piece
            for link in self._links:
                if not link.is_closed:
                    link.send(piece, message)
        hashes = self._target.work * (WORK_FACTOR_MAX + 2 * len(headers))
        while (answer := self._answer) is None:
            await self._wait_for_next_answer(missing, hashes)
        if changed := _changed_fields(answer, headers[-1]):
            raise Wrong(
                f"Your answer differs from the header in these fields: {', '.join(changed)}."
                " Send the header back with its new nonce, and keep the other fields.",
                sent=str(headers[-1]),
                came=str(answer),
            )
        self._unanswered, self._answer = b"", None
        return answer

    async def _wait_for_next_answer(self, missing: str, hashes: int) -> None:
        """An agent that answers an earlier header for the first time is not idle."""
        answered = set(self.answers.values())

        def has_come() -> bool:
            return bool(self._poll_answer() or set(self.answers.values()) - answered)

        await expect_whole(self._trial, self._inboxes, has_come, missing, hashes=hashes)

    def _poll_answer(self) -> Header | None:
        """An answer to the newest header, or to none. Answers to earlier ones are no mistake."""
        for inbox in self._inboxes:
            while inbox.headers:
                answer = inbox.headers.pop(0)
                fitting = [header for header in self._sent if not _changed_fields(answer, header)]
                if fitting:
                    self.answers[answer] = fitting[-1]
                if not fitting or fitting[-1] is self._sent[-1]:
                    self._answer = self._answer or answer
        return self._answer


class AgentRole(Role):
    """An agent solves each header that its coordinator sends."""

    usual_port = HeaderWire.service.port
    usual_target = STOCK_TARGET
    hardest_target = Target.from_zero_bits(24)
    together = 4
    limits_computing = True

    @step("Each header comes back: 108 bytes with the same fields", weight=2)
    async def answers(self, trial: Trial) -> None:
        """Four headers, each after the answer to the one before."""
        coordinator = await _MockCoordinator.of(trial)
        missing = _SILENT
        self._answers: dict[Header, Header] = {}
        for number in range(HEADERS):
            answer = await coordinator.get_answer(Offer(number), missing)
            self._answers[answer] = coordinator.answers[answer]
            missing = "Your agent stops answering. After each answer, read the next header."

    @step("The hash of each answer meets the target", answers, weight=3)
    async def work(self, trial: Trial) -> None:
        """Looks at the answers of the first step."""
        highest = max(self._answers, key=lambda answer: HeaderBlock(answer).rank)
        if not trial.target.admits(HeaderBlock(highest).rank):
            text = _explain_missed_target(list(self._answers), trial.target)
            raise Wrong(text, sent=str(self._answers[highest]), came=_format_with_hash(highest))

    @step("A header that comes in two pieces is solved", answers)
    async def pieces(self, trial: Trial) -> None:
        """A whole header comes first, so the agent already reads when the first piece comes."""
        coordinator = await _MockCoordinator.of(trial)
        await coordinator.get_answer(Offer(0), _SILENT)
        try:
            halves = Offer(1, cuts=(HEADER_BYTES // 2,))
            await coordinator.get_answer(halves, _SILENT, PIECES_SECONDS)
        except Wrong:
            raise Wrong(
                "Your agent does not solve a header that comes in two pieces. TCP may split any"
                f" message, so read until you have {HEADER_BYTES} bytes."
            ) from None

    @step("Of two headers that come at once, the newer is solved", answers)
    async def newest(self, trial: Trial) -> None:
        """The agent may solve the older one too."""
        coordinator = await _MockCoordinator.of(trial)
        missing = (
            "If two headers come at once, your agent does not answer the second. One read may"
            f" return both, so keep the bytes after the first {HEADER_BYTES}."
        )
        await coordinator.get_answer(Offer(0, (HeaderKind.NEW, HeaderKind.NEW)), missing)

    @history_step(
        "In a random history, the newest header is solved, and each answer is valid",
        work,
        draw=draw,
        count=1,
        weight=2,
    )
    async def histories(self, trial: Trial, history: Sequence[Offer]) -> None:
        """Each offer comes after the answer to the one before."""
        coordinator = await _MockCoordinator.of(trial)
        for number, offer in enumerate(history, 1):
            missing = f"Your agent does not answer the newest header of event {number}."
            await coordinator.get_answer(offer, missing)
            for answer, header in coordinator.answers.items():
                if not trial.target.admits(HeaderBlock(answer).rank):
                    text = "The hash of your answer is above the target. Send only solved headers."
                    raise Wrong(text, sent=str(header), came=_format_with_hash(answer))

    @step("The target is read from the header", work, advice=True)
    async def target(self, trial: Trial) -> None:
        """The task has only one target."""
        harder = Target(trial.target.value // HARDER)
        coordinator = await _MockCoordinator.of(trial, harder)
        for number in HARDER_NUMBERS:
            missing = "Your agent does not answer a harder header."
            answer = await coordinator.get_answer(Offer(number), missing)
            if not harder.admits(HeaderBlock(answer).rank):
                raise Wrong(
                    "Your answer does not meet a harder target. Read the target from each header."
                )

    @step("The search begins at the header's nonce", work, advice=True)
    async def nonce(self, trial: Trial) -> None:
        """The task's coordinator always sends 0. A search from a random nonce is good too."""
        coordinator = await _MockCoordinator.of(trial)
        answer = await coordinator.get_answer(Offer(0, (HeaderKind.STARTED,)), _SILENT)
        if answer.nonce < WORK_FACTOR_MAX * trial.target.work:
            raise Wrong(
                "Your search begins at 0. Count upwards from the nonce in the header, so that a"
                " coordinator can give each agent other nonces."
            )


def _format_with_hash(answer: Header) -> str:
    return f"{answer}; its hash is {HeaderBlock(answer).id.hex()}"


def _as_hash_attempt(answer: Header) -> Attempt:
    as_sent = answer.with_timestamp(TIMESTAMP).data
    return replace(answer.attempt, others={_TIME: as_sent})


def _explain_missed_target(answers: list[Header], target: Target) -> str:
    if not any(answer.nonce for answer in answers):
        return "Your agent sends each header back with nonce 0. Send the nonce that you have found."
    if mistake := mistake_in_work(list(map(_as_hash_attempt, answers)), target):
        return f"Your hashes meet the target only {mistake}"
    zeros = min(256 - HeaderBlock(answer).rank.bit_length() for answer in answers)
    if zeros * len(answers) >= SURE_BITS:
        return (
            f"Your hashes begin with {zeros} or more zero bits, but one is above the target"
            f" {target}. Compare the whole hash with the target."
        )
    return (
        "Your hashes are above the target, and no usual mistake explains them. The task applies"
        f" SHA-256 twice to the {HEADER_BYTES} bytes, and reads the hash big-endian."
    )
