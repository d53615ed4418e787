"""Stored pickles from a release in which a frozen dataclass had fewer fields."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import fields
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from _typeshed import DataclassInstance


def added_field[T](*added: str) -> Callable[[type[T]], type[T]]:
    """A decorator: if a pickle lacks these fields, oldest first, they get their defaults."""

    def restore(self: DataclassInstance, state: list[object] | dict[str, object]) -> None:
        defaults = {field.name: field.default for field in fields(self)}
        if isinstance(state, list):  # A dataclass with slots pickles only its values.
            missing = added[::-1][: max(0, len(defaults) - len(state))]
            names = [key for key in defaults if key not in missing]
            state = dict(zip(names, state, strict=False))
        for key, value in (defaults | state).items():
            object.__setattr__(self, key, value)

    def decorate(kind: type[T]) -> type[T]:
        type.__setattr__(kind, "__setstate__", restore)
        return kind

    return decorate


def _empty[T](kind: type[T]) -> T:
    """Pickles of releases up to 0.5.0 name this function, and have a dictionary as their state."""
    return object.__new__(kind)
