"""The commands that a user types at a checked peer, and what the peer must print."""

from __future__ import annotations

import re

from nonsuch.checking import Trial, Wrong
from nonsuch.checking.program import OUTPUT_BYTES_KEPT
from nonsuch.checking.trial import START_SECONDS
from nonsuch.extras.homework.peer.answer_parser import SENDER

PRINT_SECONDS = 0.1
"""Time for the rest of an answer. Also, a prompt may take all that it can read for one line."""


async def check_prompt(trial: Trial, *, shows_chain: bool) -> None:
    """Type `tx`, an unknown command, and `pb` if the peer's server `shows_chain`."""
    await _type_and_expect(
        trial, f"tx {SENDER} typed", "accepted", "the server's answer, `Accepted`"
    )
    await _type_and_expect(trial, "what", r"\w", "a help text")
    if shows_chain:
        await _type_and_expect(trial, "pb", "proof|hash|[0-9a-f]{16}", "the chain")


async def _type_and_expect(trial: Trial, line: str, pattern: str, wanted: str) -> None:
    program, before = trial.program, trial.program.output_bytes

    def may_have_printed() -> object:
        count = program.output_bytes - before
        is_cut = count > OUTPUT_BYTES_KEPT
        return count and (is_cut or re.search(pattern, program.output[-count:], re.IGNORECASE))

    trial.type(line)
    if not await trial.wait(may_have_printed, START_SECONDS):
        rule = "The task's client reads `tx`, `pb` and `cc` from the standard input."
        text = f"After `{line}` is typed, your peer does not print {wanted}. {rule}"
        raise Wrong(text, sent=line, came="")
    await trial.pause(PRINT_SECONDS)
    if not program.is_alive:
        raise Wrong(
            f"Your peer exits after `{line}` is typed. Only `cc` stops it.", sent=line, came=""
        )
