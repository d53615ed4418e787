"""Tables in Markdown, and their places in `docs/measurements.md` and the README.

A benchmark with `--write` replaces the text between `<!-- bench NAME -->` and `<!-- end -->`.
`hashes` has such a place for each kind of processor: `<!-- bench NAME, KIND -->`. The README's
table has no figures of its own: it is copied from that page. After you edit a figure of the page by
hand, run `python3 bench/pages.py`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from statistics import median_low
from typing import NamedTuple

ROOT = Path(__file__).parents[1]
MEASUREMENTS = ROOT / "docs" / "measurements.md"
README = ROOT / "README.md"

KINDS = WITH_SHA, WITHOUT_SHA = "with SHA instructions", "without SHA instructions"

IN_README = {
    "SHA-256, compared with Python": ["`sha256` beside a loop"],
    "SHA-256, a short text": ["`sha256`", "0 to 46"],
    "SHA-256, a text of 53 to 55 bytes": ["53 to 55"],
    "The same, with `--fastest`": ["53 to 55, with `--fastest`"],
    "Bitcoin's block headers": ["`sha256d`"],
}
"""The rows of the README. Each shows the lowest ratio of these comparisons."""

NOT_MEASURED = "not measured"

NOISE_FACTOR = 1.15
"""Two runs of a benchmark give ratios that differ by up to this factor."""

LEVEL = " (level)"


class Comparison(NamedTuple):
    """Cells of the page: our rate, the other program with its rate, and the ratio."""

    own: str
    other: str
    ratio: str


def table(columns: Sequence[str], rows: Iterable[Sequence[str]]) -> Iterator[str]:
    """Its lines. All columns but the first are aligned to the right."""
    yield f"| {' | '.join(columns)} |"
    yield "|---|" + "--:|" * (len(columns) - 1)
    for cells in rows:
        yield f"| {' | '.join(cells)} |"


def printed(lines: Iterable[str]) -> list[str]:
    """Print each line as soon as it is measured, and return all."""
    kept = []
    for line in lines:
        print(line, flush=True)
        kept.append(line)
    return kept


def marked(ratio: str) -> str:
    """The cell of a ratio to another program, which says if it is within the noise."""
    return ratio + LEVEL if _is_level(float(ratio)) else ratio


def verdict(ratio: float) -> str:
    """The words before the other program. A ratio within the noise is neither win nor loss."""
    if _is_level(ratio):
        return "about as fast as"
    if ratio < 1:
        return f"{100 * (1 - ratio):.0f} % slower than"
    return f"{ratio:.{0 if ratio >= 10 else 1}f} times as fast as"


def _is_level(ratio: float) -> bool:
    return 1 / NOISE_FACTOR <= ratio <= NOISE_FACTOR


def middle_round(own: Sequence[float], other: Sequence[float]) -> int:
    """The round with the median ratio. The medians of both rates could have another ratio."""
    ratios = [a / b for a, b in zip(own, other, strict=True)]
    return ratios.index(median_low(ratios))


def write(name: str, lines: Iterable[str], options: str, kind: str = "") -> None:
    """Put the lines of a benchmark into the page, with its command and this machine."""
    import machine  # The rest of this file needs no package.

    command = f"bench {name} {options}".rstrip()
    origin = f"Measured by `{command} --write` on {machine.described()}."
    _replace(MEASUREMENTS, f"{name}, {kind}" if kind else name, [*lines, "", origin])
    write_readme()


def write_readme() -> None:
    """Copy the page's figures into the README."""
    _replace(README, "summary", summary(MEASUREMENTS.read_text(encoding="utf-8")))


def _replace(page: Path, name: str, lines: Iterable[str]) -> None:
    start, end = f"<!-- bench {name} -->", "<!-- end -->"
    new = "\n".join([start, "", *lines, "", end])
    text, count = re.subn(f"(?s){start}.*?{end}", lambda _: new, page.read_text(encoding="utf-8"))
    if count != 1:
        raise SystemExit(f"{page} must have the comment {start} exactly once")
    page.write_text(text, encoding="utf-8", newline="\n")


def summary(page: str) -> Iterator[str]:
    """The README's table."""
    found = [dict(comparisons(tables_of(page, kind))) for kind in KINDS]
    rows = (
        [title, *(_summary_cell(names, of_kind) for of_kind in found)]
        for title, names in IN_README.items()
    )
    return table(("Search on one thread", *(f"Processor {kind}" for kind in KINDS)), rows)


def _summary_cell(names: Sequence[str], found: Mapping[str, Comparison]) -> str:
    if not (measured := [found[name] for name in names if name in found]):
        return NOT_MEASURED
    own, other, ratio = min(measured, key=lambda row: float(row.ratio))
    return f"{own}, {verdict(float(ratio))} {other.rpartition(', ')[0]}"


def tables_of(page: str, kind: str) -> str:
    """The parts of the page that belong to one kind of processor."""
    return "".join(re.findall(f"(?s), {kind} -->.*?<!-- end -->", page))


def comparisons(page: str) -> Iterator[tuple[str, Comparison]]:
    """Each of our rates that stands beside that of another program or of a loop, by its name."""
    for row in rows_of(page.replace(LEVEL, "")):
        column, name = next(iter(row.items()))
        if column == "Function":
            yield from _of_function(name, row)
        elif "pow-buster" in row and row["Nonsuch"] != NOT_MEASURED:
            yield name, Comparison(row["Nonsuch"], f"pow-buster, {row['pow-buster']}", row["Ratio"])
        elif "ckpool" in row:
            shares = Comparison(row["Nonsuch"], f"ckpool, {row['ckpool']}", row["Ratio"].split()[0])
            yield f"Bitcoin shares, {name} at once", shares


def _of_function(name: str, row: Mapping[str, str]) -> Iterator[tuple[str, Comparison]]:
    own, loop = row["Nonsuch"], f"a `hashlib` loop, {row['Loop']}"
    yield f"{name} beside a loop", Comparison(own, loop, row["Speed-up"])
    if row["Ratio"]:
        yield name, Comparison(own, row["Fastest other program"], row["Ratio"])


def rows_of(page: str) -> Iterator[Mapping[str, str]]:
    """The cells of each row of each table, by the names of their columns."""
    for text in re.findall(r"(?m)(?:^\|.*\n)+", page):
        columns, _, *rows = ([*map(str.strip, line.split("|")[1:-1])] for line in text.splitlines())
        yield from (dict(zip(columns, cells, strict=True)) for cells in rows)


if __name__ == "__main__":
    write_readme()
