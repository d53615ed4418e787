"""`nonsuch race ledger`: the winners of all races and their times, as tables, JSON or a plot."""

from __future__ import annotations

import statistics
from collections.abc import Sequence
from contextlib import closing
from json import dumps as json_dumps
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import msgspec

from nonsuch import LocalError
from nonsuch.cli import options
from nonsuch.cli.options import argument, option
from nonsuch.cli.terminal import errors, output, printable
from nonsuch.networks.race.ledger import has_own_hash
from nonsuch.networks.race.ledger_position import LedgerIndex
from nonsuch.networks.race.ledgers import open_ledger
from nonsuch.networks.race.ledgers.entries import Entry
from nonsuch.support.text.drawing import SUFFIXES, validate_output_path, write_file
from nonsuch.support.text.figure_files import encode_figure, new_figure, require_matplotlib
from nonsuch.support.text.formatting import plural
from nonsuch.support.text.rows import align_columns

if TYPE_CHECKING:
    from matplotlib.figure import Figure

TEXT_CHARACTERS_SHOWN = 40
HASH_DIGITS_SHOWN = 12

CHANGED_SHOWN = 10
"""Numbers of changed entries in a message."""

SECONDS_MAX = 1e12
"""Longer times are ignored: they are mistakes, and their sum could be too large for a float."""

PLOT_INCHES = (8.0, 4.5)


class NodeTimes(msgspec.Struct, frozen=True):
    """The wins of a node, and its times in seconds; None if no entry has a time."""

    node: str
    wins: int
    seconds_mean: float | None
    seconds_median: float | None
    seconds_least: float | None
    seconds_most: float | None


def ledger(
    file: Annotated[str, argument("FILE", "Ledger: FILE or sqlite:FILE")] = "ledger.json",
    plot: Annotated[Path | None, option("PATH", "File for a plot: .png, .svg or .pdf")] = None,
    json: options.Json = False,
) -> int:
    """The command prints all entries, and the wins and times of each node.

    It does not change the ledger. --plot needs the package matplotlib.

    Example: nonsuch race ledger ledger.json --plot times.png
    """
    entries = _read_entries(file)
    changed = [number for number, entry in enumerate(entries, 1) if not has_own_hash(entry)]
    times = _times_by_node(entries)
    if plot is not None:
        validate_output_path(plot, "--plot", SUFFIXES)
        require_matplotlib("--plot")
        with new_figure(PLOT_INCHES) as figure:
            _plot_win_times(figure, entries, times)
            plot = write_file(plot, encode_figure(figure, plot.suffix[1:].lower()))
    if json:
        nodes = [msgspec.structs.asdict(node) for node in times]
        # `json` keeps lone surrogates, which other programs may have written; msgspec refuses them.
        output.print(json_dumps({"entries": entries, "nodes": nodes, "changed": changed}))
        return 0
    output.print(plural(len(entries), "race"))
    output.print(_entry_table(entries))
    output.print(_node_table(times))
    if changed:
        shown = ", ".join(map(str, changed[:CHANGED_SHOWN]))
        more = ", …" if len(changed) > CHANGED_SHOWN else ""
        errors.print(
            f"nonsuch: {file} has changed since it was written: in # {shown}{more} the hash is not"
            " that of the transaction and nonce; compare the file with a copy"
        )
    if plot is not None:
        output.print(f"plot     {plot}")
    return 0


def _read_entries(name: str) -> list[Entry]:
    path = Path(name.removeprefix("sqlite:"))
    if not path.exists():
        raise LocalError(
            f"there is no ledger {path}: check the name, or wait until a node has won a race"
        )
    with closing(open_ledger(name)) as opened:
        entries = opened.read()
    try:
        LedgerIndex(entries)  # It raises an error that names an invalid entry.
    except LocalError as error:
        raise LocalError(f"{path}: {error}") from None
    return entries


def _times_by_node(entries: Sequence[Entry]) -> list[NodeTimes]:
    """The times of all nodes, the node with the most wins first."""
    nodes: dict[str, list[float | None]] = {}
    for entry in entries:
        nodes.setdefault(str(entry["node"]), []).append(_seconds_taken(entry))
    ordered = sorted(nodes, key=lambda node: (-len(nodes[node]), node))
    return [_summarise_wins(node, nodes[node]) for node in ordered]


def _summarise_wins(node: str, wins: Sequence[float | None]) -> NodeTimes:
    seconds = [seconds for seconds in wins if seconds is not None]
    if not seconds:
        return NodeTimes(node, len(wins), None, None, None, None)
    mean, median = statistics.fmean(seconds), statistics.median(seconds)
    return NodeTimes(node, len(wins), mean, median, min(seconds), max(seconds))


def _seconds_taken(entry: Entry) -> float | None:
    """The time of an entry; None if it is missing or invalid. Other programs write ledgers too."""
    taken = entry.get("time_taken")
    if not isinstance(taken, int | float):
        return None
    try:
        seconds = float(taken)
    except OverflowError:
        return None
    return seconds if 0 <= seconds <= SECONDS_MAX else None


def _entry_table(entries: Sequence[Entry]) -> str:
    lines = [["#", "node", "transaction", "nonce", "hash", "seconds", "finished"]]
    for number, entry in enumerate(entries, 1):
        texts = (_short_field(entry, key) for key in ("node", "transaction_data", "nonce"))
        times = _format_seconds(_seconds_taken(entry)), _short_field(entry, "end_time")
        lines.append([str(number), *texts, _short_field(entry, "hash", HASH_DIGITS_SHOWN), *times])
    return align_columns(lines, left=["node", "transaction", "hash", "finished"])


def _short_field(entry: Entry, key: str, limit: int = TEXT_CHARACTERS_SHOWN) -> str:
    text = printable(str(entry.get(key, "")))
    return text if len(text) <= limit else text[: limit - 1] + "…"


def _format_seconds(seconds: float | None) -> str:
    return "" if seconds is None else f"{seconds:.6f}"


def _node_table(times: Sequence[NodeTimes]) -> str:
    lines = [["node", "wins", "mean s", "median s", "least s", "most s"]]
    for node in times:
        seconds = node.seconds_mean, node.seconds_median, node.seconds_least, node.seconds_most
        lines.append([printable(node.node), str(node.wins), *map(_format_seconds, seconds)])
    return align_columns(lines, left=["node"])


def _plot_win_times(figure: Figure, entries: Sequence[Entry], times: Sequence[NodeTimes]) -> None:
    """One row for each node, with a dot for each race that it won."""
    figure.set_layout_engine("constrained")
    axes = figure.add_subplot()
    rows = {node.node: row for row, node in enumerate(times)}
    taken = [(_seconds_taken(entry), rows[str(entry["node"])]) for entry in entries]
    points = [(seconds, row) for seconds, row in taken if seconds is not None]
    axes.scatter([x for x, _ in points], [y for _, y in points], alpha=0.5)
    medians = [(node.seconds_median, row) for row, node in enumerate(times)]
    ticks = [(seconds, row) for seconds, row in medians if seconds is not None]
    axes.scatter([x for x, _ in ticks], [y for _, y in ticks], marker="|", s=400, label="median")
    labels = [f"{printable(node.node)}: {node.wins} won" for node in times]
    axes.set_yticks(list(rows.values()), labels)
    axes.set_xlabel("seconds from the start of the search to the nonce")
    axes.set_title(plural(len(entries), "race"))
    if ticks:
        axes.legend()
