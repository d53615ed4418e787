"""The steps for a miner in a contest. They rest on the rules of the students' page.

The task *attack* has no step: a program may keep its blocks back there, and choose their parents.
"""

from __future__ import annotations

from collections.abc import Sequence

from nonsuch.checking import Advice, Role, Trial, Wrong, step
from nonsuch.checking.trial import HOST
from nonsuch.extras.contest.blocks import Parts, count_bits_advice, has_bits, hash_of, mistake_in
from nonsuch.extras.contest.check.mock_contest import CODE, NAME, PIECE_SECONDS, MockContest
from nonsuch.extras.contest.judge import PAUSED
from nonsuch.extras.contest.marks import FAST, FIND, MINE
from nonsuch.extras.contest.messages import Accepted, Refused, TaskChanged, Work

FIRST_BITS = (2, 2, 3, 1, 3)
"""So few that a program answers even if it takes them for hex digits."""

WORK_BITS = (8, 8, 8, 8)
"""Whole bytes, so that the unit does not matter. A shell needs a second for each."""

ODD_BITS = (7, 7, 7, 10)
EASY_BITS, HARD_BITS = 5, 32
"""Programs may look at the first 32 bits only, since no class needs more."""

NEW_WORK_SECONDS = 30.0
"""A contest has a new block every ten seconds. A program that reads less often finds none."""

RECONNECT_SECONDS = 12.0

SHARES, DOUBLES_MAX = 3, 50
"""Several threads, or a search that goes on after `NO double`, may repeat some shares."""


def _sample_work(number: int, bits: int = EASY_BITS) -> Work:
    return Work("00000" + hash_of(f"block {number}").hex()[5:], bits)


async def _start_contest(trial: Trial, task: int, work: Work) -> MockContest:
    await (contest := MockContest(trial, task, work)).open()
    return contest


async def _collect_answers(contest: MockContest, bits: Sequence[int]) -> list[Parts]:
    """One answer for each text of *find*. The contest has the work for the first."""
    answers: list[Parts] = []
    for number, count in enumerate(bits, 1):
        if answers:
            contest.reply(Accepted(len(answers)))
            contest.broadcast(Work(f"text{number}", count))
        answers.append(await contest.block())
    return answers


def _work_and_reply_texts(parts: Parts, bits: int) -> tuple[str, str]:
    return f"WORK {parts.first} {bits}", f"BLOCK {parts.text}\nits hash is {parts.digest.hex()}"


