"""The settings of a contest, from the command line or a test."""

from __future__ import annotations

from typing import Annotated

from nonsuch.settings import COUNT, SECONDS, Setting, Settings

ZERO_BITS_MAX = 64
"""The hardest target that a lecturer can set. All computers of a university would need years."""


class ContestSettings(Settings, frozen=True):
    """The settings of a contest. Times are in seconds."""

    block_seconds: Annotated[float, SECONDS.with_help("Intended block interval, in seconds")] = 10.0
    """The contest adjusts the zero bits so that the class finds a block about this often."""

    zero_bits: Annotated[
        int,
        Setting(
            "Difficulty in leading zero bits; 0 adjusts it automatically",
            least=0,
            most=ZERO_BITS_MAX,
        ),
    ] = 0
    """A constant number instead of one that adapts."""

    task: Annotated[int, Setting("Task to begin with, 1 to 4", least=1, most=4)] = 1
    """The first task if the journal has none: find, mine, fast, attack."""

    takes_free_names: bool = True
    """Whether people without a code may choose a name."""

    marks_all: bool = False
    """Whether browsers and `nonsuch miner` play for marks too, on the chain of all others."""

    points_max: tuple[int, ...] = (0, 0, 0, 0)
    """For each task, the points that a person can get in a round; 0 for no maximum."""

    adds_start: bool = True
    """Whether the contest first adds a random block, so that students cannot mine before it."""

    people_max: Annotated[int, COUNT] = 1000
    """Players that choose their own name, without a list; the contest refuses further ones."""

    connections_max: Annotated[int, COUNT] = 2000
    """Connections at once; the contest refuses further ones."""

    block_characters_max: Annotated[int, COUNT] = 200
    """Longest text of a block."""

    connections_each: Annotated[int, COUNT] = 4
    """Connections of one person at once."""

    lines_second: Annotated[int, COUNT] = 20
    """Lines a second that one person may send, over all its connections."""

    wrong_codes_minute: Annotated[int, COUNT] = 10
    """Wrong codes a minute that may come from one address."""

    strangers_each: Annotated[int, COUNT] = 100
    """Connections from one address that have not said hello; a new one replaces the oldest."""

    hello_seconds: Annotated[float, SECONDS] = 600.0
    """A connection must say hello within this time. Students type it by hand."""

    error_budget: Annotated[int, COUNT] = 1000
    """The contest closes a connection whose invalid bytes cost more."""
