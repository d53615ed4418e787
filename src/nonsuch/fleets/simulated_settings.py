"""The settings of simulated nodes: their own defaults, unless a person has changed them."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import get_type_hints

import msgspec

from nonsuch.errors import LocalError
from nonsuch.settings import Settings
from nonsuch.support.basics.plain_numbers import plain_number

SECONDS_MIN = 0.001
"""The shortest time, except 0. With shorter timers, a virtual second would take very long."""


class ChangedSettings:
    """The changed `values` of the settings `classes` of a network, which people call `network`.

    A name means that field of each class that has it. The simulation sets the `fixed` fields.
    """

    def __init__(
        self, network: str, classes: Collection[type[Settings]], fixed: Collection[str]
    ) -> None:
        self._network, self._fixed = network, fixed
        self._types: dict[str, object] = {}
        self._defaults: dict[str, object] = {}
        for kind in classes:
            self._types |= get_type_hints(kind)
            self._defaults |= {field.name: field.default for field in msgspec.structs.fields(kind)}
        self.values: dict[str, object] = {}

    def change(self, values: Mapping[str, object]) -> None:
        """Raises `LocalError` for a wrong name or type. `apply` validates the ranges."""
        for name, value in values.items():
            self._validate_name(name)
            self.values[name] = _as_type(value, self._types[name], name)
            if "seconds" in name and 0 < self.seconds(name) < SECONDS_MIN:
                raise LocalError(f"{name} must be at least {SECONDS_MIN} here, not {value}")

    def _validate_name(self, name: str) -> None:
        names = ", ".join(sorted(self._types.keys() - self._fixed))
        advice = f"choose from {names}" if names else "leave out the settings"
        if name in self._fixed:
            raise LocalError(f"a simulation sets each node's {name!r} itself: {advice}")
        if name not in self._types:
            raise LocalError(f"{self._network} has no setting {name!r:.80}: {advice}")

    def seconds(self, name: str) -> float:
        """The value of a setting that is a time."""
        value = self.values.get(name, self._defaults[name])
        assert isinstance(value, int | float)
        return value

    def stretch(self, factor: float, *names: str) -> None:
        """Make these times longer by a factor."""
        self.change({name: factor * self.seconds(name) for name in names})

    def apply[S: Settings](self, settings: S) -> S:
        """A node's settings with the changes. Raises `LocalError` for a value out of range."""
        names = self.values.keys() & settings.__struct_fields__
        return msgspec.structs.replace(settings, **{name: self.values[name] for name in names})


def _as_type(value: object, hint: object, name: str) -> object:
    try:
        # `1e3` is a whole number, but a text is neither a number nor bytes in Base64.
        strict = isinstance(value, str)
        return msgspec.convert(plain_number(value), hint, strict=strict, builtin_types=(bytes,))
    except msgspec.ValidationError:
        kind = hint.__name__ if isinstance(hint, type) else str(hint).removeprefix("typing.")
        raise LocalError(f"the setting {name} needs the type {kind}, not {value!r:.80}") from None
