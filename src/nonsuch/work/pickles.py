"""Pickles from and for a release in which a frozen dataclass had fewer fields."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import fields
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from _typeshed import DataclassInstance


def added_field[T](*added: str) -> Callable[[type[T]], type[T]]:
    """A decorator: if a pickle lacks these fields, oldest first, they get their defaults.

    An earlier release ignores such a field, so its worker in a cluster would search another puzzle.
    With another value than the default, the pickle needs this module, and names the field: that
    release lacks the module, or a slot of this name.
    """

    def reduce(self: DataclassInstance, protocol: int) -> object:
        declared = self.__dataclass_fields__
        unused = [name for name in added if getattr(self, name) == declared[name].default]
        if len(unused) == len(added):
            return object.__reduce_ex__(self, protocol)
        state = self.__getstate__()
        # A subclass with slots has a `__setstate__` of its own, which takes only a list.
        if isinstance(state, list) and getattr(type(self), "__setstate__", None) is restore:
            pairs = zip(fields(self), state, strict=True)
            state = {field.name: value for field, value in pairs if field.name not in unused}
        return _empty, (type(self),), state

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
        type.__setattr__(kind, "__reduce_ex__", reduce)
        return kind

    return decorate


def _empty[T](kind: type[T]) -> T:
    return object.__new__(kind)
