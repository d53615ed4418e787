"""The modules of a package as its attributes, each imported at its first use (PEP 562)."""

from __future__ import annotations

from collections.abc import Callable
from importlib import import_module
from types import ModuleType


def lazy_submodules(package: str, **aliases: str) -> Callable[[str], ModuleType]:
    """A `__getattr__` for a package. `aliases` has the present name for each earlier one."""

    def import_submodule(name: str) -> ModuleType:
        path = f"{package}.{aliases.get(name, name)}"
        try:
            if name.isidentifier() and not name.startswith("_"):
                return import_module(path)
        except ModuleNotFoundError as error:
            if error.name != path:
                raise
        raise AttributeError(f"module {package!r} has no attribute {name!r}")

    return import_submodule
