"""The README has the figures of `docs/measurements.md`, and each row agrees with itself."""

import runpy
from pathlib import Path
from types import SimpleNamespace

import pytest

ROOT = Path(__file__).parents[1]
PAGE = (ROOT / "docs" / "measurements.md").read_text(encoding="utf-8")
README = (ROOT / "README.md").read_text(encoding="utf-8")
pages = SimpleNamespace(**runpy.run_path(str(ROOT / "bench" / "pages.py")))

UNITS = {"": 1, "H/s": 1, "kH/s": 1e3, "MH/s": 1e6, "GH/s": 1e9}


def rate(cell: str) -> float:
    """Of a cell such as `hashcat, 17.6 MH/s` or `ckpool, 9,100`."""
    number, _, unit = cell.rpartition(", ")[2].partition(" ")
    return float(number.replace(",", "")) * UNITS[unit]


def test_the_readme_has_the_figures_of_the_measurements():
    assert "\n".join(pages.summary(PAGE)) in README, "run python3 bench/pages.py"


def test_each_ratio_is_the_quotient_of_the_two_rates_beside_it():
    with_rates = {name: row for name, row in pages.comparisons(PAGE) if row.own}
    assert {"`keccak256`", "`sha256` beside a loop", "Bitcoin shares, 1 at once"} <= {*with_rates}
    for name, (own, other, ratio) in with_rates.items():
        decimals = len(ratio.partition(".")[2])
        assert rate(own) / rate(other) == pytest.approx(float(ratio), abs=0.51 / 10**decimals), name


def test_a_function_that_falls_furthest_behind_comes_into_the_readme():
    row = next(row for row in pages.rows_of(PAGE) if row.get("Function") == "`md5`")
    behind = row | {"With AVX2 alone": "0.001, hashcat"}
    page = PAGE.replace(" | ".join(row.values()), " | ".join(behind.values()))
    marked = [line for line in pages.summary(page) if "furthest behind" in line]
    assert marked == ["| `md5` with AVX2 alone (**furthest behind**) |  | hashcat | 0.001 |"]


def test_a_ratio_within_the_noise_is_called_level():
    cells = ["0.80", "0.95 (level)", "1.10 (level)", "1.20"]
    assert [pages.marked(cell.split()[0]) for cell in cells] == cells
