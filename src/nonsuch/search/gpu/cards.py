"""The cards of this machine: those of all drivers, each once, and those that people chose."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from typing import Self

from nonsuch.errors import KernelUnavailable, LocalError
from nonsuch.search.gpu.cuda import VISIBLE_VARIABLE, Cuda
from nonsuch.search.gpu.driver import Card, Driver
from nonsuch.search.gpu.process import DriverFailed, GpuProcess
from nonsuch.search.gpu.webgpu import WebGpu

LIST_SECONDS_MAX = 30.0
"""How long it may take to start a process and to find the GPUs: some 30 times the usual time."""

DRIVERS: Sequence[type[Driver]] = Cuda, WebGpu


class Cards:
    """The `cards` of all drivers, and the `problems` of the drivers that list none.

    Each driver is asked in a process of its own, so one that crashes hides no card of the other.
    These processes end with the `with` block, except those that `take_process` has given away.
    """

    def __init__(self) -> None:
        self.cards: list[Card] = []
        self.problems: list[str] = []
        self._processes: dict[type[Driver], GpuProcess] = {}

    def __enter__(self) -> Self:
        try:
            self.cards = each_once(self._ask_drivers())
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        for process in self._processes.values():
            process.end()

    def _ask_drivers(self) -> dict[type[Driver], list[Card]]:
        listed: dict[type[Driver], list[Card]] = {driver: [] for driver in DRIVERS}
        for driver in DRIVERS:
            try:
                driver.check_installed()
                process = self._processes[driver] = GpuProcess()
                listed[driver] = process.ask(driver.cards, LIST_SECONDS_MAX)
            except (DriverFailed, LocalError) as reason:
                self.problems.append(f"{driver.title} finds no GPU: {reason}")
        return listed

    def take_process(self, card: Card) -> GpuProcess:
        """A process for this card alone. Raises `LocalError` if the system starts no more."""
        return self._processes.pop(card.driver, None) or GpuProcess()

    def chosen(self, choice: str) -> list[Card]:
        """The cards that people chose: numbers from 1 on, or parts of names, between commas.

        An empty choice means all cards except software ones. Raises `KernelUnavailable` if this
        machine has no such card, and `LocalError` for a choice that fits no card.
        """
        if choice and self.cards:
            return [card for part in choice.split(",") for card in self._matching(part.strip())]
        if hardware := [card for card in self.cards if not card.is_software]:
            return hardware
        names = ", ".join(card.name for card in self.cards)
        software = f"the only GPU is software ({names}); --device uses it anyway"
        raise KernelUnavailable(
            ". ".join([software if names else "no GPU can be used", *self.problems])
        )

    def _matching(self, part: str) -> list[Card]:
        numbered = [*enumerate(self.cards, 1)]
        if part.isdecimal():
            matching = [card for number, card in numbered if str(number) == part.lstrip("0")]
        else:
            matching = [
                card for card in self.cards if part and part.casefold() in card.name.casefold()
            ]
        if not matching:
            names = ", ".join(f"{number} ({card.name})" for number, card in numbered)
            message = f"there is no GPU {part[:80]!r}; choose from {names}"
            has_hardware = not all(card.is_software for card in self.cards)
            raise LocalError(message if has_hardware else ". ".join([message, *self.problems]))
        return matching


def each_once(listed: Mapping[type[Driver], Sequence[Card]]) -> list[Card]:
    """The cards of CUDA, and then the others.

    If CUDA lists any card, it knows all of NVIDIA, and Vulkan's are only their fallbacks. Vulkan
    has no identifier that CUDA has too, so it gets none if some cards may belong to other jobs.
    """
    is_restricted = VISIBLE_VARIABLE in os.environ
    if not (listed[Cuda] or is_restricted):
        return [*listed[WebGpu]]
    twins = [card for card in listed[WebGpu] if card.is_nvidia and not is_restricted]
    cards = []
    for card in listed[Cuda]:
        twin = next((other for other in twins if other.name == card.name), None)
        twins = [other for other in twins if other is not twin]
        cards.append(card._replace(fallback=twin))
    return cards + [card for card in listed[WebGpu] if not card.is_nvidia]
