"""`nonsuch study --paper`: published numbers beside measured ones, in every form of output."""

from __future__ import annotations

import csv
import json
import re

import pytest

from nonsuch.study.experiments.doublespend import DoubleSpending
from nonsuch.study.experiments.played import Played

QUICK = "--precision", "1", "--processes", "1"


@pytest.fixture(autouse=True)
def _short_runs(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setattr(Played, "blocks", 300)
    monkeypatch.setattr(DoubleSpending, "blocks", 300)


def test_a_paper_is_printed_with_its_source_and_what_differs(run, tmp_path):
    file = tmp_path / "nakamoto.csv"
    answer = run("study", "--paper", "nakamoto", *QUICK, "--out", str(file))
    assert answer.code == 0
    assert answer.output.startswith("S. Nakamoto: Bitcoin: A Peer-to-Peer Electronic Cash System.")
    assert re.search(r"\n +5  0\.1773523  0\.1773523 +0\.\d+ .* 0\.1976173 ", answer.output)
    assert "\n    0.45        340      340     539\n" in answer.output
    assert "\nWhat differs:\n- The paper's formula assumes" in answer.output
    rows = list(csv.DictReader(file.read_text(encoding="utf-8").splitlines()))
    assert len(rows) == 10 + 10 + 8 + 8
    assert len({row["code_hash"] for row in rows}) == 1
    computed, played = rows[27], rows[35]
    assert (computed["attacker"], computed["theory"], computed["value"]) == ("0.45", "539", "")
    assert (played["confirmations"], played["published_upper"]) == ("340", "0.001")


def test_a_paper_has_the_numbers_of_its_experiment(run):
    model, counted = json.loads(run("study", "--paper", "decker", *QUICK, "--json").output)
    words = "stale", "--miners", "1000", "--delay", "11.37", "--interval", "633.68"
    (row,) = json.loads(run("study", *words, *QUICK, "--json").output)
    assert (model["published"], counted["published"]) == (0.0178, 0.0169)
    assert row.items() <= model.items()
    assert row.items() <= counted.items()


def test_a_figure_is_drawn_and_its_tables_are_written_as_latex(run, tmp_path):
    tex, plot = tmp_path / "eyal.tex", tmp_path / "eyal.svg"
    answer = run("study", "--paper", "eyal", *QUICK, "--out", str(tex), "--plot", str(plot))
    assert answer.code == 0
    assert ">gamma 0.5<" in plot.read_text(encoding="utf-8")
    text = tex.read_text(encoding="utf-8")
    assert text.startswith("% nonsuch study --paper eyal --precision 1 --seed 1\n% I. Eyal")
    assert text.count(r"\begin{tabular}") == 2
    assert r"{l}{Figure 2: the selfish miner's share of the chain} \\" in text
    assert r"\footnotesize strategy selfish $\cdot$ miners 1,000" in text
