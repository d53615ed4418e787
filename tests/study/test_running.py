"""A study gives one table: on any number of processes, and also if it was stopped in between."""

from __future__ import annotations

import math
import os
import re
import subprocess
import sys
import threading
from pathlib import Path

import pytest

import nonsuch.study
from nonsuch import LocalError, __version__
from nonsuch.study import Experiment, Measure, Parameter, Point, Ratio, Run
from nonsuch.study.checkpoint import Checkpoint, checkpoint_path
from nonsuch.study.code_hash import code_hash
from nonsuch.study.loading import find_experiment
from nonsuch.study.parameter_values import points_of
from nonsuch.study.runner import FIRST_RUNS, Study, play
from nonsuch.study.runs import LocalRunner, PointJob, RunTask, TimedRun
from nonsuch.study.table import csv_text
from tests.helpers.controls import python_path
from tests.study.coin import Coin

COIN = f"{Path(__file__).with_name('coin.py')}:Coin"

TABLE = f"""\
chance,delay,tosses,side,measure,value,low,high,corrected,corrected_low,corrected_high,theory,z,note,runs,blocks,seed,version
0.2,1.0,500,heads,wins,0.1006,0.0965016,0.104698,0.1006,0.0963731,0.104827,0.1,0.29,,20,10000,1,{__version__}
0.2,1.0,500,heads,time,9.94036,9.53539,10.3453,9.94038,9.52273,10.358,10.0,-0.3,,20,10000,1,{__version__}
0.5,1.0,500,heads,wins,0.2552,0.249635,0.260765,0.254779,0.250122,0.259436,0.25,2.01,,40,20000,1,{__version__}
0.5,1.0,500,heads,time,3.9185,3.83305,4.00394,3.92496,3.85346,3.99646,4.0,-2.05,,40,20000,1,{__version__}
"""


def table(**options):
    return csv_text(nonsuch.study.run(COIN, precision=0.006, **options))


def test_the_table_is_the_same_on_any_number_of_processes_and_any_python():
    alone = table(processes=1)
    code = code_hash(find_experiment(COIN))
    assert alone == TABLE.replace(",version", ",version,code_hash").replace(
        f",{__version__}", f",{__version__},{code}"
    )
    assert table(processes=3) == alone


def test_a_stopped_study_goes_on_from_where_it_was(tmp_path):
    experiment = find_experiment(COIN)
    jobs = [PointJob(experiment, point) for point in points_of(experiment, {})]
    path = checkpoint_path(tmp_path / "state", jobs, 1, code_hash(experiment))

    def stop(progress):
        if progress.runs == 17:
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt), Checkpoint(path, jobs) as kept:
        play(jobs, processes=1, checkpoint=kept, observe=stop)
    with path.open("ab") as file:
        file.write(b'{"point":{"chan')  # The machine lost its power, too.

    seen = []
    with Checkpoint(path, jobs) as kept:
        assert kept.resumed == 17
        results = play(jobs, processes=1, checkpoint=kept, observe=seen.append)
        kept.remove()
    assert seen[0].runs == 18
    assert nonsuch.study.Results.of(results) == nonsuch.study.run(experiment, processes=1)
    assert not path.exists()


def test_results_that_changed_on_the_disk_are_played_again(tmp_path):
    jobs = [
        PointJob(find_experiment(COIN), {"chance": 0.5}),
        PointJob(find_experiment(COIN), {"chance": 0.25}),
    ]
    tasks = [RunTask(0, 1), RunTask(1, 1), RunTask(0, 2)]
    one, other = tmp_path / "one.jsonl", tmp_path / "other.jsonl"
    with Checkpoint(one, jobs) as kept:
        for task in tasks:
            kept.add(task, TimedRun(Run({"wins": Ratio(1, 2)}, 1), 0.25))
    whole = one.read_bytes()
    place = whole.rindex(b"0.25", 0, whole.rindex(b"\n", 0, -1))
    one.write_bytes(whole[:place] + b"0.35" + whole[place + 4 :])
    other.write_bytes(whole)
    with Checkpoint(one, jobs) as kept:
        assert (kept.damaged, [task for task, _ in kept.results]) == (1, [tasks[0], tasks[2]])
    with Checkpoint(other, jobs) as kept:
        assert (kept.damaged, kept.resumed) == (3, 0), "these are the results of another study"


def test_results_of_other_code_are_not_used(tmp_path):
    file = tmp_path / "mine.py"
    source = Path(COIN.rpartition(":")[0]).read_text(encoding="utf-8")
    digests = set()
    for text in (source, source.replace("0.5", "0.6"), source):
        file.write_text(text, encoding="utf-8")
        digests.add(code_hash(find_experiment(f"{file}:Coin")))
    assert len(digests) == 2


