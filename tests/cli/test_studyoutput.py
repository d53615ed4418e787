"""What a study gives for a paper: tables that name their code, also as LaTeX, and the plot last."""

from __future__ import annotations

import csv
import json
import re
import shutil
import subprocess
import sys
import threading
from xml.dom import minidom

import pytest

from nonsuch import __version__, study
from nonsuch.study.cli import output as studyoutput
from nonsuch.study.code_hash import code_hash
from nonsuch.study.loading import find_experiment
from nonsuch.study.reports.latex import tex_text
from nonsuch.support.system import quoting
from nonsuch.support.text.rows import Table
from tests.cli.test_study import COIN

QUICK = "--precision", "0.05", "--processes", "1"

ODD = Table(
    ["a question\n\\input{secret}"],
    [
        ["my_side", "measured", "theory"],
        ["[a] 50% & #1 $x^2$ ~{b}", "-1,257 ± 90", "≤ 0.65"],
        ['*\\relax <c|d> "e"\n\nf', "0 (0 to 9.6e-05)", "≈ -1.2e+06"],
        ["a --lead-2 3e5a", "-0.5", "≥ 1e-10"],
    ],
    ["a_note · 10 %", "\N{GREEK SMALL LETTER GAMMA} and Δ\x1b"],
)


@pytest.fixture(autouse=True)
def _own_state(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))


def test_each_form_of_a_result_names_the_version_the_code_and_the_seed(run, tmp_path):
    files = [tmp_path / f"coin.{suffix}" for suffix in ("csv", "tex", "svg")]
    words = ["study", COIN, *QUICK, "--seed", "7"]
    printed = run(*words, "--out", str(files[1]), "--plot", str(files[2])).output
    rows = json.loads(run(*words, "--out", str(files[0]), "--json").output)
    table, tex, plot = (each.read_text(encoding="utf-8") for each in files)
    code = code_hash(find_experiment(COIN))
    origin = f"Nonsuch {__version__}, code {code}, seed 7"
    assert f"\n{origin}\n" in printed
    assert f"\\footnotesize {origin}}}" in tex
    assert f">{origin}</text>" in plot
    assert {row["code_hash"] for row in (*rows, *csv.DictReader(table.splitlines()))} == {code}
    assert run("study").output.endswith(f"Nonsuch {__version__}, code {code_hash()}\n")


def test_a_latex_table_begins_with_the_command_that_makes_it_again(run, tmp_path):
    first, second = tmp_path / "first.tex", tmp_path / "second.tex"
    run("study", COIN, "--chance=0.1:0.3:0.1", "--delay", "100 ms", *QUICK, "--out", str(first))
    comment, program, *words = quoting.split(first.read_text(encoding="utf-8").splitlines()[0])
    assert (comment, program) == ("%", "nonsuch")
    run(*words, "--processes", "1", "--out", str(second))
    assert second.read_bytes() == first.read_bytes()


def test_text_stays_text_in_latex_and_numbers_are_typeset():
    lines = tex_text([ODD], ["Nonsuch"], []).splitlines()
    assert lines[:3] == ["% a question", "% \\input{secret}", r"\begin{tabular}{lrr}"]
    assert lines[6:9] == [
        r"{[}a] 50\% \& \#1 \$x\textasciicircum{}2\$ \textasciitilde{}\{b\}"
        r" & $-$1,257 $\pm$ 90 & $\le$ 0.65 \\",
        r"{*}\textbackslash{}relax $<$c$|$d$>$ \texttt{\char34}e\texttt{\char34} f"
        r" & 0 (0 to $9.6 \cdot 10^{-5}$) & $\approx$ $-1.2 \cdot 10^{6}$ \\",
        r"a -{}-lead-2 3e5a & $-$0.5 & $\ge$ $1 \cdot 10^{-10}$ \\",
    ]
    assert r"$\gamma$ and $\Delta$\textbackslash{}u001b}" in lines[11]


LABELLED = """
from nonsuch.study import Experiment, Measure, Parameter, Ratio, Run

class Labelled(Experiment):
    question = "Does <b> & \\x1b[2J stay text?"
    parameters = (
        Parameter("label", "A \\x07 label", ("=1+1", "a\\x1b[2Jb", "\\x9b<é>")),
        Parameter("bias", "A number", (-1.5, 0.0, 1.0, 2.0)),
    )
    measures = (Measure("@heads", "Heads \\uffff"),)

    def run(self, point, seed):
        return Run({"@heads": Ratio(seed % 2, 1000)}, 1)
"""


