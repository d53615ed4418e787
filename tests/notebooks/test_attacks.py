"""An attack that is written in a cell, played by the processes of a study."""

import ast
import re

import psutil

from nonsuch.study import run
from nonsuch.study.loading import find_experiment

ATTACK = """
import functools, os
from nonsuch import study

LEAD = 1

@functools.cache
def is_close(lead):
    return lead <= LEAD

class Mine(study.Strategy):
    def begin(self, view):
        super().begin(view)
        print(os.getpid())

    def found(self, block):
        self.tip = block

    def heard(self, block):
        lead = self.view.height(self.tip) - self.view.height(block)
        if lead < 0:
            self.tip = block
        elif is_close(lead):
            self.view.send([self.tip])
"""

SHORT = {"depth": 2, "miners": 2, "blocks": 1000, "precision": 99}

PLAY = f"""
def play(strategy, processes):
    row, = study.run("depth", strategy=strategy, processes=processes, **{SHORT})
    return row["value"], row["code_hash"]
"""

BROKEN = """
class Broken(study.Strategy):
    def found(self, block):
        print("before the mistake")
        self.view.send([block + 9])
"""

ENDLESS = """
class Endless(study.Strategy):
    def found(self, block):
        print(os.getpid(), "hangs", flush=True)
        while True: pass
play(Endless, 2)
"""


def played(kernel, processes):
    """The value, the hash of the code, and the processes that have played."""
    outputs = kernel.run(f"play(Mine, {processes})")
    return *ast.literal_eval(outputs.shown["text/plain"]), set(outputs.stdout.split())


def test_all_processes_play_the_present_code_of_the_cells(kernel, tmp_path):
    kernel.run(ATTACK + PLAY)
    value, code, _ = played(kernel, 1)
    (tmp_path / "mine.py").write_text(ATTACK, encoding="utf-8")
    in_a_file = find_experiment(str(tmp_path / "mine.py")).strategy
    (row,) = run("depth", strategy=in_a_file, processes=1, **SHORT)
    assert row["value"] == value

    kernel.run("LEAD = 3")
    *changed, players = played(kernel, 2)
    *alone, the_kernel = played(kernel, 1)
    assert len(players - the_kernel) == 2
    assert changed == alone
    assert {*changed}.isdisjoint({value, code})

    kernel.run(f"\n\n{ATTACK}")
    assert played(kernel, 1)[:2] == (value, code)


def test_a_mistake_names_its_cell_and_an_interrupt_ends_the_workers(kernel):
    kernel.run(ATTACK + PLAY)
    kernel.run(BROKEN)
    failed = kernel.run("play(Broken, 2)", may_fail=True)
    assert re.search(
        r"strategy Broken.* does not know.* \(Cell In\[\d+\], line 4\)$", failed.message
    )
    assert failed.stdout.startswith("before the mistake\n")

    stopped = kernel.run(ENDLESS, interrupt_at="hangs", may_fail=True)
    assert stopped.error == "KeyboardInterrupt"
    assert not psutil.pid_exists(int(stopped.stdout.split()[0]))
