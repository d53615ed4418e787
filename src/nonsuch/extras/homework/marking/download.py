"""A lecturer's download as a folder. An archive is unpacked, and leaves room for one submission."""

from __future__ import annotations

import os
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import islice
from pathlib import Path

from nonsuch.errors import LocalError, as_local_error
from nonsuch.extras.class_lists.rows import STUDENTS_MAX
from nonsuch.extras.homework.marking import safe_copy
from nonsuch.extras.homework.marking.archives import Member, Unreadable
from nonsuch.extras.homework.marking.safe_copy import Copier, NoRoom, Room, as_copy_errors, parts_of
from nonsuch.extras.homework.marking.submission_names import label_of
from nonsuch.support.system.files import remove_foreign_folder

METADATA = "submission_metadata.yml"
"""Gradescope's file with the students of each folder."""

ENTRIES_MAX = 10 * STUDENTS_MAX
"""Files and folders at the top of a download."""

NAME_BYTES_MAX = 255
"""File systems allow no more."""

UNPACK_IT = "unpack the download, and name its folder"


@dataclass
class Download:
    """The submissions of `path` are in `root`. Copies go to `work`, and share the `room`.

    `refused` has the files and folders of `root` that are only empty stand-ins, with the reason.
    """

    path: Path
    root: Path
    work: Path
    room: Room = field(default_factory=Room)
    refused: dict[Path, str] = field(default_factory=dict)


def open_download(path: Path, work: Path) -> Download:
    """Find the folder with the submissions. Raises `LocalError`."""
    download = Download(path, path, work.resolve())
    with as_local_error(f"cannot read {path}"):
        if path.is_file():
            download.root = download.work / "download" / path.name
            try:
                _unpack_download(download)
            except (Unreadable, NoRoom) as error:
                raise LocalError(f"{path} {error}: unpack it, and name the folder") from None
        inside = visible_entries(download.root)
        if len(inside) == 1 and inside[0].is_dir() and not label_of(inside[0].name).system:
            names = [inner.name for inner in visible_entries(inside[0])]
            if path.is_file() or any(name == METADATA or label_of(name).system for name in names):
                download.root = inside[0]
    return download


def visible_entries(folder: Path) -> list[Path]:
    """The files and folders that may be submissions. Raises `LocalError`."""
    paths = list(islice(folder.iterdir(), ENTRIES_MAX + 1))
    if len(paths) > ENTRIES_MAX:
        raise LocalError(f"{folder.name} has more than {ENTRIES_MAX} files: name the right folder")
    return sorted(path for path in paths if _is_visible(path.name))


def _is_visible(name: str) -> bool:
    return not name.startswith(".") and name not in safe_copy.LITTER


def _unpack_download(download: Download) -> None:
    """Of a zip archive the smallest submissions come first, so only the largest lack room."""
    root = download.root
    copier = Copier(safe_copy.CLASS_MAX, download.room, spare=safe_copy.SUBMISSION_MAX)
    with as_copy_errors(root), copier.entries_of(download.path) as entries:
        root.mkdir(parents=True)
        if not isinstance(entries, list):
            copier.extract(entries, root)
            return
        groups = _group_by_submission(entries, root)
        for top in sorted(groups, key=lambda top: _share_of_size_limit(groups[top])):
            copier = Copier(safe_copy.FOLDER_MAX, download.room, spare=safe_copy.SUBMISSION_MAX)
            try:
                copier.extract(groups[top], root)
            except (Unreadable, NoRoom) as error:
                download.refused[_blank_out_submission(top)] = str(error)
                copier.release()


def _group_by_submission(entries: Sequence[Member], root: Path) -> dict[Path, list[Member]]:
    """By the file or folder at the top, or inside the one folder that has all the others."""
    paths = [(parts, entry) for entry in entries if (parts := parts_of(entry.name))]
    tops = {parts[0] for parts, _ in paths if _is_visible(parts[0])}
    depth = 2 if len(tops) == 1 and not label_of(min(tops)).system else 1
    groups = defaultdict[Path, list[Member]](list)
    for parts, entry in paths:
        if len(parts) >= depth or not entry.is_folder:
            groups[root.joinpath(*parts[:depth])].append(entry)
    return groups


def _share_of_size_limit(entries: Sequence[Member]) -> float:
    size, limits = sum(entry.size for entry in entries), safe_copy.CLASS_MAX
    return max(len(entries) / limits.files, size / limits.mebibytes / 2**20)


def _blank_out_submission(path: Path) -> Path:
    """Replace it by an empty one, which keeps the student's row in the table."""
    name = os.fsencode(path.name)[:NAME_BYTES_MAX].decode(errors="ignore")
    path = path.with_name(os.fsdecode(name.encode()))
    path.parent.mkdir(exist_ok=True)
    if path.is_dir():
        remove_foreign_folder(path)
        path.mkdir(exist_ok=True)
    else:
        path.write_bytes(b"")
    return path
