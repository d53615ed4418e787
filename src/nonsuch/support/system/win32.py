"""How this package calls the functions of Windows that Python does not offer.

A function is looked up at its first call, so every system can import the files that declare one.
"""

from __future__ import annotations

import ctypes
import functools
import sys
from collections.abc import Callable
from ctypes.wintypes import BOOL, DWORD, HANDLE, LPDWORD
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ctypes import _CDataType as CType


class Function:
    """A function of a `library` of Windows, with the types of its result and its parameters.

    A call raises `OSError` if the result is `failure`. A null pointer is the result 0.
    """

    def __init__(
        self,
        name: str,
        result: type[CType],
        *parameters: type[CType],
        library: str = "kernel32",
        failure: int | None = 0,
    ) -> None:
        self._symbol = name, library
        self._types = result, *parameters
        self._failure = failure

    def __call__(self, *arguments: object) -> int:
        """Call it."""
        return self._bound_function(arguments)

    @functools.cached_property
    def _bound_function(self) -> Callable[[tuple[object, ...]], int]:
        if sys.platform == "win32":
            name, library = self._symbol
            prototype = ctypes.WINFUNCTYPE(*self._types, use_last_error=True)
            function = prototype((name, ctypes.WinDLL(library)))

            def call(arguments: tuple[object, ...]) -> int:
                result: int = function(*arguments) or 0
                if result == self._failure:
                    raise ctypes.WinError(ctypes.get_last_error())
                return result

            return call
        else:
            raise NotImplementedError(f"only Windows has {self._symbol[0]}")


close_handle = Function("CloseHandle", BOOL, HANDLE)
get_console_mode = Function("GetConsoleMode", BOOL, HANDLE, LPDWORD, failure=None)
set_console_mode = Function("SetConsoleMode", BOOL, HANDLE, DWORD, failure=None)
