"""`nonsuch journal`: copy a journal, restore it from a copy, repair a damaged one."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Annotated

import typer

from nonsuch.cli.options import argument
from nonsuch.cli.terminal import output, printable
from nonsuch.live.journal.backups import Contents, back_up, mend, restore
from nonsuch.networks.coordinator import records as coordinator
from nonsuch.networks.gossip import messages as gossip
from nonsuch.networks.peer import dialect_records
from nonsuch.networks.peer import records as peer
from nonsuch.networks.pool import records as pool
from nonsuch.networks.race import records as race
from nonsuch.text.words import plural

_DECODERS: dict[str, Callable[[bytes], object]] = {
    "pool": pool.decode_record,
    "peer of a dialect": dialect_records.decode_record,
    "race node": race.decode_record,
    "coordinator": coordinator.decode_record,
    "gossip miner": gossip.decode_record,
    "peer": peer.decode_record,  # It is last because it accepts records of pools too.
}

RECORDS_TRIED = 100
"""Number of records that are tried to guess the kind of a journal's node."""

Journal = Annotated[Path, argument("JOURNAL", "Journal, as --journal names it")]


def journal(context: typer.Context) -> int:
    """A node keeps in its journal what must survive a crash.

    Example: nonsuch journal backup ~/.local/state/nonsuch/pool-7270.journal pool.backup
    """
    typer.echo(context.get_help())
    return 0


def back_up_journal(
    source: Journal,
    copy: Annotated[Path, argument("COPY", "New file for the copy")],
) -> int:
    """The copy is one new file. The node can keep running.

    Example: nonsuch journal backup ~/.local/state/nonsuch/pool-7270.journal pool.backup
    """
    contents = back_up(source, copy)
    _print(f"{copy}: a copy of {source}, {_described(contents)}")
    return 0


def restore_journal(
    copy: Annotated[Path, argument("COPY", "Copy that `backup` made; it is not changed")],
    place: Journal,
) -> int:
    """Stop the node first. The journal that is replaced is kept under another name.

    Example: nonsuch journal restore pool.backup ~/.local/state/nonsuch/pool-7270.journal
    """
    contents, before = restore(copy, place)
    _print(f"{place}: restored from {copy}, {_described(contents)}")
    _tell_kept(before)
    return 0


def mend_journal(place: Journal) -> int:
    """Stop the node first. The records before the damage stay, those after it are lost.

    The damaged journal is kept under another name.

    Example: nonsuch journal mend ~/.local/state/nonsuch/pool-7270.journal
    """
    contents, before = mend(place)
    _print(f"{place}: repaired up to the damage, {_described(contents)}")
    _tell_kept(before)
    return 0


def _tell_kept(before: Path | None) -> None:
    if before is not None:
        _print(f"{before}: the previous journal")


def _print(text: str) -> None:
    output.print(printable(text))


def _described(contents: Contents) -> str:
    """The kind of node that writes the journal, if that is known, and the number of records."""
    owner, records = contents
    owner = owner or _guessed(records)
    whose = f"the journal of a {owner}, " if owner else ""
    return f"{whose}{plural(len(records), 'record')}"


def _guessed(records: Sequence[bytes]) -> str:
    """The kind of node whose records these can be: a journal of format 1 does not name it."""
    names = (name for name, decode in _DECODERS.items() if records and _reads(decode, records))
    return next(names, "")


def _reads(decode: Callable[[bytes], object], records: Sequence[bytes]) -> bool:
    try:
        for record in records[:RECORDS_TRIED]:
            decode(record)
    except (ValueError, TypeError, RecursionError):
        return False
    return True
