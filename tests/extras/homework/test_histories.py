"""Random histories: their seeds, the shortest one that fails, and their points."""

from nonsuch.checking import Role, Wrong, history_step, step
from nonsuch.checking.results import details
from nonsuch.extras.homework.grader_reports import gradescope_of
from nonsuch.extras.homework.html_report import page_of
from nonsuch.extras.homework.runner import CheckOrder, check
from tests.extras.homework.checks import assert_named, python
from tests.extras.homework.echoes import Echo


def letters(random):
    return random.choices("abcdefgh", k=12)


def role_that(fails, *, is_first_wrong=False, possible=tuple):
    class Letters(Role):
        together = 2

        @step("")
        async def first(self, trial):
            if is_first_wrong:
                raise Wrong("The first step fails.")

        @history_step("", draw=letters, possible=possible, count=4, weight=3)
        async def histories(self, trial, history):
            if fails("".join(history)):
                raise Wrong(f"It fails for {''.join(history)}.")

    return Letters


async def checked(role, **options):
    return await check(CheckOrder("letters", role, ("program",), **options))


def has_b_before_a(history):
    return "a" in history.partition("b")[2]


async def test_a_failure_has_its_seed_and_the_shortest_history():
    report = await checked(role_that(has_b_before_a))
    result = report.steps[1]
    assert (report.points, result.text, result.history) == (1, "It fails for ba.", ("b", "a"))
    assert details(result) == [
        f"seed    {result.seed}",
        "history 1. b",
        "        2. a",
        f"again   nonsuch check letters --only histories --seed {result.seed} -- program",
    ]
    assert "1. b\n2. a" in page_of(report)
    assert "history 1. b" in gradescope_of(report)


async def test_each_run_plays_the_same_histories_and_a_seed_begins_with_its_own():
    first, second, third = [], [], []
    await checked(role_that(first.append))
    await checked(role_that(second.append))
    await checked(role_that(third.append), seed=4)
    assert first == second
    assert len(set(first)) == 4
    assert first[0] == "bggcddfgaagd"
    assert set(first) & set(third) == {first[3]} == {third[0]}


async def test_a_shorter_history_has_only_events_that_can_happen():
    def begins_with_b(history):
        return history[history.index("b") :] if "b" in history else ()

    role = role_that(lambda history: "a" in history, possible=begins_with_b)
    assert (await checked(role)).steps[1].history == ("b", "a")


async def test_a_failure_that_does_not_come_again_costs_no_points():
    failures = [True]
    report = await checked(role_that(lambda _: failures and failures.pop()))
    assert (report.verdict, report.points, failures) == ("right", 4, [])


async def test_one_mistake_gives_one_message_and_a_rule_without_points_costs_none():
    role = role_that(has_b_before_a, is_first_wrong=True)
    _, result = (await checked(role)).steps
    assert (result.verdict, result.text) == ("skipped", "The step first must pass first.")
    assert (await checked(role, weights={"first": 0})).points == 3
    assert (await checked(role_that(lambda _: False, is_first_wrong=True))).points == 3


async def test_an_endless_loop_is_wrong_if_the_answer_needs_no_such_time():
    def limited(**options):
        class Limited(Echo):
            limits_computing = True

            @step("")
            async def answers(self, trial):
                await trial.start(port := trial.port())
                (await trial.connect("client", port)).send(b"hello\n")
                await trial.expect(lambda: None, "No answer.", idle=0.2, seconds=0.4, **options)

        return check(CheckOrder("echo", Limited, python("echo.py", "spins"), only=("answers",)))

    loop = ("wrong", "answers", "Look for an endless loop")
    slow = ("cannot tell", "answers", "may only be slow")
    reports = {
        "no search": await limited(),
        "short search": await limited(searches=True, hashes=100),
        "long search": await limited(searches=True, hashes=10**6),
        "any search": await limited(searches=True),
    }
    assert_named(reports, dict(zip(reports, (loop, loop, slow, slow), strict=True)))
