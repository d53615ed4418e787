"""What all our pictures share: the page, its colours, and texts.

A picture is plain SVG: light for paper, and dark in a browser that is dark. So each element has its
light colour as an attribute, and a class that gives it the dark one:

    t b h q    the fill of a text: usual, bold, heading, quiet
    g a        the stroke of a grid line and of an axis
    s0 f0 …    the stroke and the fill of `LIGHT[0]` …
    p          the fill of the page, and of a text on a colour

`figures.py` says which elements and attributes a PDF or PNG file can have.
"""

from __future__ import annotations

from collections.abc import Iterable

from nonsuch.text.rows import markup

FONTS = "system-ui, -apple-system, Segoe UI, Roboto, Noto Sans, Helvetica, Arial, sans-serif"
LETTER_WIDTH = 7.0
"""Width of an average letter of the 12 px font."""

LIGHT = ("#007cd3", "#df7500", "#2f7d63", "#6f1a00", "#894b52", "#0a3e6e", "#5642ae", "#6e7890")
DARK = ("#4b93f0", "#ffcb31", "#a4fce7", "#e07a2a", "#c38b94", "#4bd0ff", "#9aaeff", "#a3a9b4")
"""The colours of the dashboard, with a contrast of at least 3 : 1 to the background."""

GRID = 'class="g" stroke="#e0dfd9"'
AXIS = 'class="a" stroke="#8b8b84"'

FILLS = {"q": "#5b5f66", "h": "#1d2025", "b": "#1d2025", "t": "#1d2025", "p": "#ffffff"}
_WEIGHTS = {"h": ' font-weight="600" font-size="13"', "b": ' font-weight="600"'}


def page(width: float, height: float, title: str, description: str, body: Iterable[str]) -> str:
    """A whole picture, with `title` as its heading. Screen readers also read `description`."""
    size = f'width="{width:.0f}" height="{height:.0f}"'
    head = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width:.0f} {height:.0f}"'
        f' {size} font-size="12" font-family="{FONTS}">',
        f"<title>{markup(title)}</title>",
        f"<desc>{markup(description)}</desc>",
        f"<style>{_dark_style()}</style>",
        f'<rect class="p" {size} fill="#ffffff"/>',
        label(8, 20, title, "h"),
    ]
    return "\n".join([*head, *body, "</svg>"])


def _dark_style() -> str:
    """Colours for a dark browser. Programs that do not know the rule draw the light ones."""
    rules = [
        ".p{fill:#14161a}.t,.b,.h{fill:#e8e9ec}.q{fill:#a3a9b4}.g{stroke:#31363f}.a{stroke:#737b88}"
    ]
    for number, color in enumerate(DARK):
        rules.append(f".s{number}{{stroke:{color}}}.f{number}{{fill:{color}}}")
    return f"@media (prefers-color-scheme:dark){{{''.join(rules)}}}"


def label(x: float, y: float, text: str, kind: str, anchor: str = "start") -> str:
    """A text with its baseline at `y`. `kind` is a key of `FILLS`."""
    return (
        f'<text class="{kind}" fill="{FILLS[kind]}" x="{x:.1f}" y="{y:.1f}"'
        f' text-anchor="{anchor}"{_WEIGHTS.get(kind, "")}>{markup(text)}</text>'
    )


def filled(number: int) -> str:
    """The attributes of a shape in the colour with this number. The colours repeat."""
    number %= len(LIGHT)
    return f'class="f{number}" fill="{LIGHT[number]}"'


def dashed(number: int) -> str:
    """The attributes of a dashed outline in the colour with this number."""
    number %= len(LIGHT)
    dashes = 'stroke-width="1.5" stroke-dasharray="4 2"'
    return f'class="s{number}" fill="none" stroke="{LIGHT[number]}" {dashes}'