SCRIPT = """
import functools, multiprocessing, os
import nonsuch.study
from tests.study.coin import Coin

@functools.cache
def tosses(halves):
    return 2 * tosses(halves - 1) if halves else 125

class Mine(Coin):
    def run(self, point, seed):
        print(os.getpid())
        return super().run(nonsuch.study.Point(point, tosses=tosses(2)), seed)

def wins(processes):
    print(nonsuch.study.run(Mine, chance=0.2, precision=0.006, processes=processes)[0]["value"])
"""


def printed_by(folder, *words):
    """The number of processes that have played each study, and the errors."""
    variables = os.environ | {"PYTHONPATH": python_path(Path(__file__).parents[2])}
    done = subprocess.run(
        [sys.executable, *words], cwd=folder, capture_output=True, text=True, env=variables
    )
    assert done.returncode == 0, done.stderr
    *studies, rest = done.stdout.split("0.1006\n")  # The value in `TABLE`.
    assert rest == ""
    return [len(set(pids.split())) for pids in studies], done.stderr


def test_a_class_of_a_script_runs_in_several_processes_without_a_guard(tmp_path):
    (tmp_path / "script.py").write_text(f"{SCRIPT}wins(2)", encoding="utf-8")
    assert printed_by(tmp_path, "script.py") == ([2], "")


def test_a_module_that_runs_a_study_when_it_is_imported_starts_no_workers_of_workers(tmp_path):
    (tmp_path / "mine.py").write_text(f"{SCRIPT}wins(2)", encoding="utf-8")
    players, errors = printed_by(tmp_path, "-c", "import mine")
    assert players == [1]
    assert 'runs in one: put the call of the study under `if __name__ == "__main__":`' in errors


IN_A_POOL = """
if __name__ == "__main__":
    with multiprocessing.get_context("spawn").Pool(1) as pool:
        pool.map(wins, [None, 2])
"""


def test_a_worker_of_a_pool_starts_processes_only_if_it_is_asked(tmp_path):
    (tmp_path / "script.py").write_text(SCRIPT + IN_A_POOL, encoding="utf-8")
    assert printed_by(tmp_path, "-u", "script.py") == ([1, 2], "")


def test_a_value_that_a_worker_would_not_import_is_played_here(monkeypatch, caplog):
    monkeypatch.setattr(Coin, "precision", 1.0)
    nonsuch.study.run(Coin, chance=0.5, processes=2)
    assert "runs in one: Coin.precision is not as in its file" in caplog.text


def test_an_experiment_with_a_lock_runs_in_this_process(caplog):
    class Locked(Coin):
        lock = threading.Lock()

    wins, _time = nonsuch.study.run(Locked, chance=0.5, precision=1, processes=2)
    assert (wins["runs"], wins["theory"]) == (10, 0.25)
    assert "runs in one: cannot pickle '_thread.lock' object" in caplog.text


def test_a_process_that_has_ended_is_told_with_the_reason():
    ours = os.getpid()
    told = r"seed \d+: lost 3 worker processes in a row: it has ended with exit status 1; ask for"
    with pytest.raises(LocalError, match=told):
        nonsuch.study.run(Broken(lambda: os.getpid() == ours or os._exit(1)), processes=2)


class Mortal(Coin):
    """The first process that plays seed 1000003 ends."""

    def __init__(self, mark):
        self.mark = str(mark)

    def run(self, point, seed):
        if seed == 1_000_003 and not Path(self.mark).exists():
            Path(self.mark).touch()
            os._exit(1)
        return super().run(point, seed)


@pytest.mark.slow
def test_the_run_of_a_lost_process_is_played_again(tmp_path, caplog):
    mortal = Mortal(tmp_path / "ended")
    apart, here = (nonsuch.study.run(mortal, chance=0.2, processes=n)[0] for n in (2, 1))
    assert apart == here
    assert caplog.text.count("lost a worker process, starting another") == 1


class Broken(Experiment):
    """An experiment with a mistake of its author."""

    measures = (Measure("share"),)

    def __init__(self, run):
        self.result = run

    def run(self, point, seed):
        return self.result() if callable(self.result) else self.result


def test_a_mistake_in_an_experiment_is_told_with_its_seed_and_line():
    with pytest.raises(LocalError, match=r"seed 1000000.*: ZeroDivisionError: .*\(test_running.py"):
        nonsuch.study.run(Broken(lambda: 1 / 0), processes=1)
    for result, told in (
        (Run({"shares": Ratio(1, 2)}, 1), "the run has no measure 'share'"),
        (Run({"share": 0.5}, 1), "'share' must be a Ratio of two finite numbers.*, not 0.5"),
        (Run({"share": Ratio(math.nan, 1.0)}, 1), r"not Ratio\(part=nan"),
        (0.5, "^seed 1000000: Broken.run must return a Run, not 0.5$"),
    ):
        with pytest.raises(LocalError, match=told):
            nonsuch.study.run(Broken(result), processes=1)


