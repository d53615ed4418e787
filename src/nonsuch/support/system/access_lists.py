"""Access lists, which Windows has in place of a file's mode. `permissions.py` uses them.

Windows gives and takes the owner and the list of a file as one string of bytes, a *security
descriptor*. Its format is in [MS-DTYP], sections 2.4.2 (SID), 2.4.4 (ACE), 2.4.5 (ACL) and 2.4.6.
"""

from __future__ import annotations

import ctypes
import functools
import struct
from collections.abc import Iterator
from ctypes.wintypes import BOOL, DWORD, HANDLE, LPCWSTR, LPVOID
from pathlib import Path

from nonsuch.support.system.win32 import Function, close_handle

READING = 0x9000_0001
"""GENERIC_READ, GENERIC_ALL and FILE_READ_DATA."""

WRITING = 0x500D_0046
"""GENERIC_WRITE and GENERIC_ALL, and the rights to write, append, delete, and change the list or
the owner."""

_ALL = 0x001F_01FF  # FILE_ALL_ACCESS

_DESCRIPTOR = struct.Struct("<BxHI8xI")
"""Revision, flags, and where the owner and the list begin."""

_LIST = struct.Struct("<BxHH2x")
"""Revision, length, and number of entries."""

_ENTRY = struct.Struct("<BBHI")
"""Kind, flags, length, and rights. The SID of a user or a group follows."""

_HAS_LIST, _KEEPS_INHERITED, _HAS_INHERITED, _PROTECTED, _RELATIVE = 4, 0x100, 0x400, 0x1000, 0x8000
_ALLOWS, _ALLOWS_IF = 0, 9
_FOR_CONTENTS = 3  # OBJECT_INHERIT_ACE and CONTAINER_INHERIT_ACE
_OWNER_PART, _LIST_PART = 1, 4
_TOKEN_QUERY, _TOKEN_USER = 8, 1

_BYTES_MAX = 2**17
"""A list has at most 64 KiB."""

_advapi = functools.partial(Function, library="advapi32")
_open_token = _advapi("OpenProcessToken", BOOL, HANDLE, DWORD, LPVOID)
_read_token = _advapi("GetTokenInformation", BOOL, HANDLE, DWORD, LPVOID, DWORD, LPVOID)
_get_security = _advapi("GetFileSecurityW", BOOL, LPCWSTR, DWORD, LPVOID, DWORD, LPVOID)
_set_security = _advapi("SetFileSecurityW", BOOL, LPCWSTR, DWORD, LPVOID)


def _pack_sid(authority: int, *parts: int) -> bytes:
    return struct.pack(f"<BB5xB{len(parts)}I", 1, len(parts), authority, *parts)


def _sid_at(data: bytes, at: int) -> bytes:
    return data[at : at + 8 + 4 * data[at + 1]]


def format_sid(sid: bytes) -> str:
    """A SID as `icacls` reads it."""
    return "-".join(map(str, ("S-1", *struct.unpack(f"<7xB{sid[1]}I", sid))))


_MACHINE = (_pack_sid(5, 18), _pack_sid(5, 32, 544))
"""The system and its administrators. Like root, they can get at every file anyway."""

_OWNER = (_pack_sid(3, 0), _pack_sid(3, 4))
"""CREATOR OWNER and OWNER RIGHTS, which stand for the owner of a file."""


class Attributes(ctypes.Structure):
    """SECURITY_ATTRIBUTES: how a function that makes a file gets its descriptor."""

    _fields_ = (("length", DWORD), ("descriptor", ctypes.c_char_p), ("is_inherited", BOOL))


@functools.cache
def own_user_sid() -> bytes:
    """The SID of the user of this process."""
    token, answer = HANDLE(), ctypes.create_string_buffer(256)
    _open_token(HANDLE(-1), _TOKEN_QUERY, ctypes.byref(token))  # -1 is this process.
    try:
        _read_token(token, _TOKEN_USER, answer, len(answer), ctypes.byref(DWORD()))
    finally:
        close_handle(token)
    (address,) = struct.unpack_from("P", answer)
    return _sid_at(answer.raw, address - ctypes.addressof(answer))


def private_attributes(*, is_folder: bool) -> object:
    """The argument that makes a new file or folder private. It inherits no rights of others.

    The list names the user, and not the owner: "Run as administrator" makes a group the owner.
    """
    entries = [
        _ENTRY.pack(_ALLOWS, _FOR_CONTENTS * is_folder, _ENTRY.size + len(sid), _ALL) + sid
        for sid in (own_user_sid(), *_MACHINE)
    ]
    head = _DESCRIPTOR.pack(1, _HAS_LIST | _PROTECTED | _RELATIVE, 0, _DESCRIPTOR.size)
    head += _LIST.pack(2, _LIST.size + sum(map(len, entries)), len(entries))
    return ctypes.byref(Attributes(ctypes.sizeof(Attributes), head + b"".join(entries), False))


def descriptor_of(path: Path) -> bytes:
    """The owner and the list of a file or a folder."""
    answer = ctypes.create_string_buffer(_BYTES_MAX)
    _get_security(str(path), _OWNER_PART | _LIST_PART, answer, len(answer), ctypes.byref(DWORD()))
    return answer.raw


def is_ours(descriptor: bytes) -> bool:
    """Whether the owner is this user, the system or the administrators."""
    _, _, owner_at, _ = _DESCRIPTOR.unpack_from(descriptor)
    return owner_at > 0 and _sid_at(descriptor, owner_at) in (own_user_sid(), *_MACHINE)


def others_may(descriptor: bytes, rights: int) -> bool:
    """Whether the list gives another user one of these rights, or to new files in its folder."""
    _, flags, _, list_at = _DESCRIPTOR.unpack_from(descriptor)
    if not (flags & _HAS_LIST and list_at):
        return True  # Without a list, as on FAT, all users have all rights.
    trusted = (own_user_sid(), *_MACHINE, *_OWNER)
    return any(
        kind in (_ALLOWS, _ALLOWS_IF) and granted & rights and _sid_at(rest, 0) not in trusted
        for kind, granted, rest in _parse_entries(descriptor)
    )


def _parse_entries(descriptor: bytes) -> Iterator[tuple[int, int, bytes]]:
    """The kind, the rights and the remaining bytes of each entry."""
    *_, at = _DESCRIPTOR.unpack_from(descriptor)
    count = _LIST.unpack_from(descriptor, at)[2] if at else 0
    at += _LIST.size
    for _ in range(count):
        kind, _, length, rights = _ENTRY.unpack_from(descriptor, at)
        yield kind, rights, descriptor[at + _ENTRY.size : at + length]
        at += length


def copy_list(source: Path, target: Path) -> None:
    """Give `target` the list of `source`."""
    descriptor = descriptor_of(source)
    if [*_parse_entries(descriptor)] == [*_parse_entries(descriptor_of(target))]:
        return  # Some network drives let no user set a list.
    _, flags, _, _ = _DESCRIPTOR.unpack_from(descriptor)
    if flags & _HAS_INHERITED:
        flags |= _KEEPS_INHERITED
    descriptor = descriptor[:2] + struct.pack("<H", flags) + descriptor[4:]
    _set_security(str(target), _LIST_PART, descriptor)
