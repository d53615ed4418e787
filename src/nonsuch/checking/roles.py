"""A role: the steps that check one kind of program, and the arguments that its task gives it."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from random import Random
from typing import ClassVar, cast

from nonsuch.checking.histories import Histories, History
from nonsuch.checking.trial import Trial
from nonsuch.errors import LocalError
from nonsuch.work.target import Target


@dataclass(frozen=True, eq=False)
class Step:
    """A method of a role that `step` or `history_step` has marked."""

    name: str
    claim: str
    run: Callable[[Role, Trial, History], Awaitable[None]]
    needs: tuple[Step, ...]
    is_required: bool
    weight: float
    only_with: str
    histories: Histories | None = None


def step[R: Role](
    claim: str, *needs: Step, advice: bool = False, weight: float = 1, only_with: str = ""
) -> Callable[[Callable[[R, Trial], Awaitable[None]]], Step]:
    """Mark a method as a step. `claim` says in a few words what a right program does.

    The step is skipped unless the steps that it `needs` have passed, so that one mistake gives one
    message. With `advice` it goes beyond the task, and has no points. With `only_with`, such as
    "{target}", it applies only to commands that contain this placeholder.
    """

    def marked(method: Callable[[R, Trial], Awaitable[None]]) -> Step:
        def run(role: Role, trial: Trial, _history: History) -> Awaitable[None]:
            return method(cast(R, role), trial)

        points = 0 if advice else weight
        return Step(_step_name(method.__name__), claim, run, needs, not advice, points, only_with)

    return marked


def history_step[R: Role, E](
    claim: str,
    *needs: Step,
    draw: Callable[[Random], Sequence[E]] | Sequence[Callable[[Random], Sequence[E]]],
    possible: Callable[[Sequence[E]], Sequence[E]] = tuple,
    count: int,
    weight: float = 1,
) -> Callable[[Callable[[R, Trial, Sequence[E]], Awaitable[None]]], Step]:
    """Mark a method as a step that plays `count` random histories, each in a trial of its own.

    `draw` makes the events of a history; the `str` of an event is a sentence for students. The
    check removes events from a failing history, and `possible` then drops those that cannot happen.
    Put this step after the required ones: if one of them is wrong, a failure here is not reported.

    If `draw` is a list of functions, they take turns, so that each check has each kind of history.
    """

    def marked(method: Callable[[R, Trial, Sequence[E]], Awaitable[None]]) -> Step:
        run = cast(Callable[[Role, Trial, History], Awaitable[None]], method)
        playable = cast(Callable[[Sequence[object]], Sequence[object]], possible)
        histories = Histories([draw] if callable(draw) else draw, playable, count)
        return Step(_step_name(method.__name__), claim, run, needs, True, weight, "", histories)

    return marked


def _step_name(method: str) -> str:
    return method.strip("_").replace("_", "-")


class Role:
    """The base of all roles. Each check has one object, in which steps keep what later ones need.

    - `arguments` are those of the task, such as `("-p", "{port}")`. They follow a command that has
      no placeholder of its own.
    - `placeholders` are further ones that each step fills, if a command has them.
    - `usual_port` is the port that the task prescribes, and `ports` counts it and those after it.
    - `usual_target` is the task's target; None if `--target` has no meaning. `hardest_target`
      and `easiest_target` are the limits for `--target`.
    - `together` is the number of steps that may run at once, each with a process of its own.
    - `limits_computing` makes an endless loop wrong; see `Trial.expect`.
    """

    arguments: ClassVar[tuple[str, ...]] = ()
    placeholders: ClassVar[tuple[str, ...]] = ("{address}", "{port}")
    usual_port: ClassVar[int] = 0
    ports: ClassVar[int] = 1
    usual_target: ClassVar[Target | None] = None
    hardest_target: ClassVar[Target | None] = None
    easiest_target: ClassVar[Target | None] = None
    together: ClassVar[int] = 1
    limits_computing: ClassVar[bool] = False

    @classmethod
    def steps(cls) -> list[Step]:
        """All steps, in the order of their methods."""
        members = {name: value for base in cls.__mro__[::-1] for name, value in vars(base).items()}
        return [value for value in members.values() if isinstance(value, Step)]

    @classmethod
    def named(cls, name: str, option: str) -> Step:
        """The step of this name. For an unknown name, a `LocalError` names the option."""
        steps = {known_step.name: known_step for known_step in cls.steps()}
        if name not in steps:
            raise LocalError(f"{option}: there is no step {name[:80]!r}; use {', '.join(steps)}")
        return steps[name]
