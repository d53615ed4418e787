"""What a driver is: one way to reach GPUs. There are two, `cuda.py` and `webgpu.py`.

A call that reaches a card may block, may raise anything, and may end its process. So `process.py`
makes all such calls in a worker. The process, its watchdog, the format of a job and the check of
new code are the same for all drivers.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from typing import ClassVar, NamedTuple

from nonsuch.errors import KernelUnavailable
from nonsuch.search.trace.hashes.algorithm import Algorithm
from nonsuch.search.trace.layouts import Layout

Run = Callable[[bytes, int], bytes]
"""Searches a job with a number of workgroups, and returns the buffer `found`. One thread at a time
calls it."""

Reserve = Callable[[int, Sequence[bytes]], Run]
"""Compiled code. It reserves buffers for jobs of up to this many bytes, and for the tables of the
rows and of each word that varies. What is not referred to any more is freed."""


class Card(NamedTuple):
    """A GPU that `driver` can open. `is_software` if it is only a program for the processor.

    `number` is its index in the driver's list, which has the same order in all processes.
    """

    name: str
    driver: type[Driver]
    driver_name: str
    number: int
    is_software: bool = False
    maker: str = ""
    """NVIDIA, AMD or Intel; empty for others."""
    features: frozenset[str] = frozenset()
    """What its driver needs to know for `serves` and `usual_variant`."""
    fallback: Card | None = None
    """The same card with another driver, for the case that this one cannot open it."""


def card_label(number: int, card: Card) -> str:
    """What logs and answers call a card. The `number` is that of `--device`, not the driver's."""
    return f"{number} ({card.name})"


class CardInUse(KernelUnavailable):
    """The card is reserved for another program or use, so no other driver may take it either."""


class Driver(ABC):
    """An open card. The static methods need none, and only `cards` calls the system."""

    title: ClassVar[str]
    """What messages call it."""

    variants: ClassVar[Sequence[str]]
    """The names of its ways to write code. Their rates rise up to one of them, and then fall."""

    @staticmethod
    @abstractmethod
    def check_installed() -> None:
        """Raise `KernelUnavailable` if it is not worth a process to ask for `cards`."""

    @staticmethod
    @abstractmethod
    def cards() -> list[Card]:
        """One or more cards of this machine, each once. Otherwise it raises, with the cause."""

    @staticmethod
    @abstractmethod
    def serves(card: Card, algorithm: Algorithm) -> bool:
        """Whether it has code for the layouts of this function."""

    @staticmethod
    @abstractmethod
    def usual_variant(card: Card) -> str:
        """The variant to use until they are timed."""

    @staticmethod
    @abstractmethod
    def source(layout: Layout, variant: str) -> str:
        """The text of the code."""

    @abstractmethod
    def __init__(self, card: Card) -> None:
        """Open the card."""

    @abstractmethod
    def compile(self, source: str) -> Reserve:
        """Compile a `source` for this card."""