def test_a_mistake_in_a_theory_is_told_before_anything_is_played():
    class Guess(Coin):
        def theory(self, point):
            return {"wins": point["chance"] / 0}

    with pytest.raises(LocalError, match=r"theory of Guess at chance 0.2.*: ZeroDivisionError"):
        nonsuch.study.run(Guess, processes=1)
    Guess.theory = lambda *_: {"wins": 0.5}
    with pytest.raises(LocalError, match=r"theory of 'wins' must be a Theory\(…\), not 0.5"):
        nonsuch.study.run(Guess, processes=1)


def test_a_table_that_cannot_be_is_refused_before_anything_is_played():
    class Blind(Coin):
        measures = ()

    class Seeded(Coin):
        parameters = (*Coin.parameters, Parameter("seed", "Seed of the coin", 1))

    with pytest.raises(LocalError, match="Blind has no measures: list what its runs return"):
        nonsuch.study.run(Blind)
    with pytest.raises(LocalError, match="a parameter cannot be called 'seed'"):
        nonsuch.study.run(Seeded)


def test_a_value_of_another_type_is_told():
    point = Point(chance=0.5, side="heads")
    with pytest.raises(LocalError, match="side must be a number, not 'heads'"):
        point.number("side")
    with pytest.raises(LocalError, match=r"chance must be a whole number, not 0\.5"):
        point.count("chance")
    with pytest.raises(LocalError, match=r"chance must be a word, not 0\.5"):
        point.word("chance")


def test_a_table_says_that_theory_does_not_hold():
    wins, time = nonsuch.study.run(Coin, chance=0, processes=1)
    assert (wins["value"], wins["theory"], wins["note"]) == (0, 0, "")
    assert (time["value"], time["theory"], time["z"]) == (None, None, None)
    assert time["note"] == "theory does not hold: no wins"


def test_a_study_without_results_leaves_no_file_and_one_without_a_folder_says_so(tmp_path):
    path = tmp_path / "state" / "study.jsonl"
    with Checkpoint(path, []):
        assert path.exists()
    assert not path.exists()
    path.touch()
    with pytest.raises(LocalError, match=re.escape(f"cannot write {path / 'more'}")):
        Checkpoint(path / "more", [])


def test_an_experiment_without_any_value_ends():
    (row,) = nonsuch.study.run(Broken(Run({"share": Ratio(0, 0)}, 1)), processes=1)
    assert (row["value"], row["runs"]) == (None, 80)


def test_short_runs_have_fewer_blocks_and_leave_the_experiment_as_it_was():
    stale = find_experiment("stale")
    (row,) = nonsuch.study.run(stale, delay=60, blocks=1e3, precision=0.02, processes=1)
    assert (row["runs"], row["blocks"], stale.blocks) == (10, 10_000, 50_000)
    assert abs(row["z"]) < 4


def test_impossible_wishes_are_refused():
    with pytest.raises(LocalError, match="blocks must lie between 1,000 and 1,000,000, not 10"):
        nonsuch.study.run("stale", blocks=10)
    with pytest.raises(LocalError, match="no length to choose"):
        nonsuch.study.run(Coin, blocks=1000)
    with pytest.raises(LocalError, match="precision must be above 0"):
        nonsuch.study.run(Coin, precision=0)
    with pytest.raises(LocalError, match="the seed must lie between"):
        nonsuch.study.run(Coin, seed=-1)
    for wrong in ({"seed": [1, 2]}, {"processes": "2"}, {"precision": "1 %"}):
        with pytest.raises(LocalError, match=f"{next(iter(wrong))} must be"):
            nonsuch.study.run(Coin, **wrong)
    with pytest.raises(LocalError, match=r'write run\("selfish", strategy=Stubborn\(trail=2\)\)'):
        nonsuch.study.run(nonsuch.study.Stubborn(trail=2))
    for wrong in (type("WithoutBase", (), {}), None):
        with pytest.raises(LocalError, match="is no experiment: give a name"):
            nonsuch.study.run(wrong)


def test_the_time_left_is_not_negative_if_other_runs_overtake_the_first() -> None:
    class Overtaken(LocalRunner):
        def play(self, next_task):
            tasks = [next_task() for _ in range(2 * FIRST_RUNS)]
            return super().play([None, *tasks].pop)

    jobs = [PointJob(Coin(), points_of(Coin(), {})[0])]
    for progress in Study(jobs, None, 1).play(Overtaken(jobs)):
        assert progress.runs_left >= 0
        assert "-" not in progress.told
