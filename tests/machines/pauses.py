"""A model of a pause. The processes stand still, and the system's clock goes on."""

import contextlib
from collections.abc import Iterable, Iterator

import psutil

from tests.helpers import controls

ROUNDS_MAX = 10
"""A process may start another one before it is frozen."""


@contextlib.contextmanager
def paused(numbers: Iterable[int], *, with_children: bool = True) -> Iterator[None]:
    """Freeze these processes for the block.

    `with_children`, it is a paused virtual machine, or a laptop with Windows that sleeps. Without,
    it is Ctrl-Z for a command whose children have process groups of their own. The parents continue
    first, so that they may judge their children before these can answer.
    """
    numbers, frozen = list(numbers), []
    try:
        for _ in range(ROUNDS_MAX):
            found = [*numbers, *(_descendants(numbers) if with_children else ())]
            if not (new := [each for each in found if each not in frozen]):
                break
            for number in new:
                controls.freeze(number)
                frozen.append(number)
        yield
    finally:
        for number in frozen:
            controls.thaw(number)


def _descendants(numbers: list[int]) -> Iterator[int]:
    for number in numbers:
        with contextlib.suppress(psutil.NoSuchProcess):
            yield from (each.pid for each in controls.descendants(number))
