"""Which file of a submission is the program that the command names.

The best file has the command's name for it, lies highest, and is no unchanged starter. If another
file may be the student's work too, the choice is a guess, and the result must confirm it.
"""

from __future__ import annotations

import codecs
import functools
import hashlib
import os
import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from importlib import resources
from importlib.resources.abc import Traversable
from itertools import islice
from pathlib import Path

from nonsuch.checking.results import CheckReport
from nonsuch.extras.class_lists.csv_files import fold_name
from nonsuch.extras.homework.marking import safe_copy
from nonsuch.extras.homework.marking.safe_copy import ARCHIVE, LITTER, valid_name
from nonsuch.support.system.programs import candidate_files, has_folder

UNPACKED = ".unpacked"
"""The folder with the files of `hw.zip` is `hw.zip.unpacked`."""

_STARTED = "py|js|mjs|ts|rb|pl|php|sh|go|java|jar"
_NAMED = re.compile(rf"\w[\w/-]*\.({_STARTED})")
"""Such a word is a file even if no submission has it: a typo must not give a whole class 0."""

SOURCE = re.compile(rf"\.({_STARTED}|c|cc|cpp|cs|kt|rs|ipynb)(\.txt)?$", re.IGNORECASE)
_TEST = re.compile(r"^test|[_.-]tests?$", re.IGNORECASE)
_DOCUMENTS = {".pdf", ".doc", ".docx", ".odt", ".md", ".html", ".png", ".jpg"}
_LIBRARIES = {"node_modules", "site-packages", "venv"}

SOURCE_BYTES_MAX = 2**20
"""A larger file is compared byte for byte."""

USUAL_LINES_MAX = 20
"""Any two files may share this number of lines, such as imports."""


@dataclass
class Choice:
    """The command runs in `folder`, with `file` if it names one.

    `rivals` may be the student's work too. With `needs_points`, 0 points may come from the choice.
    """

    folder: Path
    file: Path | None = None
    rivals: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    needs_points: bool = False
    is_starter: bool = False

    def is_confirmed(self, report: CheckReport) -> bool:
        """Whether the points are the student's: no rival could get more than full marks."""
        is_full = report.points == report.points_max
        return is_full or not (self.rivals or (self.needs_points and not report.points))


def files_in(top: Path) -> list[Path]:
    """The student's own files, the highest first."""
    paths: list[Path] = []
    for folder, folders, files in islice(os.walk(top), safe_copy.SUBMISSION_MAX.files):
        folders[:] = (name for name in folders if not _is_ignored(name))
        paths += (Path(folder, name) for name in files if not _is_ignored(name))
    paths = [path for path in paths if Path(os.path.realpath(path)).is_relative_to(top)]
    own = filter(Path.is_file, paths)
    return sorted(own, key=lambda path: (len(path.parts), path))


def _is_ignored(name: str) -> bool:
    return name.startswith(".") or name in _LIBRARIES or name in LITTER


def shown_path(path: Path, top: Path) -> str:
    """A path as the student knows it: `hw.zip/solution/miner.py`."""
    return valid_name("/".join(part.removesuffix(UNPACKED) for part in path.relative_to(top).parts))


def main_file_word(command: Sequence[str], files: Sequence[Path]) -> str:
    """The first word of the command that is a student's file, such as `miner.py`; or nothing."""
    for index, word in enumerate(command):
        path = Path(word)
        if path.is_absolute() or not path.name or any(map(_is_ignored, path.parts)):
            continue
        if (index == 0 and has_folder(word)) or _NAMED.fullmatch(word):
            return word
        if (has_folder(word) or "." in word) and any(_path_ends_with(file, path) for file in files):
            return word
    return ""


def _path_ends_with(path: Path, end: Path) -> bool:
    return path.parts[len(path.parts) - len(end.parts) :] == end.parts


def is_similar(file: Path, needed: str) -> bool:
    """Whether this is a name such as `Miner (1).py` or `my_miner.py` for `miner.py`."""
    before, match, after = fold_name(file.stem).partition(fold_name(Path(needed).stem))
    return bool(match) and not before.startswith("test") and not after.startswith("test")


