"""Real processes stand still for longer than their time limits, and then go on with their work.

Each story is a generator. It starts processes, yields the pause, and then checks what follows. All
stories share one pause, since a frozen process costs nothing. `NONSUCH_TESTS_PAUSE=150` sets its
seconds, and adds the other commands of `test_commands.py`.
"""

import contextlib
import os
import shlex
import subprocess
import sys
import time
from functools import partial
from pathlib import Path

import psutil
import pytest

from nonsuch import registry
from nonsuch.scenarios.plans import Plan
from nonsuch.search.gpu.process import ANSWER_SECONDS_MAX, WATCH_SECONDS
from tests.helpers import controls
from tests.helpers.ports import free_ports
from tests.machines.pauses import paused
from tests.machines.test_commands import CONTROLLED, STORIES, TROUBLE
from tests.manual.test_readme import ROOT
from tests.processes.conftest import Network
from tests.processes.test_up import HAPPENS_SECONDS, Command

pytestmark = [pytest.mark.linux, pytest.mark.slow, pytest.mark.timeout(1800)]

CHOSEN_SECONDS = os.environ.get("NONSUCH_TESTS_PAUSE")
PAUSE_SECONDS = float(CHOSEN_SECONDS or ANSWER_SECONDS_MAX + 1)


class Stage(contextlib.ExitStack):
    """The folder and the processes of one story."""

    def __init__(self, folder: Path) -> None:
        super().__init__()
        self.folder, self.ports, self.commands = folder, free_ports(6), []
        (folder / "src").symlink_to(ROOT / "src")
        (folder / "nobody.txt").write_text("0\n")
        (folder / "names.csv").write_text("Name\nAda Lovelace\nAlan Turing\n")

    def type(self, line: str, prints: str = "") -> Command:
        """Start a command, and wait until it prints these words."""
        command = Command(self.folder, *shlex.split(line.format(*self.ports)))
        self.commands.append(self.enter_context(contextlib.closing(command)))
        if prints:
            command.wait_for_line(lambda printed: prints in printed)
        return command

    def script(self, code: str, *arguments: str) -> subprocess.Popen[str]:
        """Start a script, and wait for its first line."""
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        command = [sys.executable, "-c", code, *arguments]
        script = self.enter_context(subprocess.Popen(command, cwd=self.folder, text=True, **pipes))
        self.callback(script.kill)
        assert script.stdout.readline() == "waiting\n"
        return script


def output_of(script: subprocess.Popen[str]) -> str:
    return script.communicate(timeout=HAPPENS_SECONDS)[0].strip()


def until(is_so) -> None:
    end = time.monotonic() + HAPPENS_SECONDS
    while not is_so():
        assert time.monotonic() < end
        time.sleep(0.01)


GPU = """
from functools import partial
from nonsuch.search.gpu.process import ANSWER_SECONDS_MAX, GpuProcess
process = GpuProcess()
process.ask(int, 600)
print("waiting", flush=True)
print(process.ask(partial(eval, "open('answer').read()"), ANSWER_SECONDS_MAX))
"""


def gpu(stage: Stage):
    """The driver answers only after the watcher has looked at it again."""
    os.mkfifo(stage.folder / "answer")
    script = stage.script(GPU)
    with (stage.folder / "answer").open("w") as answer:  # The call has begun.
        yield paused([script.pid])
        time.sleep(2 * WATCH_SECONDS)
        answer.write("a nonce")
    assert output_of(script) == "a nonce"


CLIENT = """
import sys, nonsuch
with nonsuch.Client(sys.argv[1], timeout=9) as client:
    print("waiting", flush=True)
    input()
    print("asking", flush=True)
    print(client.statistics().jobs)
"""


def call_of_a_client(stage: Stage):
    network = stage.enter_context(contextlib.closing(Network(stage.folder)))
    pool = network.pool()
    script = stage.script(CLIENT, network.address)
    pool.freeze()
    print(file=script.stdin, flush=True)
    assert script.stdout.readline() == "asking\n"
    until(lambda: psutil.Process(script.pid).status() == psutil.STATUS_SLEEPING)
    yield paused([script.pid, pool.process.pid])
    assert output_of(script) == "0"


