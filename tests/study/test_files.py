"""Studies stated in a file: as editors save it, and with mistakes that are told with their line."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from nonsuch import LocalError
from nonsuch.study.experiments.selfish import SelfishMining
from nonsuch.study.loading import find_experiment
from nonsuch.study.parameter_values import points_of
from nonsuch.study.toml_files import read_study_file

STATED = """\
experiment = "coin.py:Coin"   # beside this file
seed = 3
precision = 0.02

[vary]
chance = [0.25, "50 %"]
tosses = { from = 100, to = 300, step = 100 }

[network]
delay = "100 ms"
"""


@pytest.fixture
def stated(tmp_path):
    source = Path(__file__).with_name("coin.py").read_text(encoding="utf-8")
    (tmp_path / "coin.py").write_text(source, encoding="utf-8")

    def write(text, encoding="utf-8"):
        path = tmp_path / "coin.toml"
        path.write_bytes(text.encode(encoding))
        return path

    return write


def points_stated(path):
    found = read_study_file(path)
    return points_of(found.experiment, found.values)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("ending", ["\n", "\r\n", "\r"])
def test_a_file_is_read_as_editors_save_it(stated, encoding, ending):
    found = read_study_file(stated(STATED.replace("\n", ending), encoding))
    points = points_of(found.experiment, found.values)
    assert (found.seed.value, found.precision.value, len(points)) == (3, 0.02, 6)
    assert points[5] == {"chance": 0.5, "delay": 0.1, "tosses": 300, "side": "heads"}


@pytest.mark.parametrize(
    ("right", "wrong", "told"),
    [
        ("seed", "sead", "coin.toml, line 2: sead is unknown: did you mean seed?"),
        ("[vary]", "[very]", "coin.toml, line 5: very is unknown: did you mean vary?"),
        ("chance", "chanse", "coin.toml, line 6: chanse is no parameter of coin: did you mean"),
        ("0.25", "25", "coin.toml, line 6: chance is a share from 0 to 1: write 0.25, not 25"),
        ("step = 100", "steps = 3", "line 7: tosses: write a range as { from = 0"),
        ("100 ms", "100 msec", "line 10: delay '100 msec' has an unknown unit: write it in s, ms"),
        ("delay", "tosses", "coin.toml, line 10: tosses is there twice"),
        ("seed = 3", "seed = ", "is not valid TOML: Invalid value (at line 2, column 8)"),
        ('"coin.py:Coin"', '"selfihs"', "there is no experiment 'selfihs': did you mean selfish?"),
        ("experiment", "#", 'must say which experiment: experiment = "selfish"'),
        ('"coin.py:Coin"', '"SELFISH"', "there is no experiment 'SELFISH': did you mean selfish?"),
        ("seed", "tosses", "coin.toml, line 2: tosses is a parameter: write it below the line"),
        ("chance", "precision", "coin.toml, line 6: precision is no parameter: write it above"),
        ('"coin.py:Coin"', "“selfish”", "(at line 1, column 14). Write straight quotes"),
        ("experiment", "```toml\nexperiment", "Remove the lines with ```"),
        ("0.02", "1,000", "Write a number without commas: 1000 or 1_000"),
        ("0.02", "0,02", "(at line 3, column 14). Write a decimal point"),
        ("seed = 3", "network = 3", "coin.toml, line 2: network must be a table: [network]"),
        ('"coin.py:Coin"', "3", "coin.toml, line 1: experiment must be a name in quotes"),
        ("seed = 3", "seed =\N{NO-BREAK SPACE}3", "a no-break space: type it again"),
    ],
)
def test_a_mistake_is_told_with_its_line_and_what_would_be_right(stated, right, wrong, told):
    text = STATED.partition("[network]")[0] if wrong.startswith("network") else STATED
    text = text.replace(right, wrong, 1)
    with pytest.raises(LocalError, match=re.escape(told)):
        points_stated(stated(text))


HUGE = {
    "lists": ("chance = " + "[" * 600 + "]" * 600, "line 6: more than 16 brackets are open"),
    "lines": ("chance = " + "['#]',\n" * 600, "line 22: more than 16 brackets are open"),
    "tables": ("chance = " + "{a=" * 600 + "1" + "}" * 600, "line 6: more than 16 brackets"),
    "digits": ("chance = " + "1" * 5000, "line 6: a number or key has 5,000 characters"),
    "no float": ("chance = 0x" + "f" * 400, "line 6: a number or key has 402 characters"),
    "dots": ("a" + ".a" * 2000 + " = 1", "line 6: a key or value has more than 16 dots"),
    "quoted dots": ("a" + ' . "=,#\\""' * 2000 + " = 1", "line 6: a key or value has more than 16"),
    "header": ("[a" + ".a" * 2000 + "]", "line 6: a key or value has more than 16 dots"),
    "ranges": ("chance = [" + '"0:1:0.0001",' * 11 + "]", "line 6: chance has too many values"),
    "unit": (f'chance = "{"a." * 200_000}1"', "line 6: chance must be a finite number"),
    "blanks": (" " * 500_000 + "#\nchance = 7", "line 7: chance is a share from 0 to 1"),
}


@pytest.mark.parametrize(("line", "told"), HUGE.values(), ids=HUGE)
def test_what_is_too_deep_or_too_long_is_refused_with_its_line(stated, line, told):
    with pytest.raises(LocalError, match=told):
        points_stated(stated(STATED.replace('chance = [0.25, "50 %"]', line)))


@pytest.mark.parametrize("quotes", ['"', "'", '"""', "'''"])
def test_comments_and_strings_may_have_anything_and_a_list_may_be_long(stated, quotes):
    odd = "[." * 50 + "_" * 200
    chances = [each / 1000 for each in range(1000)]
    text = f'experiment = "coin.py:Coin" # {odd}\n[vary]\nside = {quotes}{odd}{quotes}\n'
    values = read_study_file(stated(f"{text}chance = {chances}")).values
    assert (values["side"].value, values["chance"].value) == (odd, chances)


