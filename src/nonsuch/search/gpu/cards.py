"""The cards of this machine: those of all drivers, each once, and those that people chose."""

from __future__ import annotations

import os
from collections import Counter
from collections.abc import Sequence
from typing import Self

from nonsuch.errors import KernelUnavailable, LocalError
from nonsuch.search.gpu.cuda import Cuda
from nonsuch.search.gpu.driver import Card, Driver, card_label
from nonsuch.search.gpu.process import DriverFailed, GpuProcess
from nonsuch.search.gpu.visibility import NO_CARD, hiding_variable
from nonsuch.search.gpu.webgpu import WebGpu
from nonsuch.support.system.gpu_access import missing_gpu_advice

LIST_SECONDS_MAX = 30.0
"""How long it may take to start a process and to find the GPUs: some 30 times the usual time."""

NUMBER_DIGITS_MAX = 2
"""A longer number in a choice is a part of a name, such as 4090. A shorter one never is: a missing
card 3 must not become the model 3090."""

DRIVERS: Sequence[type[Driver]] = Cuda, WebGpu


class Cards:
    """The `cards` of all drivers, and the `problems` that keep others from the list.

    People know a card by its number in that list, from 1 on. `unmatched` are the problems of cards
    that are left out, though they may be ours.

    Each driver is asked in a process of its own, so one that crashes hides no card of the other.
    These processes end with the `with` block, except those that `take_process` has given away.
    """

    def __init__(self) -> None:
        self.cards: list[Card] = []
        self.problems: list[str] = []
        self.unmatched: list[str] = []
        self._processes: dict[type[Driver], GpuProcess] = {}

    def __enter__(self) -> Self:
        try:
            listed = self._ask_drivers()
            self.cards = each_once(listed[Cuda], self._visible(listed[WebGpu], listed[Cuda]))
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
        if listed[WebGpu] and all(card.is_software for card in listed[WebGpu]):
            self.problems.append(f"{WebGpu.title} finds only software: {missing_gpu_advice()}")
        return listed

    def _visible(self, cards: list[Card], of_cuda: Sequence[Card]) -> list[Card]:
        """Those cards of WebGPU that cannot belong to other jobs."""
        for maker, count in Counter(card.maker for card in cards).items():
            if variable := hiding_variable(maker, count):
                cards = [card for card in cards if card.maker != maker]
                if not any(card.maker == maker for card in of_cuda):
                    self._note_hidden(maker, variable)
        return cards

    def _note_hidden(self, maker: str, variable: str) -> None:
        value = os.environ[variable]
        problem = f"the GPUs of {maker} are left out: {variable} is {value[:80]!r}"
        if value not in NO_CARD:
            problem += (
                f", and {WebGpu.title} cannot find out which cards that means; if all are yours,"
                " unset it and choose with --device"
            )
            self.unmatched.append(problem)
        self.problems.append(problem)

    def take_process(self, card: Card) -> GpuProcess:
        """A process for this card alone. Raises `LocalError` if the system starts no more."""
        return self._processes.pop(card.driver, None) or GpuProcess()

    def chosen(self, choice: str) -> dict[int, Card]:
        """The cards that people chose, by number: numbers or parts of names, between commas.

        `all` or no choice means all cards except software ones. Raises `KernelUnavailable` if this
        machine has no such card, and `LocalError` for a choice that fits no card.
        """
        parts = (part.strip() for part in (choice or "all").split(","))
        return {number: card for part in parts for number, card in self._matching(part)}

    def _matching(self, part: str) -> list[tuple[int, Card]]:
        numbered, word = [*enumerate(self.cards, 1)], part.casefold()
        if word == "all":
            matching = [(number, card) for number, card in numbered if not card.is_software]
        elif word.isdecimal() and len(word.lstrip("0")) <= NUMBER_DIGITS_MAX:
            matching = [(n, card) for n, card in numbered if str(n) == word.lstrip("0")]
        else:
            matching = [(n, card) for n, card in numbered if word and word in card.name.casefold()]
        if not matching:
            raise self._refusal(part)
        return matching

    def _refusal(self, part: str) -> LocalError:
        if not self.cards:
            return KernelUnavailable(". ".join(["no GPU can be used", *self.problems]))
        if part.casefold() == "all":
            text = f"the only GPU is software ({self.cards[0].name}); --device 1 uses it anyway"
            return KernelUnavailable(". ".join([text, *self.problems]))
        names = ", ".join(card_label(number, card) for number, card in enumerate(self.cards, 1))
        has_hardware = not all(card.is_software for card in self.cards)
        text = f"there is no GPU {part[:80]!r}; choose from {names}"
        return LocalError(". ".join([text, *(self.unmatched if has_hardware else self.problems)]))


def each_once(of_cuda: Sequence[Card], of_webgpu: Sequence[Card]) -> list[Card]:
    """The cards of CUDA, and then the others.

    If CUDA lists any card, it knows all of NVIDIA, and Vulkan's are only their fallbacks.
    """
    if not of_cuda:
        return [*of_webgpu]
    twins = [card for card in of_webgpu if card.maker == "NVIDIA"]
    others = [card for card in of_webgpu if card not in twins]
    cards = []
    for card in of_cuda:
        twin = next((other for other in twins if other.name == card.name), None)
        twins = [other for other in twins if other is not twin]
        cards.append(card._replace(fallback=twin))
    return cards + others