LOCAL_POOL = """
import nonsuch
with nonsuch.LocalPool(miners=2) as pool:
    job = pool.submit("Alice pays Bob 44", upto=9_999_999)
    print("waiting", flush=True)
    print(job.result().nonce)
"""


def local_pool(stage: Stage, *, with_children: bool):
    script = stage.script(LOCAL_POOL)
    yield paused([script.pid], with_children=with_children)
    assert output_of(script).endswith("8573337")


def demo(stage: Stage, *, with_children: bool):
    command = stage.type("up --demo", "the lowest hash")
    yield paused([command.process.pid], with_children=with_children)
    command.wait_for_line(lambda printed: "8573337" in printed)
    assert command.process.wait(HAPPENS_SECONDS) == 0


def network(stage: Stage, name: str, *, with_children: bool):
    """No node has ended, and the dashboard can still start another one."""
    if name == "bitcoin":
        pytest.importorskip("pbk")
    declared = registry.find(name)
    up = stage.type(CONTROLLED[name] + " --port {0}")
    up.open()
    up.wait_for_line(lambda printed: printed == "Ctrl-C stops it")
    nodes = up.children
    yield paused([up.process.pid], with_children=with_children)
    up.do("nodes", {"role": declared.load(declared.plan, Plan).role})
    assert controls.living(nodes) == set(nodes)
    up.stop()


def commands(stage: Stage, name: str):
    """The pause comes after the last command of the story that keeps running."""
    if "bitcoin" in name:
        pytest.importorskip("pbk")
    lines, running = STORIES[name], []
    last = max(number for number, line in enumerate(lines) if line.code is None)
    for number, line in enumerate(lines):
        command = stage.type(line.typed, line.prints)
        if line.code is None:
            running.append(command)
        else:
            assert command.process.wait(HAPPENS_SECONDS) == line.code, (line, command.lines)
        if number == last:
            yield paused(each.process.pid for each in running)
    for command in reversed(running):
        command.stop()


def both_ways(name: str, story) -> dict:
    """The machine is paused, or the user presses Ctrl-Z."""
    return {
        f"{name}, paused machine": partial(story, with_children=True),
        f"{name}, Ctrl-Z": partial(story, with_children=False),
    }


CASES = {
    "a GPU": gpu,
    "a call of a client": call_of_a_client,
    **both_ways("LocalPool", local_pool),
    "up --demo": partial(demo, with_children=True),
    **both_ways("up --control", partial(network, name="pool")),
    "pool": partial(commands, name="pool"),
}
if CHOSEN_SECONDS:
    CASES["up --demo, Ctrl-Z"] = partial(demo, with_children=False)
    for name, line in CONTROLLED.items():
        CASES |= both_ways(line, partial(network, name=name))
    for name, lines in STORIES.items():
        if any(line.code is None for line in lines):
            CASES[name] = partial(commands, name=name)


@pytest.fixture(scope="module")
def frozen(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory):
    """For each chosen case: a function that ends its pause, and plays the rest of its story."""

    def go_on(stage: Stage, story, pause: contextlib.ExitStack, end: float) -> None:
        with stage:
            time.sleep(max(0.0, end - time.monotonic()))
            pause.close()
            next(story, None)
        printed = (line for each in stage.commands for line in each.lines)
        assert list(filter(TROUBLE.search, printed)) == []

    tests = (
        each for each in request.session.items if getattr(each, "module", None) is request.module
    )
    with contextlib.ExitStack() as stages, pytest.MonkeyPatch.context() as patch:
        patch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)
        cases = {}
        for name in (each.callspec.params["case"] for each in tests):
            stage = stages.enter_context(Stage(tmp_path_factory.mktemp("pause")))
            story, pause = CASES[name](stage), contextlib.ExitStack()
            try:
                pause.enter_context(next(story))
            except (AssertionError, pytest.skip.Exception) as error:  # It concerns only this case.
                stage.close()
                cases[name] = partial(story.throw, error)
                continue
            stage.enter_context(pause)
            cases[name] = partial(go_on, stage, story, pause, time.monotonic() + PAUSE_SECONDS)
        yield cases


@pytest.mark.parametrize("case", CASES)
def test_the_work_goes_on_after_a_pause(frozen, case: str) -> None:
    frozen[case]()
