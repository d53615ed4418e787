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
    with_rates = dict(pages.comparisons(PAGE))
    assert {"`keccak256`", "`sha256` beside a loop", "Bitcoin shares, 1 at once"} <= {*with_rates}
    for name, (own, other, ratio) in with_rates.items():
        decimals = len(ratio.partition(".")[2])
        assert rate(own) / rate(other) == pytest.approx(float(ratio), abs=0.51 / 10**decimals), name


def test_the_readme_shows_a_case_in_which_another_program_is_faster():
    found = dict(pages.comparisons(PAGE))
    assert min(float(found[name].ratio) for name in pages.IN_README) < 1 / pages.NOISE_FACTOR


def test_both_tables_give_one_verdict_on_sha256_beside_pow_buster():
    """The row of `sha256` has a text of 43 bytes, so the table of lengths measures it too."""
    found = dict(pages.comparisons(PAGE))
    rows = [found[name] for name in ("`sha256`", "a text of 0 to 46 bytes") if name in found]
    assert len({pages.verdict(float(row.ratio)) for row in rows if "pow-buster" in row.other}) == 1


def test_a_ratio_within_the_noise_is_neither_a_win_nor_a_loss_in_the_readme():
    assert pages.verdict(0.9) == pages.verdict(1) == pages.verdict(1.15)
    assert pages.verdict(1) not in {pages.verdict(0.8), pages.verdict(1.2)}


def test_a_ratio_within_the_noise_is_called_level():
    cells = ["0.80", "0.95 (level)", "1.10 (level)", "1.20"]
    assert [pages.marked(cell.split()[0]) for cell in cells] == cells
