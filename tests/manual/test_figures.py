"""The README has the figures of `docs/measurements.md`, and each row agrees with itself."""

import re
import runpy
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

ROOT = Path(__file__).parents[2]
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
    with_rates = [*pages.comparisons(PAGE)]
    names = [name for name, _ in with_rates]
    assert names.count("`keccak256`") == names.count("`sha256` beside a loop") == len(pages.KINDS)
    assert "Bitcoin shares, 1 at once" in names
    for name, (own, other, ratio) in with_rates:
        decimals = len(ratio.partition(".")[2])
        assert rate(own) / rate(other) == pytest.approx(float(ratio), abs=0.51 / 10**decimals), name


def comparisons_of(kind):
    return dict(pages.comparisons(pages.tables_of(PAGE, kind)))


@pytest.mark.parametrize("kind", pages.KINDS)
def test_the_readme_shows_a_case_in_which_another_program_is_faster(kind):
    found = comparisons_of(kind)
    shown = [found[name] for names in pages.IN_README.values() for name in names if name in found]
    assert min(float(row.ratio) for row in shown) < 1 / pages.NOISE_FACTOR


@pytest.mark.parametrize("kind", pages.KINDS)
def test_both_tables_give_one_verdict_on_sha256_beside_pow_buster(kind):
    """The row of `sha256` has a text of 43 bytes, so the table of lengths measures it too."""
    found = comparisons_of(kind)
    rows = [found[name] for name in ("`sha256`", "0 to 46") if name in found]
    assert len({pages.verdict(float(row.ratio)) for row in rows if "pow-buster" in row.other}) == 1


def test_the_readme_says_what_was_not_measured():
    row = "| 53 to 55, with `--fastest` | "
    without = re.sub(f"(?m)^{re.escape(row)}.*", f"{row}not measured | | | |", PAGE)
    assert "| The same, with `--fastest` | not measured | not measured |" in pages.summary(without)


@pytest.mark.parametrize(("own", "other"), [pages.KINDS, pages.KINDS[::-1]])
def test_a_processor_replaces_only_the_table_of_its_kind(own, other, tmp_path, monkeypatch):
    for name, text in {"MEASUREMENTS": PAGE, "README": README}.items():
        (tmp_path / name).write_text(text, encoding="utf-8")
        monkeypatch.setitem(pages.write.__globals__, name, tmp_path / name)
    monkeypatch.setitem(sys.modules, "machine", SimpleNamespace(described=lambda: "an abacus"))
    rows = [["53 to 55", "3 H/s", "1 H/s", "3.00"]]
    table = pages.table(["Bytes of text", "Nonsuch", "pow-buster", "Ratio"], rows)
    pages.write("hashes --lengths", table, "", own)
    page, readme = ((tmp_path / name).read_text("utf-8") for name in ("MEASUREMENTS", "README"))
    assert "an abacus" in pages.tables_of(page, own)
    assert pages.tables_of(page, other) == pages.tables_of(PAGE, other)
    assert readme.count("3 H/s, 3.0 times as fast as pow-buster") == 1


def test_a_ratio_within_the_noise_is_neither_a_win_nor_a_loss_in_the_readme():
    assert pages.verdict(0.9) == pages.verdict(1) == pages.verdict(1.15)
    assert pages.verdict(1) not in {pages.verdict(0.8), pages.verdict(1.2)}


def test_a_ratio_within_the_noise_is_called_level():
    cells = ["0.80", "0.95 (level)", "1.10 (level)", "1.20"]
    assert [pages.marked(cell.split()[0]) for cell in cells] == cells
