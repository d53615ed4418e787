"""PDF and PNG files, which matplotlib writes: of its own figures, and of our SVG pictures.

Only what our pictures use is read: the elements `g`, `path`, `rect` and `text`, with `fill`,
`stroke`, `stroke-width`, `stroke-dasharray`, `opacity`, `fill-opacity`, `font-size`, `font-weight`,
`text-anchor` and `transform="translate(x,y)"`. Style sheets are ignored, so the colours are light.
"""

from __future__ import annotations

import contextlib
import io
import re
from collections.abc import Iterator, Mapping
from importlib import import_module
from typing import TYPE_CHECKING, Literal
from xml.etree.ElementTree import Element, fromstring

from nonsuch.errors import LocalError, install_advice

if TYPE_CHECKING:
    from matplotlib.artist import Artist
    from matplotlib.figure import Figure
    from matplotlib.path import Path

PIXELS_PER_INCH = 96
"""Of SVG, by the definition of CSS."""

POINTS_PER_PIXEL = 72 / PIXELS_PER_INCH

DOTS_PER_INCH = 600
"""What publishers ask of a line drawing."""

DOTS_MAX = 2**25
"""A larger PNG gets fewer dots per inch. This one takes 128 MiB while it is drawn."""

FONT_SCALE = 0.9
"""matplotlib brings the font DejaVu Sans, which is a tenth wider than the fonts of browsers."""

_Alignment = Literal["left", "center", "right"]
_ANCHORS: Mapping[str, _Alignment] = {"start": "left", "middle": "center", "end": "right"}
_UNDRAWN = ("svg", "g", "title", "desc", "style")


def require_matplotlib(what: str) -> None:
    """Raise `LocalError` if matplotlib is missing."""
    try:
        import_module("matplotlib")
    except ImportError:
        advice = install_advice("plots")
        raise LocalError(f"{what} needs the package matplotlib: {advice}") from None


@contextlib.contextmanager
def new_figure(inches: tuple[float, float]) -> Iterator[Figure]:
    """A figure that pyplot does not know. Inside the block, the user's settings do not apply."""
    import matplotlib
    from matplotlib.figure import Figure

    with matplotlib.rc_context():
        matplotlib.rcdefaults()
        matplotlib.rcParams["pdf.fonttype"] = 42  # TrueType; publishers refuse Type 3.
        matplotlib.rcParams["text.parse_math"] = False  # A name may have dollar signs.
        yield Figure(figsize=inches)


def encode_figure(figure: Figure, kind: str) -> bytes:
    """A figure as "pdf", "png" or "svg". A PDF has no date, so that it repeats byte for byte."""
    width, height = figure.get_size_inches()
    dots = min(DOTS_PER_INCH, int((DOTS_MAX / (width * height)) ** 0.5))
    content = io.BytesIO()
    metadata = {"CreationDate": None} if kind == "pdf" else None
    figure.savefig(content, format=kind, dpi=dots, metadata=metadata)
    return content.getvalue()


def convert_svg(svg: str, kind: str) -> bytes:
    """One of our pictures as "pdf" or "png"."""
    from matplotlib.transforms import Affine2D

    root = fromstring(svg)
    width, height = float(root.attrib["width"]), float(root.attrib["height"])
    with new_figure((width / PIXELS_PER_INCH, height / PIXELS_PER_INCH)) as figure:
        page = Affine2D().scale(1 / width, -1 / height).translate(0, 1) + figure.transFigure
        for artist, x, y in _artists_of(root, {}, 0, 0):
            artist.set(transform=Affine2D().translate(x, y) + page, zorder=1, snap=False)
            figure.add_artist(artist)
        return encode_figure(figure, kind)


def _artists_of(
    element: Element, inherited: Mapping[str, str], x: float, y: float
) -> Iterator[tuple[Artist, float, float]]:
    """What draws an element and its children, each with the position of its origin."""
    tag, style = element.tag.rpartition("}")[2], {**inherited, **element.attrib}
    if moved := element.get("transform"):
        right, down = _parse_numbers(moved.removeprefix("translate(").removesuffix(")"))
        x, y = x + right, y + down
    if tag == "text":
        yield _text_artist(element.text or "", style), x, y
    elif tag in ("path", "rect"):
        outline = element.get("d", "") if tag == "path" else _rect_to_svg_path(element)
        yield _shape_artist(outline, style), x, y
    elif tag not in _UNDRAWN:
        raise LocalError(f"a PDF or PNG file cannot have the element <{tag}>: save it as .svg")
    for child in element:
        yield from _artists_of(child, style, x, y)


def _parse_numbers(text: str) -> list[float]:
    return [float(word) for word in re.findall(r"[^\s,]+", text)]


def _text_artist(text: str, style: Mapping[str, str]) -> Artist:
    from matplotlib.text import Text

    return Text(
        float(style.get("x", 0)),
        float(style.get("y", 0)),
        " ".join(text.split()),
        color=style.get("fill", "black"),
        alpha=float(style.get("opacity", 1)),
        fontsize=float(style.get("font-size", 16)) * POINTS_PER_PIXEL * FONT_SCALE,
        fontweight="bold" if style.get("font-weight") in ("600", "700", "bold") else "normal",
        horizontalalignment=_ANCHORS[style.get("text-anchor", "start")],
    )


def _shape_artist(outline: str, style: Mapping[str, str]) -> Artist:
    from matplotlib.patches import PathPatch

    width, opacity = float(style.get("stroke-width", 1)), float(style.get("opacity", 1))
    dashes = [length / width for length in _parse_numbers(style.get("stroke-dasharray", ""))]
    fill = style.get("fill", "none")  # In SVG it is black, but a PDF shows even a fill of no width.
    return PathPatch(
        _parse_svg_path(outline),
        facecolor=(fill, opacity * float(style.get("fill-opacity", 1))),
        edgecolor=(style.get("stroke", "none"), opacity),
        linewidth=width * POINTS_PER_PIXEL,
        linestyle=(0, dashes * 2) if dashes else "solid",  # SVG repeats an odd number of them.
    )


def _rect_to_svg_path(rect: Element) -> str:
    x, y, width, height = (float(rect.get(name, 0)) for name in ("x", "y", "width", "height"))
    r = min(float(rect.get("rx", 0)), width / 2, height / 2)
    across, down, arc = width - 2 * r, height - 2 * r, f"a{r},{r} 0 0 1 "
    if not r:
        return f"M{x},{y}h{across}v{down}h{-across}z"
    top = f"M{x + r},{y}h{across}{arc}{r},{r}v{down}{arc}{-r},{r}"
    return f"{top}h{-across}{arc}{-r},{-r}v{-down}{arc}{r},{-r}z"


def _parse_svg_path(outline: str) -> Path:
    from fontTools.pens.recordingPen import RecordingPen
    from fontTools.svgLib.path import parse_path
    from matplotlib.path import Path

    codes = {"moveTo": Path.MOVETO, "lineTo": Path.LINETO, "closePath": Path.CLOSEPOLY}
    codes |= {"qCurveTo": Path.CURVE3, "curveTo": Path.CURVE4}
    pen = RecordingPen()
    parse_path(outline, pen)
    steps = [((0, 0), Path.MOVETO)]  # matplotlib refuses an empty path.
    for name, points in pen.value:
        if name in codes:
            steps += [(point, codes[name]) for point in points or [(0, 0)]]
    return Path([point for point, _ in steps], [code for _, code in steps])
