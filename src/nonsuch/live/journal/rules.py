"""The rules of the chain in a journal: the options that decide which blocks are valid, as one text.

They are the journal's second line. Earlier releases wrote them into a file `.rules` beside some
journals, after the kind of node. That file counts only while the journal has no rules of its own.
"""

from __future__ import annotations

import re
from contextlib import suppress
from pathlib import Path

from nonsuch.errors import LocalError
from nonsuch.live.journal.lines import FIRST_LINE_BYTES_MAX, read_head
from nonsuch.support.text.encodings import read_text

GUESSED = "probably "
"""Begins rules that were not recorded with the chain, but only fit it."""


def recorded_rules(journal: Path, owner: str) -> str:
    """The rules of a journal that a node may be using; empty if they are unknown."""
    with suppress(OSError, LocalError):  # If a node opens the journal, it names the fault.
        if journal.is_file():
            with journal.open("rb") as file:
                return read_head(file).rules or rules_beside(journal, owner)
    return ""


def rules_beside(journal: Path, owner: str) -> str:
    """The rules in the file `.rules`; empty if it is missing, unreadable or for another node."""
    path, text = journal.with_suffix(".rules"), ""
    with suppress(OSError, LocalError):
        text = read_text(path, FIRST_LINE_BYTES_MAX) if path.is_file() else ""
    pattern = rf"\s*((?:{GUESSED})?){re.escape(owner)} (--.*?)\s*"
    match = re.fullmatch(pattern, text, re.DOTALL)
    rules = match[1] + match[2] if match else ""
    # `nonsuch up` wrote a decimal target.
    return re.sub(r"(?<=^--target )[0-9]{1,78}\b", lambda target: f"0x{int(target[0]):064x}", rules)


def rule_options(rules: str) -> dict[str, str]:
    """Each option, such as `--target`, with its value. `--network` is last, and may have spaces."""
    return dict(re.findall(r"(--\S+) ((?<=--network ).*|\S+)", rules, re.DOTALL))
