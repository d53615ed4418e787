"""How a check runs any role: its steps, its clock, and the processes of a program."""

import asyncio
import os
import shutil
import signal
import socket
import sys
import time
from dataclasses import replace
from types import SimpleNamespace

import psutil
import pytest

from nonsuch import LocalError, Target, registry
from nonsuch.checking import Advice, Role, Wrong, step
from nonsuch.checking.results import details
from nonsuch.checking.trial import Setup, Trial
from nonsuch.extras.homework.cli.check import role_named
from nonsuch.extras.homework.grader_reports import gradescope_of, junit_of
from nonsuch.extras.homework.html_report import page_of
from nonsuch.extras.homework.runner import CheckOrder, check
from nonsuch.support.system.sockets import reset_at_close
from tests.extras.homework.checks import CROWD, assert_named, python
from tests.extras.homework.echoes import Echo, Fixed
from tests.helpers.needs import IPV6
from tests.helpers.ports import free_port, taken


def order(*habit, role=Echo, **options):
    return CheckOrder("echo", role, python("echo.py", *habit), **options)


def verdicts(report):
    return [(each.step, each.verdict, each.points) for each in report.steps]


@CROWD
async def test_each_habit_gets_one_verdict():
    expected = {
        "right": None,
        "daemon": None,
        "computes": None,
        "dozes": None,
        "lower": ("wrong", "capitals", "The letters are small."),
        "hangs": ("wrong", "answers", "No answer comes."),
        "crashes": ("wrong", "answers", "Your program has exited with code 1."),
        "shouts": ("wrong", "answers", "sends more than 16,777,216 bytes"),
        "floods": ("cannot tell", "answers", "The time limit of 3 s has expired."),
    }
    flood = order("floods", seconds_max=3, patience=9)
    orders = [flood if each == "floods" else order(each) for each in expected]
    reports = dict(zip(expected, await asyncio.gather(*map(check, orders)), strict=True))
    assert_named(reports, expected)
    assert [each.verdict for each in reports.values()] == [
        *["right"] * 4,
        *["wrong"] * 4,
        "cannot tell",
    ]
    assert "ValueError: no such" in reports["crashes"].steps[0].output
    assert len(reports["floods"].steps[0].output.removeprefix("…")) <= 2048


async def test_a_finding_has_its_evidence_and_blocks_later_steps():
    report = await check(order("lower", weights={"capitals": 1.5}))
    assert verdicts(report) == [
        ("answers", "right", 2),
        ("capitals", "wrong", 0),
        ("is-short", "skipped", 0),
    ]
    assert (report.points, report.points_max) == (2, 3.5)
    _, wrong, skipped = report.steps
    assert wrong.sent == wrong.came == r"hello\n"
    assert wrong.again.startswith("nonsuch check echo --only capitals -- ")
    assert skipped.text == "The step capitals must pass first."


async def test_one_step_runs_with_those_that_it_needs():
    report = await check(order(only=("capitals",)))
    assert verdicts(report) == [("answers", "right", 2), ("capitals", "right", 1)]


async def test_the_loop_runs_between_the_beginnings_of_steps():
    events = []

    class Starting(Role):
        @step("It starts")
        async def starts(self, trial):
            events.append("start")
            asyncio.get_running_loop().call_soon(events.append, "other work")

    await asyncio.gather(*(check(order(role=Starting)) for _ in range(3)))
    assert events == ["start", "other work"] * 3


async def test_a_program_that_has_ended_is_calm_also_on_a_busy_machine(monkeypatch):
    class Ending(Role):
        arguments = ("{port}",)

        @step("It is calm")
        async def calms(self, trial):
            await trial.start(trial.port())
            await trial.wait(lambda: None, 60)
            assert await trial.calms(0.5)

    times = psutil.cpu_times
    monkeypatch.setattr(psutil, "cpu_times", lambda: times()._replace(idle=0))
    if sys.platform == "linux":  # Only other systems must guess whether a program wants to run.
        monkeypatch.setattr(
            "nonsuch.support.system.process_activity.sys", SimpleNamespace(platform="darwin")
        )
    assert verdicts(await check(order("crashes", role=Ending))) == [("calms", "right", 1)]


async def test_advice_and_a_failure_of_the_checker_are_not_wrong():
    class Odd(Role):
        @step("")
        async def unwise(self, trial):
            raise Advice("Unwise.")

        @step("", unwise, advice=True)
        async def beyond(self, trial):
            raise Wrong("Beyond.", goes_on=True)

        @step("", beyond)
        async def broken(self, trial):
            raise KeyError("x")

        @step("", only_with="{target}")
        async def equal(self, trial):
            raise Wrong("Never.")

    report = await check(order(role=Odd))
    assert verdicts(report) == [
        ("unwise", "advice", 1),
        ("beyond", "advice", 0),
        ("broken", "cannot tell", 0),
        ("equal", "skipped", 0),
    ]
    assert (report.verdict, report.points_max) == ("cannot tell", 2)
    strict = await check(order(role=Odd, only=("beyond",), weights={"beyond": 3}))
    assert (strict.verdict, strict.points, strict.points_max) == ("wrong", 1, 4)


