"""A person's own node in a simulated network, as in `samples/quiet.py`.

Its file has a class `Node`. That is a core, and is made with the core that the member would have
had. So a few lines can change one habit of a miner, in any network.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from nonsuch.errors import LocalError
from nonsuch.node import Core, Effect, Event
from nonsuch.support.text.user_scripts import describe_mistake, load_script


class UserNode:
    """The class `Node` of a file, for the member `name`. Raises `LocalError` if it is unusable."""

    def __init__(self, path: Path, name: str) -> None:
        self.name, self.file = name, path.name
        node_class = getattr(load_script(path), "Node", None)
        if not isinstance(node_class, type):
            raise LocalError(f"{self.file} needs a class Node")
        for method in ("__init__", "handle", "deadline"):
            if getattr(node_class, method, None) is getattr(object, method, None):
                raise LocalError(f"the class Node of {self.file} needs a method {method}")
        self._make: Callable[[Core], Core] = node_class

    def wrap(self, honest: Core) -> Core:
        """The person's core for one start of the member."""
        return _GuardedCore(_call_user_code(self._make, honest))


class _GuardedCore:
    """A core whose mistakes become a `LocalError`, with their line."""

    def __init__(self, core: Core) -> None:
        self._core = core

    def handle(self, event: Event, now: float) -> list[Effect]:
        effects: object = _call_user_code(self._core.handle, event, now)
        if isinstance(effects, list) and all(isinstance(effect, Effect) for effect in effects):
            return effects
        raise LocalError(f"Node.handle must return a list of effects, not {effects!r:.80}")

    def deadline(self) -> float | None:
        at: object = _call_user_code(self._core.deadline)
        if at is None or isinstance(at, int | float):
            return at
        raise LocalError(f"Node.deadline must return a time or None, not {at!r:.80}")


def _call_user_code[T](function: Callable[..., T], *arguments: object) -> T:  # type: ignore[explicit-any]
    try:
        return function(*arguments)
    except Exception as error:
        raise LocalError(describe_mistake(error)) from error