def test_a_mistake_in_an_inline_table_has_the_line_of_the_table(stated):
    path = stated('experiment = "coin.py:Coin"\nvary = { chanse = 0.5 }\n')
    with pytest.raises(LocalError, match="line 2: chanse is no parameter of coin"):
        points_stated(path)


def test_a_mistake_in_the_program_of_the_reader_is_told_with_its_line(stated, tmp_path):
    (tmp_path / "coin.py").write_text("x = 1\ny = x / 0\n", encoding="utf-8")
    with pytest.raises(LocalError, match=r"cannot load coin.py \(line 2\): ZeroDivisionError"):
        read_study_file(stated(STATED))
    (tmp_path / "coin.py").write_text("class Coin:\n    pass pass\n", encoding="utf-8")
    with pytest.raises(LocalError, match=r"cannot load coin.py \(line 2\): SyntaxError"):
        read_study_file(stated(STATED))
    (tmp_path / "coin.py").write_text("class Coin:\n    pass\n", encoding="utf-8")
    with pytest.raises(LocalError, match="has no class of Experiment or Strategy"):
        read_study_file(stated(STATED))


def test_an_attack_in_a_file_is_played_by_the_selfish_experiment(tmp_path):
    source = "from nonsuch.study import Strategy\nclass Mine(Strategy): pass\n"
    (tmp_path / "mine.py").write_text(source, encoding="utf-8")
    found = find_experiment("mine.py", tmp_path)
    assert (type(found), found.name) == (SelfishMining, "Mine")
    assert found.strategy.__name__ == "Mine"


def test_an_experiment_that_cannot_be_made_is_told(stated, tmp_path):
    with pytest.raises(LocalError, match=re.escape(f"there is no file {tmp_path / 'none.py'}")):
        find_experiment("none.py", tmp_path)
    source = (tmp_path / "coin.py").read_text(encoding="utf-8")
    last = source.count("\n") + 1
    for more, told in (
        ("    def __init__(self, sides): pass", rf"cannot make Coin .* \(line {last}\): .*'sides'"),
        ("    def __init__(self): 1 / 0", rf"without arguments \(line {last}\): ZeroDivisionError"),
        ("raise SystemExit", rf"coin.py \(line {last}\) ends the program while it is loaded"),
    ):
        (tmp_path / "coin.py").write_text(f"{source}{more}\n", encoding="utf-8")
        with pytest.raises(LocalError, match=told):
            find_experiment("coin.py", tmp_path)
