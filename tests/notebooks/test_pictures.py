"""Tables and pictures: in a real kernel, and as files that other programs read."""

from __future__ import annotations

import base64
import re
import shutil
import subprocess
import sys

import pytest

from nonsuch import LocalError
from nonsuch.support.text import svg
from nonsuch.support.text.drawing import Drawing
from nonsuch.support.text.rows import Rows
from tests.study import coin

SHAPES = Drawing(
    svg.page(
        96,
        64,
        "$5 & $6",
        "",
        [
            '<rect x="8" y="30" width="20" height="20" rx="8" fill="#ff0000"/>',
            '<g transform="translate(50,40)" fill="#0000ff">'
            '<path d="M-5,0a5,5 0 1,0 10,0a5,5 0 1,0 -10,0z"/></g>',
            '<path d="M0,60h96" stroke="#00ff00" stroke-width="4" stroke-dasharray="10 20"/>',
        ],
    )
)
RED, GREEN, BLUE, WHITE = (255, 0, 0), (0, 255, 0), (0, 0, 255), (255, 255, 255)
COLORS = {
    (18, 40): RED,
    (9, 40): RED,
    (9, 31): WHITE,
    (50, 44): BLUE,
    (54, 44): WHITE,
    (5, 61): GREEN,
    (5, 57): WHITE,
    (25, 60): WHITE,
    (35, 60): GREEN,
}


def colors_of(path):
    with pytest.importorskip("PIL.Image").open(path) as image:
        scale, pixels = image.width / 96, image.convert("RGB")
        return {(x, y): pixels.getpixel((int(x * scale), int(y * scale))) for x, y in COLORS}


def test_a_png_has_the_shapes_whatever_the_user_has_set_in_matplotlib(tmp_path):
    matplotlib = pytest.importorskip("matplotlib")
    with matplotlib.rc_context({"text.usetex": True, "savefig.bbox": "tight"}):
        settings = [*dict.items(matplotlib.rcParams)]  # A copy would choose a backend.
        SHAPES.save(tmp_path / "a.png")
        assert [*dict.items(matplotlib.rcParams)] == settings
    assert colors_of(tmp_path / "a.png") == COLORS


@pytest.mark.skipif(not shutil.which("pdftoppm"), reason="needs poppler")
def test_poppler_finds_the_shapes_the_text_and_an_embedded_font_in_a_pdf(tmp_path):
    pytest.importorskip("matplotlib")
    SHAPES.save(tmp_path / "a.pdf")

    def poppler(*words):
        return subprocess.check_output(words, cwd=tmp_path, text=True)

    assert poppler("pdftotext", "a.pdf", "-").strip() == "$5 & $6"
    assert re.search(r"CID TrueType +Identity-H +yes", poppler("pdffonts", "a.pdf"))
    poppler("pdftoppm", "-png", "-singlefile", "-r", "600", "a.pdf", "a")
    assert colors_of(tmp_path / "a.png") == COLORS


def test_rows_stay_text_in_html():
    shown = Rows([{"<b>": "<script>$1 & $2\x1b"}, {"n": None, "long": "x" * 999}])._repr_html_()
    assert re.findall(r">([^<>\n]+)<", shown) == [
        *("&lt;b&gt;", "n", "long", r"&lt;script&gt;$1 &amp; $2\u001b", "x" * 199 + "…")
    ]
    assert "mathjax_ignore" in shown.splitlines()[0]
    assert Rows()._repr_html_() is Rows([{"a": 1}, 2])._repr_html_() is None


def test_without_pandas_the_error_says_what_to_install(monkeypatch):
    monkeypatch.setitem(sys.modules, "pandas", None)
    with pytest.raises(LocalError, match="pip install pandas"):
        Rows([{"a": 1}]).dataframe()


def test_a_kernel_shows_a_study_as_a_table_with_its_plot(kernel):
    cell = (
        f"rows = study.run({coin.__file__!r}, tosses=[5, 10], chance=1, processes=1, precision=99)"
    )
    shown = kernel.run(f"from nonsuch import study\n{cell}\nrows").shown
    assert re.search(r"\ntosses +measure +measured.*\n +5 .* ± ", shown["text/plain"])
    image = re.search(r'</table>.*<img src="[^,]+,([^"]+)"', shown["text/html"], re.DOTALL)[1]
    assert "<style" not in shown["text/html"]
    assert base64.b64decode(image).decode() == kernel.run("rows.plot()").shown["image/svg+xml"]
    kernel.run("assert list(rows.dataframe()['tosses'].unique()) == [5, 10]")