@pytest.mark.parametrize(
    ("command", "words"),
    [
        (python("echo.py", "imports"), "lacks the module numpy. Install it"),
        (("node", "-e", "require('no-such')"), "lacks the module no-such."),
        (("perl", "-e", "use No::Such"), "lacks the module No/Such."),
        (("sh", "-c", "no-such-compiler"), "lacks a command"),
    ],
)
async def test_what_this_machine_lacks_is_no_mistake(command, words):
    if not shutil.which(command[0]):
        pytest.skip(f"{command[0]} is not installed")
    report = await check(CheckOrder("echo", Echo, command))
    assert_named({0: report}, {0: ("cannot tell", "answers", words)})


@pytest.mark.posix
async def test_a_script_without_its_interpreter_is_no_mistake(tmp_path):
    (script := tmp_path / "echo").touch(0o755)
    script.write_text("#!/no/such/python\n")
    report = await check(CheckOrder("echo", Echo, (str(script),)))
    assert_named({0: report}, {0: ("cannot tell", "answers", "This machine cannot start")})


async def test_a_datagram_that_cannot_be_sent_is_no_mistake():
    class Sending(Role):
        @step("")
        async def sends(self, trial):
            (await trial.datagrams("peer")).send(b"", ("::1", trial.port()))
            raise Wrong("No answer comes.")

    report = await check(order(role=Sending))
    assert_named({0: report}, {0: ("cannot tell", "sends", "cannot reach your program at ::1")})


async def test_a_failure_of_psutil_ends_the_step_at_once(monkeypatch):
    answers = [(0, 0)] * 2
    monkeypatch.setattr(psutil.Process, "cpu_times", lambda _: answers.pop())
    report = await check(order("hangs"))
    assert_named({0: report}, {0: ("cannot tell", "answers", "The checker has failed: IndexError")})


async def test_a_step_that_is_cancelled_does_not_spoil_the_next_listener(tmp_path):
    first, second = (Trial(Setup((), tmp_path, Target(1), range(0), 1)) for _ in range(2))
    listening = asyncio.create_task(first.listen("pool"))
    await asyncio.sleep(0)
    listening.cancel()
    await asyncio.wait([listening])
    await first.close()
    with socket.create_connection(("127.0.0.1", (await second.listen("pool")).port)):
        await asyncio.wait_for(second.log.changed.wait(), 10)
        await second.close()


@pytest.mark.posix
@pytest.mark.parametrize("rounds", range(5))
async def test_a_call_at_the_end_of_a_step_leaves_no_open_socket(tmp_path, rounds):
    """asyncio needs several rounds of its loop for a call. The step may end in any of them."""
    trial = Trial(Setup((), tmp_path, Target(1), range(0), 1))
    with socket.create_connection(("127.0.0.1", (await trial.listen("pool")).port), 5) as call:
        for _ in range(rounds):
            await asyncio.sleep(0)
        await trial.close()
        with pytest.raises(ConnectionResetError):
            call.recv(1)


@IPV6
async def test_a_server_that_refuses_ipv4_is_reached():
    assert (await check(order("ipv6"))).verdict == "right"


async def test_a_program_that_still_computes_is_not_called_wrong():
    (result, *_) = (await check(order("computes", patience=0.1))).steps
    assert result.verdict == "cannot tell"
    assert "It is still computing" in result.text


@pytest.mark.posix
async def test_the_clock_stands_still_while_the_program_gets_no_processor(tmp_path):
    checking = asyncio.create_task(check(order("starves", folder=tmp_path)))
    while not (number := (path := tmp_path / "starved").exists() and path.read_text()):  # noqa: ASYNC110
        await asyncio.sleep(0.05)
    done, _ = await asyncio.wait([checking], timeout=2.5)  # Five times the limit of the step.
    assert not done
    os.kill(int(number), signal.SIGCONT)
    assert (await checking).verdict == "right"


async def test_a_step_is_repeated_if_the_checker_was_held_up():
    class Held(Echo):
        tries = 0

        @step("")
        async def answers(self, trial):
            await trial.start(trial.port())
            Held.tries += 1
            if Held.tries == 1:
                time.sleep(1.6)  # noqa: ASYNC251
                await trial.pause(0.1)
                raise Wrong("Too late.")

    assert (await check(order(role=Held, only=("answers",)))).verdict == "right"
    assert Held.tries == 2


