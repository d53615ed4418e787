"""Pickles from and for a release in which a frozen dataclass had one field less."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import fields
from typing import TYPE_CHECKING, TypeVar

if TYPE_CHECKING:
    from _typeshed import DataclassInstance

T = TypeVar("T")


def added_field(name: str) -> Callable[[type[T]], type[T]]:
    """A decorator: if a pickle lacks this field, the field gets its default.

    An earlier release ignores the field, so its worker in a cluster would search another puzzle.
    With another value than the default, the pickle needs this module, which that release lacks.
    """

    def reduce(self: DataclassInstance, protocol: int) -> object:
        default = self.__dataclass_fields__[name].default
        if getattr(self, name) == default:
            return object.__reduce_ex__(self, protocol)
        return _empty, (type(self),), self.__getstate__()

    def restore(self: DataclassInstance, state: list[object] | dict[str, object]) -> None:
        defaults = {field.name: field.default for field in fields(self)}
        if isinstance(state, list):  # A dataclass with slots pickles only its values.
            names = [key for key in defaults if key != name or len(state) == len(defaults)]
            state = dict(zip(names, state, strict=False))
        for key, value in (defaults | state).items():
            object.__setattr__(self, key, value)

    def decorate(kind: type[T]) -> type[T]:
        # Not a method: early versions of Python 3.11 replace it in a dataclass with slots.
        type.__setattr__(kind, "__setstate__", restore)
        type.__setattr__(kind, "__reduce_ex__", reduce)
        return kind

    return decorate


def _empty(kind: type[T]) -> T:
    return object.__new__(kind)