def test_the_names_of_files_may_be_in_capitals(run, tmp_path):
    (tmp_path / "OWN.PY").write_text(LABELLED, encoding="utf-8")
    (tmp_path / "OWN.TOML").write_text('experiment = "OWN.PY:Labelled"', encoding="utf-8")
    words = "--precision", "0.05", "--processes", "2", "--label", "a", "--bias", "1"
    answer = run("study", str(tmp_path / "OWN.TOML"), *words, "--out", str(tmp_path / "OWN.CSV"))
    # On a busy machine, the study may take over ten seconds. It then reports its progress.
    complaints = [line for line in answer.errors.splitlines() if not line.endswith(" left")]
    assert (answer.code, complaints) == (0, [])
    assert "\na,1.0,'@heads," in (tmp_path / "OWN.CSV").read_text(encoding="utf-8")
    assert "must be UTF-8 text" in run("study", str(tmp_path / "OWN.PY"), "--label=\udcff").errors


def test_the_labels_of_an_own_study_stay_text_in_each_form(run, tmp_path):
    own, table, tex, plot = (tmp_path / f"own.{end}" for end in ("py", "csv", "tex", "svg"))
    own.write_text(LABELLED, encoding="utf-8")
    printed = run("study", str(own), *QUICK, "--out", str(tex), "--plot", str(plot)).output
    as_json = run("study", str(own), *QUICK, "--out", str(table), "--json").output
    written = [each.read_text(encoding="utf-8") for each in (table, tex, plot)]
    for text in (printed, as_json, run("study", str(own), "--help").output, *written):
        assert text.replace("\n", "").isprintable()
    assert [row["label"] for row in json.loads(as_json)[::4]] == ["=1+1", "a\x1b[2Jb", "\x9b<é>"]
    rows = list(csv.reader(written[0].splitlines()))[1::4]
    assert [row[0] for row in rows] == ["'=1+1", r"a\u001b[2Jb", r"\u009b<é>"]
    assert rows[0][1:3] == ["-1.5", "'@heads"]
    shown = minidom.parseString(written[2]).getElementsByTagName("text")
    assert r"label \u009b<é>" in [each.firstChild.data for each in shown]
    assert len({line.index("@heads") for line in printed.splitlines() if "@heads" in line}) == 1


@pytest.mark.parametrize(("second", "titles"), [("stale", "a & z"), ("paid", "a & measure")])
def test_a_measure_that_all_rows_have_is_named_once(second, titles):
    lines = [["a", "measure", "z"], ["1", "stale", "0.1"], ["2", second, "0.2"]]
    text = tex_text([Table(["title"], lines)], ["Nonsuch"], [])
    assert f"\n{titles} " in text
    assert text.count("stale") == 1


@pytest.mark.skipif(not shutil.which("pdflatex"), reason="needs pdflatex")
def test_latex_accepts_the_tables_without_a_package(tmp_path):
    (tmp_path / "table.tex").write_text(
        tex_text([ODD, ODD], ["Nonsuch"], ["50%"]), encoding="utf-8"
    )
    paper = r"\documentclass{article}\begin{document}\begin{table}\input{table}\end{table}"
    (tmp_path / "paper.tex").write_text(paper + r"\end{document}", encoding="utf-8")
    command = ["pdflatex", "-halt-on-error", "-interaction=nonstopmode", "-draftmode", "paper"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout


def test_the_table_is_printed_before_a_slow_plot_and_a_message_says_why(run, tmp_path, monkeypatch):
    said, order = threading.Event(), []

    def slow(_results):
        assert said.wait(30)
        return "<svg/>"

    def say(text, **_style):
        order.append(text)
        if "line of theory" in text:
            said.set()

    monkeypatch.setattr(studyoutput, "PATIENCE_SECONDS", 0)
    monkeypatch.setattr(studyoutput, "svg_text", slow)
    for stream in (studyoutput.errors, studyoutput.output):
        monkeypatch.setattr(stream, "print", say)
    plot = tmp_path / "coin.svg"
    assert run("study", COIN, *QUICK, "--plot", str(plot)).code == 0
    assert "for average luck" in order[-3]
    assert order[-2:] == [f"nonsuch: computing the line of theory for {plot}", f"plot     {plot}"]


def test_python_saves_the_same_files_as_the_command(run, tmp_path):
    rows = study.run(COIN, precision=0.05, processes=1)
    for out in ("a.csv", "a.json", "a.tex"):
        files = "--out", str(tmp_path / out), "--plot", str(tmp_path / "a.svg")
        assert run("study", COIN, *QUICK, *files).code == 0
        for name in (out, "a.svg"):
            written = re.sub(rb"^% nonsuch study .*\n", b"", (tmp_path / name).read_bytes())
            assert rows.save(tmp_path / name).read_bytes() == written
    assert json.loads((tmp_path / "a.json").read_bytes()) == rows


@pytest.mark.parametrize("what", [[COIN], ["--paper", "eyal"]])
def test_a_missing_library_is_named_before_the_study_runs(run, tmp_path, monkeypatch, what):
    monkeypatch.setitem(sys.modules, "matplotlib", None)
    answer = run("study", *what, "--plot", str(tmp_path / "a.png"))
    assert (answer.code, answer.output) == (2, "")
    assert "a.png needs the package matplotlib" in answer.errors
