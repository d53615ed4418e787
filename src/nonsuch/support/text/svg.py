"""What all our pictures share: the page, its colours, and texts.

A picture is plain SVG: light for paper, and dark in a browser that is dark. So each element has its
light colour as an attribute, and a class that gives it the dark one:

    t b h q    the fill of a text: usual, bold, heading, quiet
    g a        the stroke of a grid line and of an axis
    s0 f0 …    the stroke and the fill of `LIGHT[0]` …
    p          the fill of the page, and of a text on a strong colour
    k          the fill of a text on a pale colour: black in both themes

`figure_files.py` says which elements and attributes a PDF or PNG file can have.
"""

from __future__ import annotations

from collections.abc import Iterable

from nonsuch.support.text.rows import escape_markup

FONTS = "system-ui, -apple-system, Segoe UI, Roboto, Noto Sans, Helvetica, Arial, sans-serif"
LETTER_WIDTH = 7.0
"""Width of an average letter of the 12 px font."""

LIGHT = ("#1a66cf", "#c68700", "#2a664a", "#5a1685", "#ec6590", "#6b2504", "#6899bc", "#20273a")
DARK = ("#94c5ff", "#fcca3c", "#45b478", "#ae8af0", "#ff8fb8", "#e48438", "#84f8fc", "#d5d4bf")
"""The colours of the dashboard, with a contrast of at least 3 : 1 to the background."""

_PALE = (1, 4, 6)
"""The colours of `LIGHT` on which white text is hard to read."""

GRID = 'class="g" stroke="#e0dfd9"'
AXIS = 'class="a" stroke="#8b8b84"'

FILLS = {"q": "#5b5f66", "p": "#ffffff", "k": "#000000"} | dict.fromkeys("hbt", "#1d2025")
_WEIGHTS = {"h": ' font-weight="600" font-size="13"', "b": ' font-weight="600"'}


def page(width: float, height: float, title: str, description: str, body: Iterable[str]) -> str:
    """A whole picture, with `title` as its heading. Screen readers also read `description`."""
    size = f'width="{width:.0f}" height="{height:.0f}"'
    head = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width:.0f} {height:.0f}"'
        f' {size} font-size="12" font-family="{FONTS}">',
        f"<title>{escape_markup(title)}</title>",
        f"<desc>{escape_markup(description)}</desc>",
        f"<style>{_dark_theme_css()}</style>",
        f'<rect class="p" {size} fill="#ffffff"/>',
        label(8, 20, title, "h"),
    ]
    return "\n".join([*head, *body, "</svg>"])


def _dark_theme_css() -> str:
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
        f' text-anchor="{anchor}"{_WEIGHTS.get(kind, "")}>{escape_markup(text)}</text>'
    )


def fill_attributes(number: int) -> str:
    """The attributes of a shape in the colour with this number. The colours repeat."""
    number %= len(LIGHT)
    return f'class="f{number}" fill="{LIGHT[number]}"'


def label_kind_on(number: int) -> str:
    """The kind of a `label` on a shape in the colour with this number."""
    return "k" if number % len(LIGHT) in _PALE else "p"


def dash_attributes(number: int) -> str:
    """The attributes of a dashed outline in the colour with this number."""
    number %= len(LIGHT)
    dashes = 'stroke-width="1.5" stroke-dasharray="4 2"'
    return f'class="s{number}" fill="none" stroke="{LIGHT[number]}" {dashes}'
