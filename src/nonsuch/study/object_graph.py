"""All that an object uses: its attributes, its class, that class's functions and their globals.

The parts come in an order that is the same in each process, and without the names of files and the
numbers of lines. A pickle has neither property, so its hash would differ for the same code.
"""

from __future__ import annotations

import copyreg
import dis
import sys
from collections.abc import Callable, Iterator, Sequence
from functools import _lru_cache_wrapper, cached_property, reduce
from types import CellType, CodeType, FunctionType, MappingProxyType, MethodType, ModuleType

PARTS_MAX = 10**7
"""Later parts are left out. Ten million take some seconds; only very large lists have them."""

CACHED = _lru_cache_wrapper
"""The type of a function with `functools.cache`."""

CODE = (type, FunctionType, CACHED)
PLAIN = frozenset((type(None), bool, int, float, complex, str, bytes))
_LOADS = ("LOAD_GLOBAL", "LOAD_NAME")
_NO_CODE = ("__doc__", "__firstlineno__", "__module__", "__slotnames__")
"""Members of a class that do not change what it does. `copy` adds the last one."""


def is_importable(code: object) -> bool:
    """Whether another process finds this class or function by its name."""
    home: object = sys.modules.get(getattr(code, "__module__", ""))
    names = getattr(code, "__qualname__", "").split(".")
    resolved = reduce(lambda owner, name: getattr(owner, name, None), names, home)
    return resolved is code and home is not sys.modules["__main__"]


def children_of(part: object) -> Sequence[object]:
    """What is directly in an object."""
    if isinstance(part, CODE):
        name = getattr(part, "__qualname__", "")
        return [name, part.__module__] if is_importable(part) else [name, *_code_children(part)]
    if isinstance(part, CodeType):
        return part.co_code, part.co_consts, part.co_names, part.co_varnames, part.co_exceptiontable
    if isinstance(part, ModuleType):
        return [part.__name__]
    try:
        return _state_children(part)
    except Exception:  # noqa: BLE001 (a lock or a file has no state that could be copied)
        return ()


def parts_of(
    whole: object, inside: Callable[[object], Sequence[object]] = children_of
) -> Iterator[object]:
    """An object and all that it uses, in a fixed order. Importable code has only its name."""
    todo = [whole]
    seen: dict[int, tuple[int, object]] = {}  # It keeps them alive, so their ids stay unique.
    for _ in range(PARTS_MAX):
        if not todo:
            return
        part = todo.pop()
        if id(part) in seen:
            yield seen[id(part)][0]
            continue
        yield part
        if type(part) not in PLAIN:
            if type(part) is not tuple:  # Python shares equal tuples, but not always.
                seen[id(part)] = len(seen), part
            inner = inside(part)
            todo += (*inner, len(inner))


def _code_children(code: object) -> Sequence[object]:
    if isinstance(code, type):
        return code.__bases__, {key: obj for key, obj in vars(code).items() if key not in _NO_CODE}
    if isinstance(code, FunctionType):
        names = code.__globals__
        used = {name: names[name] for name in globals_in(code.__code__) if name in names}
        defaults = code.__defaults__, code.__kwdefaults__
        return code.__code__, defaults, code.__closure__, vars(code), used
    return [vars(code)["__wrapped__"]]


def globals_in(code: CodeType) -> Iterator[str]:
    """The global names that a function uses, also in the functions in it."""
    yield from (op.argval for op in dis.get_instructions(code) if op.opname in _LOADS)
    for inner in code.co_consts:
        if isinstance(inner, CodeType):
            yield from globals_in(inner)


def _state_children(part: object) -> Sequence[object]:
    match part:
        case list() | tuple() if type(part) in (list, tuple):
            return part
        case set() | frozenset():
            return sorted(part, key=repr)
        case dict() | MappingProxyType() if type(part) in (dict, MappingProxyType):
            return list(part.items())
        case CellType():
            return [part.cell_contents]
        case staticmethod() | classmethod() | MethodType():
            return part.__func__, getattr(part, "__self__", None)
        case property():
            return part.fget, part.fset
        case cached_property():
            return [part.func]
        case _:  # As pickle takes it apart.
            reduced = copyreg.dispatch_table.get(type(part), lambda obj: obj.__reduce_ex__(4))(part)
            return [list(item) if isinstance(item, Iterator) else item for item in reduced]