class ContestMiner(Role):
    """A student's miner for `nonsuch contest`."""

    arguments = (HOST, "{port}", "{code}")
    together = 3
    limits_computing = True

    def __init__(self) -> None:
        self._first: list[Parts] = []

    @step("It connects and says HELLO")
    async def hello(self, trial: Trial) -> None:
        """Any code counts, since a program may contain its author's."""
        await _start_contest(trial, FIND, Work("text1", HARD_BITS))

    @step("It answers each WORK with BLOCK FIRST NAME NONCE", hello, weight=2)
    async def blocks(self, trial: Trial) -> None:
        """The hashes do not count yet."""
        contest = await _start_contest(trial, FIND, Work("text1", FIRST_BITS[0]))
        self._first = answers = await _collect_answers(contest, FIRST_BITS)
        has_digits = all(
            parts.bits >= 4 * bits for parts, bits in zip(answers, FIRST_BITS, strict=True)
        )
        # A program may also find many zero bits whatever the work says.
        if has_digits and min(parts.bits for parts in answers) < 4 * max(FIRST_BITS):
            sent, came = _work_and_reply_texts(answers[-1], FIRST_BITS[-1])
            raise Wrong(
                "Your program looks for BITS zeros in hex, but one hex digit is 4 bits."
                " The first text of a contest would take 4 billion tries.",
                sent=sent,
                came=came,
            )

    @step("Blocks have the name that the contest gives", blocks)
    async def name(self, _trial: Trial) -> None:
        """A program may contain its author's name too."""
        name, sent = self._first[0].name, f"OK task {FIND} {NAME}"
        advice = "Use the last word of the answer to HELLO."
        if name == CODE:
            raise Wrong(f"Your blocks have your secret code as their name. {advice}", sent=sent)
        if name != NAME:
            raise Advice(f"Your blocks have the name {name[:40]}, not {NAME}. {advice}", sent=sent)

    @step("Hashes begin with zero bits", blocks, weight=3)
    async def work(self, trial: Trial) -> None:
        """Four answers make the mistake sure."""
        bits = WORK_BITS[0]
        contest = await _start_contest(trial, FIND, Work("text1", bits))
        answers = await _collect_answers(contest, WORK_BITS)
        if lacking := [parts for parts in answers if not has_bits(parts.digest, bits)]:
            cause = "hash the text FIRST NAME NONCE with SHA-256"
            if (fewest := min(parts.bits for parts in answers)) >= bits // 2:
                cause = f"your search already ends at {fewest}"
            cause = mistake_in(answers, bits) or cause
            sent, came = _work_and_reply_texts(lacking[0], bits)
            text = f"Your hashes do not begin with {bits} zero bits: {cause}."
            raise Wrong(text, sent=sent, came=came)

    @step("It counts bits, not hex digits or bytes", work, weight=2)
    async def bits(self, trial: Trial) -> None:
        """The later steps do not look at hashes."""
        contest = await _start_contest(trial, FIND, Work("text1", ODD_BITS[0]))
        answers = await _collect_answers(contest, ODD_BITS)
        for parts, bits in zip(answers, ODD_BITS, strict=True):
            if not has_bits(parts.digest, bits):
                sent, came = _work_and_reply_texts(parts, bits)
                text = f"Your hash has {parts.bits} of {bits} zero bits; {count_bits_advice(bits)}."
                raise Wrong(text, sent=sent, came=came)

    @step("It mines on the hash of the last block", blocks, weight=2)
    async def mine(self, trial: Trial) -> None:
        """The task *mine*: the next work is the hash of the program's own block."""
        contest = await _start_contest(trial, MINE, _sample_work(1))
        block = await contest.block()
        contest.reply(Accepted(2))
        contest.broadcast(Work(block.digest.hex(), EASY_BITS))
        await contest.block()

    @step("It continues after NO", mine)
    async def refusal(self, trial: Trial) -> None:
        """The new work is under way when the block comes, so it goes before the refusal."""
        contest = await _start_contest(trial, MINE, _sample_work(1))
        await contest.block()
        contest.broadcast(_sample_work(2))
        contest.reply(Refused("old", "anna has found block 2 before you"))
        for number in (3, 4):
            await contest.block(
                "Your program sends no block after a line with NO. It must continue."
            )
            contest.reply(Accepted(number))
            contest.broadcast(_sample_work(number))

    @step("A new WORK replaces the old one", mine, weight=2)
    async def new_work(self, trial: Trial) -> None:
        """The first work takes minutes or hours."""
        contest = await _start_contest(trial, MINE, _sample_work(1, HARD_BITS))
        await trial.pause(PIECE_SECONDS)
        contest.broadcast(_sample_work(2))
        if not await trial.wait(contest.next_block, NEW_WORK_SECONDS):
            text = (
                "Your program ignores a new WORK while it searches. Read lines during the search."
            )
            raise Wrong(text, came="nothing")

    @step("Lines may arrive together, or in pieces", new_work)
    async def lines(self, trial: Trial) -> None:
        """TCP has no messages."""
        contest = await _start_contest(trial, MINE, _sample_work(1, HARD_BITS))
        await trial.pause(PIECE_SECONDS)
        contest.broadcast(_sample_work(2, HARD_BITS), _sample_work(3))
        if not await trial.wait(contest.next_block, NEW_WORK_SECONDS):
            raise Wrong(
                "Your program misses the second of two lines that come together."
                " Use all lines that you have read; select does not see those in a buffer.",
                came="nothing",
            )
        contest.reply(Accepted(4))
        await trial.pause(PIECE_SECONDS)
        await contest.send_in_pieces(_sample_work(4))
        await contest.block(
            "Your program loses a line that comes in two pieces. Read up to the newline."
        )

    @step("It finds several shares for the same WORK", mine)
    async def fast(self, trial: Trial) -> None:
        """The task *fast*. As in a contest, no work follows a refusal."""
        contest = await _start_contest(trial, FAST, _sample_work(1))
        twice = "Your program sends the same share again. Continue with other nonces."
        shares: set[str] = set()
        doubles = 0
        while len(shares) < SHARES:
            text = (await (contest.block(twice) if doubles else contest.block())).text
            if text not in shares:
                shares.add(text)
                contest.reply(Accepted(1, "share"))
                contest.broadcast(contest.work)
            elif (doubles := doubles + 1) > DOUBLES_MAX:
                raise Wrong(twice)
            else:
                contest.reply(Refused("double", "this block was sent before; try other nonces"))

    @step("It continues after a pause, and in the next task", refusal, advice=True)
    async def pause(self, trial: Trial) -> None:
        """A student can also start the program again."""
        contest = await _start_contest(trial, FIND, Work("text1", EASY_BITS))
        await contest.block()
        contest.reply(Accepted(1))
        contest.broadcast(PAUSED)
        await trial.pause(PIECE_SECONDS)
        contest.broadcast(TaskChanged(MINE, "mine"), _sample_work(1))
        await contest.block("Your program sends no block after the lines NO pause and TASK.")

    @step("It reconnects if the contest restarts", mine, advice=True)
    async def reconnect(self, trial: Trial) -> None:
        """The program waits for an answer when its connection ends."""
        contest = await _start_contest(trial, MINE, _sample_work(1))
        await contest.block()
        count = len(contest.players)
        for link in contest.players:
            link.hang_up()
        if not await trial.wait(lambda: contest.players[count:], RECONNECT_SECONDS):
            raise Advice("Your program does not reconnect after a restart.", came="nothing")
