"""Pickles from a release in which a frozen dataclass had one field less."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import fields
from typing import TYPE_CHECKING, TypeVar

if TYPE_CHECKING:
    from _typeshed import DataclassInstance

T = TypeVar("T")


def added_field(name: str) -> Callable[[type[T]], type[T]]:
    """A decorator: if a pickle lacks this field, the field gets its default."""

    def restore(self: DataclassInstance, state: list[object] | dict[str, object]) -> None:
        defaults = {each.name: each.default for each in fields(self)}
        if isinstance(state, list):  # A dataclass with slots pickles only its values.
            names = [each for each in defaults if each != name or len(state) == len(defaults)]
            state = dict(zip(names, state, strict=False))
        for key, value in (defaults | state).items():
            object.__setattr__(self, key, value)

    def decorate(kind: type[T]) -> type[T]:
        # Not a method: early versions of Python 3.11 replace it in a dataclass with slots.
        type.__setattr__(kind, "__setstate__", restore)
        return kind

    return decorate