async def test_a_program_that_cannot_run_twice_at_once_is_right(tmp_path):
    class Parallel(Echo):
        together = 3
        one, two, three = (
            replace(Echo.answers, name=name, needs=(Echo.answers,)) for name in "123"
        )

    report = await check(order("locks", role=Parallel, folder=tmp_path))
    assert [each.verdict for each in report.steps] == ["right"] * 6


async def test_no_child_stays(tmp_path):
    assert (await check(order("children", folder=tmp_path))).verdict == "right"
    numbers = [int((tmp_path / name).read_text()) for name in ("left", "bare")]
    running = {each.pid: each.info["status"] for each in psutil.process_iter(["status"])}
    assert {running.get(each, "zombie") for each in numbers} == {"zombie"}


async def test_a_fixed_port_is_free_again_at_once_and_a_taken_one_is_named():
    port = free_port()
    fixed = order(str(port), role=Fixed, port=port)
    assert [(await check(fixed)).verdict for _ in range(2)] == ["right"] * 2
    with taken(port):
        (result, *_) = (await check(fixed)).steps
    assert (result.verdict, result.text[:20]) == ("cannot tell", f"Port {port} is in use")


@pytest.mark.linux
@pytest.mark.parametrize(("habit", "waits"), [("reuses", False), ("right", True)])
async def test_a_closed_connection_at_a_fixed_port_costs_only_time(habit, waits, caplog):
    with socket.create_server(("127.0.0.1", port := free_port())) as server:
        caller = socket.create_connection(("127.0.0.1", port))
        server.accept()[0].close()
    with caller:
        checking = asyncio.create_task(check(order(habit, str(port), role=Fixed, port=port)))
        while not (checking.done() or "frees the port" in caplog.text):
            await asyncio.wait([checking], timeout=0.02)
        reset_at_close(caller)  # This frees the port, as the system does after a minute.
    assert ((await checking).verdict, "frees the port" in caplog.text) == ("right", waits)


CRASHES = {
    "panic: send on closed channel": ">>> {}\n\n" + "panic(0x4a)\n\t/a/error.go:7\n" * 200,
    "fatal error: concurrent map writes": "{}\n\n" + "main.f()\n\t/a/b.go:7\n" * 200,
    'Exception in thread "main" java.lang.StackOverflowError': "{}\n" + "\tat A.f(A.java)\n" * 200,
    "index out of bounds": "thread 'main' panicked at a.rs:2:5:\n{}\n" + "   1: a::f\n" * 300,
    "TypeError: f is not a function": "f()\n^\n\n{}\n" + "    at g (/a.js:1:1)\n" * 10,
}


@pytest.mark.parametrize("cause", CRASHES)
async def test_each_report_has_the_cause_that_comes_before_a_long_stack_trace(cause, tmp_path):
    (tmp_path / "trace").write_text(
        "Error: harmless\n" * 200 + "\n" * 9 + CRASHES[cause].format(cause)
    )
    command = sys.executable, "-S", "-c", "raise SystemExit(open('trace').read())"
    report = await check(CheckOrder("echo", Echo, command, tmp_path))
    result = report.steps[0]
    assert cause in result.error
    assert "harmless" not in result.output
    for text in (str(details(result)), page_of(report), gradescope_of(report), junit_of(report)):
        assert text.count(cause.rpartition('"')[2]) == 1


def test_no_points_depend_on_a_step_that_goes_beyond_the_task():
    names = [name for network in registry.own_declarations() for name in network.roles]
    assert len(names) == 9
    for each in (each for name in names for each in role_named(name).steps()):
        assert all(need.is_required for need in each.needs) or not each.is_required


def test_the_arguments_of_the_task_follow_a_command_without_placeholders():
    assert CheckOrder("echo", Echo, ("a", "{x}", "${port}")).words == (
        "a",
        "{x}",
        "${port}",
        "{port}",
    )
    assert CheckOrder("echo", Echo, ("a", "--at={address}")).words == ("a", "--at={address}")


@pytest.mark.parametrize(
    ("habit", "options", "words"),
    [
        ("", {"only": ("x",)}, "--only: there is no step 'x'; use answers, capitals, is-short"),
        ("", {"weights": {"x": 1}}, "--weights: there is no step 'x'"),
        ("", {"target": Target(5)}, "--target is of no use here"),
        ("", {"port": 5000}, "--port is of no use here"),
        ("{peers}", {}, "the role echo has no {peers}; it fills {address}, {port}"),
    ],
)
def test_an_invalid_order_is_refused(habit, options, words):
    with pytest.raises(LocalError) as refusal:
        order(habit, **options)
    assert words in str(refusal.value)
