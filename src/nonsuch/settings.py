"""Settings of nodes: each is declared once, with its type, default, range and words for people.

    class PoolSettings(Settings, frozen=True):
        lease_seconds: Annotated[float, Setting("Seconds until a lease ends", above=0)] = 3.0

The class checks the range when a program makes its settings. The command line makes an option of
the same field (`nonsuch.cli.options.options_of`).
"""

from __future__ import annotations

import functools
import math
from typing import Annotated, NamedTuple, get_args, get_origin, get_type_hints

import msgspec

from nonsuch.errors import LocalError, check_text
from nonsuch.support.text.quantities import check_bounds


class Setting(NamedTuple):
    """What people should know about a setting, and its range.

    `metavar` stands for the value in the help. `usual` says what a node does without a value, if
    the default is not a value that people type.
    """

    help: str = ""
    metavar: str = "N"
    usual: str = ""
    above: float | None = None
    least: float | None = None
    most: float | None = None

    def with_help(self, text: str) -> Setting:
        """A setting with this range and metavar, and the text as its help."""
        return self._replace(help=text)

    def check(self, value: float, what: str) -> None:
        """Raise `LocalError` for a number outside the range."""
        if self.above is not None and not self.above < value < math.inf:
            raise LocalError(f"{what} must be above {self.above:g}, not {value:g}")
        if not abs(value) < math.inf:
            raise LocalError(f"{what} must be finite, not {value:g}")
        check_bounds(value, what, self.least, self.most)


SECONDS = Setting(metavar="S", above=0)
COUNT = Setting(least=1)
PART = Setting(metavar="PART", least=0, most=1)


class Settings(msgspec.Struct, frozen=True):
    """Base of the settings of a node.

    Raises `LocalError` for a number outside its range, and for a text that is not UTF-8.
    """

    def __post_init__(self) -> None:
        for name, setting in declared_settings(type(self)).items():
            value = getattr(self, name)
            if isinstance(value, int | float):
                setting.check(value, name.replace("_", " "))
            elif isinstance(value, str):
                check_text(value, name.replace("_", " "))


@functools.cache
def declared_settings(settings: type[Settings]) -> dict[str, Setting]:
    """The declarations of a class of settings, by field."""
    hints = get_type_hints(settings, include_extras=True)
    return {
        name: mark
        for name, hint in hints.items()
        if get_origin(hint) is Annotated
        for mark in get_args(hint)[1:]
        if isinstance(mark, Setting)
    }
