"""The tables of a study as a LaTeX file that a paper can include. It needs no package."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from html.entities import html5

from nonsuch.support.text.encodings import escape_controls
from nonsuch.support.text.rows import Table, has_words

_GREEK = (
    *("alpha", "beta", "gamma", "delta", "epsilon", "zeta", "eta", "theta", "iota", "kappa"),
    *("lambda", "mu", "nu", "xi", "pi", "rho", "sigma", "tau", "upsilon", "phi", "chi", "psi"),
    *("omega", "Gamma", "Delta", "Theta", "Lambda", "Xi", "Pi", "Sigma", "Phi", "Psi", "Omega"),
)
"""pdfLaTeX stops at these letters. It knows them as commands, with the names that HTML has."""

_SPECIAL = str.maketrans(
    {
        **{char: f"\\{char}" for char in "#$%&_{}"},
        **{char: f"{{{char}}}" for char in "[*"},  # After a line break they would be its options.
        **{char: f"${char}$" for char in "<>|"},
        **{html5[f"{name};"]: f"$\\{name}$" for name in _GREEK},
        "\\": r"\textbackslash{}",
        "^": r"\textasciicircum{}",
        "~": r"\textasciitilde{}",
        '"': r"\texttt{\char34}",
        "±": r"$\pm$",
        "≤": r"$\le$",
        "≥": r"$\ge$",
        "≈": r"$\approx$",
        "·": r"$\cdot$",
    }
)

_MINUS = re.compile(r"(?<![^\s(])-(?=\d)")
_EXPONENT = re.compile(r"(?<![^\s(])(-?\d(?:\.\d+)?)e\+?(-?)0*(\d+)(?![^\s)])")


def tex_text(tables: Sequence[Table], origins: Sequence[str], comments: Iterable[str]) -> str:
    """A `tabular` for each table. The last one ends with `origins`, for readers to see."""
    *others, last = tables
    last = last._replace(notes=[*last.notes, *origins])
    parts = ("\n".join(_tabular_lines(table, has_title=bool(others))) for table in (*others, last))
    return "\n".join([*_comment_lines(comments), "\n\n\\medskip\n".join(parts), ""])


def _tabular_lines(table: Table, *, has_title: bool) -> Iterator[str]:
    """The title of a single table is a comment, because its author writes a caption."""
    table = _drop_constant_measure(table)
    title, *settings = table.head
    titles, *lines = (" & ".join(map(_escape_tex, line)) + r" \\" for line in table.lines)
    columns = ["l" if has_words(column) else "r" for column in zip(*table.lines, strict=True)]
    across = rf"\multicolumn{{{len(columns)}}}{{l}}"
    yield from _comment_lines([] if has_title else [title])
    yield rf"\begin{{tabular}}{{{''.join(columns)}}}"
    if has_title:
        yield rf"{across}{{{_escape_tex(title)}}} \\"
    yield from (r"\hline", titles, r"\hline", *lines, r"\hline")
    for note in (*settings, *table.notes):
        yield rf"{across}{{\footnotesize {_escape_tex(note)}}} \\"
    yield r"\end{tabular}"


def _drop_constant_measure(table: Table) -> Table:
    """A page is narrow, so a measure that all rows have is named once, with the settings."""
    titles, first = table.lines[:2]
    if "measure" not in titles:
        return table
    index = titles.index("measure")
    if any(line[index] != first[index] for line in table.lines[1:]):
        return table
    lines = [[*line[:index], *line[index + 1 :]] for line in table.lines]
    title, *settings = table.head
    return table._replace(head=[title, f"measure: {first[index]}", *settings], lines=lines)


def _comment_lines(texts: Iterable[str]) -> Iterator[str]:
    return (f"% {escape_controls(line)}" for text in texts for line in text.splitlines())


def _escape_tex(text: str) -> str:
    """Text that stays text, with real minus signs and powers of ten."""
    text = escape_controls(" ".join(text.split())).translate(_SPECIAL)
    text = re.sub("-(?=-)", "-{}", text)  # Two hyphens would become a dash.
    return _MINUS.sub("$-$", _EXPONENT.sub(r"$\1 \\cdot 10^{\2\3}$", text))