def choose_file(top: Path, files: Sequence[Path], needed: str) -> Choice | None:
    """The best of the `files` of a submission for this word of the command."""
    names = {Path(name).name for name in (needed, *candidate_files(needed))}
    endings, above = {Path(name).suffix.lower() for name in names}, Path(needed).parent
    kind = [
        path
        for path in files
        if _source_suffix(path) in endings and _path_ends_with(path.parent.relative_to(top), above)
    ]
    starters = [path for path in kind if _is_starter_code(path)]
    own = [path for path in kind if path not in starters]
    own = [path for path in own if path.stat().st_size] or own
    similar = [path for path in own if is_similar(path, needed)]
    others = [path for path in own if SOURCE.search(path.name) and not _TEST.search(path.stem)]
    candidates = similar or others or starters
    if not candidates:
        return None
    file = min(candidates, key=lambda path: path.name not in names)
    choice = Choice(file.parents[len(above.parts)], file, needs_points=file.name not in names)
    choice.is_starter = file in starters
    rivals = _own_sources(files) if choice.is_starter else _other_mains(file, set(candidates), own)
    if starters:
        choice.notes.append(f"has the unchanged starter in {shown_path(starters[0], top)}")
    if file.name not in names or (starters and not choice.is_starter):
        choice.notes.append(f"is checked with {shown_path(file, top)}")
    choice.rivals += (shown_path(path, top) for path in rivals)
    return choice


def _source_suffix(file: Path) -> str:
    """`.py` for `miner.py.txt` too: some editors and browsers add `.txt`."""
    match = SOURCE.search(file.name)
    return (f".{match[1]}" if match else file.suffix).lower()


def _other_mains(file: Path, candidates: set[Path], own: Sequence[Path]) -> Iterator[Path]:
    """Other candidates, and other versions under any name; but no copies, and no modules of it."""
    lines = set(_code_lines(file))
    words = set(re.findall(rb"\w+", b" ".join(lines)))
    digests = {path: _content_digest(path) for path in own}
    beside = defaultdict[Path, set[bytes]](set)
    for path in own:
        beside[path.parent].add(digests[path])
    for path in own:
        # An equal file is another program if it has other modules beside it.
        is_copy = digests[path] == digests[file] and beside[path.parent] <= beside[file.parent]
        is_module = path.parent == file.parent and os.fsencode(path.stem) in words
        common = lines.intersection(_code_lines(path))
        is_version = len(common) > max(len(lines) / 2, USUAL_LINES_MAX)
        if not is_copy and (is_version or (path in candidates and not is_module)):
            yield path


def choose_folder(top: Path, files: Sequence[Path], command: Sequence[str]) -> Choice | None:
    """For a command such as `make`: go down while a folder has only one other in it."""
    folder, inside = top, set[Path]()
    work = [path for path in files if not ARCHIVE.search(path.name)]
    if all(path.suffix.lower() in _DOCUMENTS for path in work):
        return None
    for _ in range(safe_copy.DEPTH_MAX):
        below = (path.relative_to(folder) for path in work if folder in path.parents)
        inside = {folder / path.parts[0] for path in below}
        unpacked = sorted(path for path in inside if path.suffix == UNPACKED)
        others = list(inside.difference(unpacked))
        if unpacked and all(path.suffix.lower() in _DOCUMENTS for path in others):
            folder = unpacked[0]
        elif len(others) == 1 and others[0].is_dir() and others[0].name not in command:
            folder = others[0]
        else:
            break
    has_starter = any(path.parent == folder and _is_starter_code(path) for path in work)
    sources = {path: _content_digest(path) for path in _own_sources(work)}
    used = {
        digest
        for path, digest in sources.items()
        if folder in path.parents and UNPACKED not in str(path.relative_to(folder))
    }
    rivals = [shown_path(path, top) for path in sources if has_starter or sources[path] not in used]
    choice = Choice(folder, rivals=rivals, notes=["has the unchanged starter"] * has_starter)
    if all(
        path.name not in command if path.is_dir() else path.suffix.lower() in _DOCUMENTS
        for path in inside
    ):
        choice.needs_points = True
        choice.notes.append("has its program only in subfolders: if it gets no mark, move it up")
    return choice


def _own_sources(files: Sequence[Path]) -> list[Path]:
    return [file for file in files if SOURCE.search(file.name) and not _is_starter_code(file)]


def _is_starter_code(file: Path) -> bool:
    return bool(SOURCE.search(file.name)) and _content_digest(file) in _starter_digests()


@functools.cache
def _starter_digests() -> set[bytes]:
    samples = (resources.files("nonsuch") / "samples").iterdir()
    return {_content_digest(file) for file in samples if file.is_file()}


def _content_digest(file: Traversable) -> bytes:
    if lines := _code_lines(file):
        return hashlib.sha256(b"\n".join(lines)).digest()
    digest = hashlib.sha256()
    with file.open("rb") as content:
        while chunk := content.read(SOURCE_BYTES_MAX):
            digest.update(chunk)
    return digest.digest()


def _code_lines(file: Traversable) -> list[bytes]:
    """They stay the same if an editor saves the file, or a student adds a name in a comment."""
    with file.open("rb") as opened:
        content = opened.read(SOURCE_BYTES_MAX + 1)
    if len(content) > SOURCE_BYTES_MAX:
        return []
    lines = map(bytes.rstrip, content.removeprefix(codecs.BOM_UTF8).splitlines())
    return [line for line in lines if line and not line.lstrip().startswith((b"# ", b"// "))]
