"""Files as Windows treats them, and the programs there that hold them open.

Wine enforces the share modes of `CreateFile`, so `held` uses real handles. `Windows` adds what Wine
lacks, from these pages of Microsoft's documentation:

- "LockFileEx": no other handle can read or write a range that is locked exclusively.
- "DeleteFile": a file is deleted when its last handle is closed; until then, opening it fails with
  ERROR_ACCESS_DENIED.
- "FILE_RENAME_INFORMATION": a folder cannot be renamed while a file in it is open.
- "BY_HANDLE_FILE_INFORMATION": on FAT, renaming a file can change its number.
- "File Times": the time of the last write is not certain before the writing handle is closed.
"""

import contextlib
import ctypes
import os
import sys
from functools import partial
from pathlib import Path

from nonsuch.support.system import files, win32
from nonsuch.support.system.clock import Stopwatch

if sys.platform == "win32":
    import _winapi
    import msvcrt

READ, WRITE = 0x8000_0000, 0x4000_0000
SHARE_READ, SHARE_WRITE, SHARE_DELETE = 1, 2, 4
ACCESS_DENIED, LOCK_VIOLATION = 5, 33
BUFFER_BYTES = 2**20

EXCEL = READ | WRITE, SHARE_READ
SCANNER = READ, SHARE_READ
VIEWER = READ, SHARE_READ | SHARE_WRITE | SHARE_DELETE
"""Even this program keeps a file from being replaced."""
ALONE = READ, 0


@contextlib.contextmanager
def held(path, program):
    access, sharing = program
    handle = _winapi.CreateFile(str(path), access, sharing, 0, _winapi.OPEN_EXISTING, 0, 0)
    try:
        yield
    finally:
        _winapi.CloseHandle(handle)


def access_list(path):
    """The entries of a file's list as Windows itself prints them: (kind, rights, user)."""
    advapi = ctypes.WinDLL("advapi32")
    found, text = ctypes.create_string_buffer(4096), ctypes.c_wchar_p()
    assert advapi.GetFileSecurityW(str(path), 4, found, len(found), ctypes.byref(ctypes.c_ulong()))
    convert = advapi.ConvertSecurityDescriptorToStringSecurityDescriptorW
    assert convert(found, 1, 4, ctypes.byref(text), None)
    entries = [each.rstrip(")").split(";") for each in text.value.split("(")[1:]]
    return [(each[0], each[2], each[5]) for each in entries]


def descriptor(text):
    """What Windows makes of a text in its Security Descriptor Definition Language."""
    made, length = ctypes.c_void_p(), ctypes.c_ulong()
    convert = ctypes.WinDLL("advapi32").ConvertStringSecurityDescriptorToSecurityDescriptorW
    assert convert(text, 1, ctypes.byref(made), ctypes.byref(length))
    return ctypes.string_at(made, length.value)


def let_all_users(path, rights):
    """Add an entry for the group Everyone to a file's list."""
    entries = [*access_list(path), ("A", rights, "WD")]
    text = "D:P" + "".join(f"({kind};;{given};;;{user})" for kind, given, user in entries)
    assert ctypes.WinDLL("advapi32").SetFileSecurityW(str(path), 4, descriptor(text))


class Windows:
    """Puts these rules between this process and Wine, for the files in `folder`.

    A pause of `support/system/files.py` takes no real time. With `scans`, a virus scanner takes
    each new or changed file just before it is needed, and holds it until the next pause.
    `meanwhile` is called before each call of Windows, as another process may run then.
    """

    def __init__(self, monkeypatch, folder):
        self.scans = self.is_fat = False
        self.meanwhile = lambda: None
        self.seconds = 0.0
        self.scanned = set()
        self._folder = folder
        self._scanning = contextlib.ExitStack()
        self._deleted = set()
        self._is_inside = False
        monkeypatch.setattr(files, "time", self)
        monkeypatch.setattr(files, "Stopwatch", partial(Stopwatch, clock=self.monotonic))
        for owner, name, rule in (
            (win32.Function, "__call__", self._call),
            (os, "unlink", self._unlink),
            (Path, "open", self._open),
            (Path, "stat", self._stat),
        ):
            monkeypatch.setattr(owner, name, self._around(getattr(owner, name), rule))

    def _around(self, real, rule):
        def call(*arguments, **options):
            if self._is_inside:
                return real(*arguments, **options)
            self._is_inside = True
            try:
                return rule(lambda: real(*arguments, **options), *arguments)
            finally:
                self._is_inside = False

        return call

    def monotonic(self):
        return self.seconds

    def sleep(self, _seconds):
        self.seconds += 0.25
        self._scanning.close()
        self._deleted.clear()

    def _touch(self, path):
        if path in self._deleted:
            raise ctypes.WinError(ACCESS_DENIED)
        if self.scans and path.is_relative_to(self._folder) and path.is_file():
            version = path, path.stat().st_ino, path.stat().st_size
            with contextlib.suppress(PermissionError):  # It is being written.
                if version not in self.scanned:
                    self._scanning.enter_context(held(path, SCANNER))
                    self.scanned.add(version)

    def _call(self, real, function, *arguments):
        self.meanwhile()
        name, _ = function._symbol
        if name == "CreateFileW":
            self._touch(Path(arguments[0]))
        if name == "MoveFileExW":
            source, target = map(Path, arguments[:2])
            inside = [*source.iterdir()] if source.is_dir() else []
            for path in (source, target, *inside):
                self._touch(path)
            try:
                for path in inside:
                    with held(path, ALONE):
                        pass
            except PermissionError:
                raise ctypes.WinError(ACCESS_DENIED) from None
        return real()

    def _unlink(self, real, path):
        self._touch(Path(path))
        real()
        if self.scans:
            self._deleted.add(Path(path))

    def _open(self, real, path, mode="r", *_others):
        """A program that opens a file to read it reads all of it, in large pieces."""
        if path.is_relative_to(self._folder) and mode in ("r", "rb"):
            with real() as file:
                length = os.fstat(file.fileno()).st_size + BUFFER_BYTES
                try:
                    for step in (msvcrt.LK_NBLCK, msvcrt.LK_UNLCK):
                        msvcrt.locking(file.fileno(), step, length)
                except OSError:
                    raise ctypes.WinError(LOCK_VIOLATION) from None
        return real()

    def _stat(self, real, path):
        status = real()
        if not self.is_fat:
            return status
        fields = {name: getattr(status, name) for name in dir(status) if name.startswith("st_")}
        fields["st_ino"] = hash(path) % 2**32
        if path.is_file() and files.is_in_use(path):
            fields["st_mtime_ns"] = 0
        return type("Status", (), fields)
