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

from nonsuch.checking.marking.safe_copy import ARCHIVE, DEPTH_MAX, LITTER, SUBMISSION_MAX, as_valid
from nonsuch.checking.results import Report
from nonsuch.system.programs import files_of, has_folder
from nonsuch.text.csv_files import folded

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

    def is_confirmed(self, report: Report) -> bool:
        """Whether the points are the student's: no rival could get more than full marks."""
        is_full = report.points == report.points_max
        return is_full or not (self.rivals or (self.needs_points and not report.points))


def files_in(top: Path) -> list[Path]:
    """The student's own files, the highest first."""
    found: list[Path] = []
    for folder, folders, files in islice(os.walk(top), SUBMISSION_MAX.files):
        folders[:] = (e for e in folders if not _is_ignored(e))
        found += (Path(folder, each) for each in files if not _is_ignored(each))
    own = (e for e in found if Path(os.path.realpath(e)).is_relative_to(top) and e.is_file())
    return sorted(own, key=lambda each: (len(each.parts), each))


def _is_ignored(name: str) -> bool:
    return name.startswith(".") or name in _LIBRARIES or name in LITTER


def shown(path: Path, top: Path) -> str:
    """A path as the student knows it: `hw.zip/solution/miner.py`."""
    return as_valid("/".join(each.removesuffix(UNPACKED) for each in path.relative_to(top).parts))


def needed_by(command: Sequence[str], files: Sequence[Path]) -> str:
    """The first word of the command that is a student's file, such as `miner.py`; or nothing."""
    for place, word in enumerate(command):
        path = Path(word)
        if path.is_absolute() or not path.name or any(map(_is_ignored, path.parts)):
            continue
        if (place == 0 and has_folder(word)) or _NAMED.fullmatch(word):
            return word
        if (has_folder(word) or "." in word) and any(_ends_with(each, path) for each in files):
            return word
    return ""


def _ends_with(path: Path, end: Path) -> bool:
    return path.parts[len(path.parts) - len(end.parts) :] == end.parts


def is_similar(file: Path, needed: str) -> bool:
    """Whether this is a name such as `Miner (1).py` or `my_miner.py` for `miner.py`."""
    before, found, after = folded(file.stem).partition(folded(Path(needed).stem))
    return bool(found) and not before.startswith("test") and not after.startswith("test")


def choose_file(top: Path, files: Sequence[Path], needed: str) -> Choice | None:
    """The best of the `files` of a submission for this word of the command."""
    names = {Path(each).name for each in (needed, *files_of(needed))}
    endings, above = {Path(each).suffix.lower() for each in names}, Path(needed).parent
    kind = [
        each
        for each in files
        if _ending(each) in endings and _ends_with(each.parent.relative_to(top), above)
    ]
    starters = [each for each in kind if _is_starter(each)]
    own = [each for each in kind if each not in starters]
    own = [each for each in own if each.stat().st_size] or own
    similar = [each for each in own if is_similar(each, needed)]
    others = [each for each in own if SOURCE.search(each.name) and not _TEST.search(each.stem)]
    found = similar or others or starters
    if not found:
        return None
    file = min(found, key=lambda each: each.name not in names)
    choice = Choice(file.parents[len(above.parts)], file, needs_points=file.name not in names)
    choice.is_starter = file in starters
    rivals = _own_sources(files) if choice.is_starter else _rivals(file, set(found), own)
    if starters:
        choice.notes.append(f"has the unchanged starter in {shown(starters[0], top)}")
    if file.name not in names or (starters and not choice.is_starter):
        choice.notes.append(f"is checked with {shown(file, top)}")
    choice.rivals += (shown(each, top) for each in rivals)
    return choice


def _ending(file: Path) -> str:
    """`.py` for `miner.py.txt` too: some editors and browsers add `.txt`."""
    found = SOURCE.search(file.name)
    return (f".{found[1]}" if found else file.suffix).lower()


def _rivals(file: Path, candidates: set[Path], own: Sequence[Path]) -> Iterator[Path]:
    """Other candidates, and other versions under any name; but no copies, and no modules of it."""
    lines = set(_lines(file))
    words = set(re.findall(rb"\w+", b" ".join(lines)))
    digests = {each: _digest(each) for each in own}
    beside = defaultdict[Path, set[bytes]](set)
    for each in own:
        beside[each.parent].add(digests[each])
    for each in own:
        # An equal file is another program if it has other modules beside it.
        is_copy = digests[each] == digests[file] and beside[each.parent] <= beside[file.parent]
        is_module = each.parent == file.parent and os.fsencode(each.stem) in words
        is_version = len(lines.intersection(_lines(each))) > max(len(lines) / 2, USUAL_LINES_MAX)
        if not is_copy and (is_version or (each in candidates and not is_module)):
            yield each


def choose_folder(top: Path, files: Sequence[Path], command: Sequence[str]) -> Choice | None:
    """For a command such as `make`: go down while a folder has only one other in it."""
    folder, inside = top, set[Path]()
    work = [each for each in files if not ARCHIVE.search(each.name)]
    if all(each.suffix.lower() in _DOCUMENTS for each in work):
        return None
    for _ in range(DEPTH_MAX):
        inside = {folder / e.relative_to(folder).parts[0] for e in work if folder in e.parents}
        unpacked = sorted(each for each in inside if each.suffix == UNPACKED)
        others = list(inside.difference(unpacked))
        if unpacked and all(each.suffix.lower() in _DOCUMENTS for each in others):
            folder = unpacked[0]
        elif len(others) == 1 and others[0].is_dir() and others[0].name not in command:
            folder = others[0]
        else:
            break
    has_starter = any(each.parent == folder and _is_starter(each) for each in work)
    sources = {each: _digest(each) for each in _own_sources(work)}
    used = {
        digest
        for each, digest in sources.items()
        if folder in each.parents and UNPACKED not in str(each.relative_to(folder))
    }
    rivals = [shown(each, top) for each in sources if has_starter or sources[each] not in used]
    choice = Choice(folder, rivals=rivals, notes=["has the unchanged starter"] * has_starter)
    if all(e.name not in command if e.is_dir() else e.suffix.lower() in _DOCUMENTS for e in inside):
        choice.needs_points = True
        choice.notes.append("has its program only in subfolders: if it gets no mark, move it up")
    return choice


def _own_sources(files: Sequence[Path]) -> list[Path]:
    return [each for each in files if SOURCE.search(each.name) and not _is_starter(each)]


def _is_starter(file: Path) -> bool:
    return bool(SOURCE.search(file.name)) and _digest(file) in _starters()


@functools.cache
def _starters() -> set[bytes]:
    samples = (resources.files("nonsuch") / "samples").iterdir()
    return {_digest(each) for each in samples if each.is_file()}


def _digest(file: Traversable) -> bytes:
    if lines := _lines(file):
        return hashlib.sha256(b"\n".join(lines)).digest()
    digest = hashlib.sha256()
    with file.open("rb") as content:
        while chunk := content.read(SOURCE_BYTES_MAX):
            digest.update(chunk)
    return digest.digest()


def _lines(file: Traversable) -> list[bytes]:
    """They stay the same if an editor saves the file, or a student adds a name in a comment."""
    with file.open("rb") as opened:
        content = opened.read(SOURCE_BYTES_MAX + 1)
    if len(content) > SOURCE_BYTES_MAX:
        return []
    lines = map(bytes.rstrip, content.removeprefix(codecs.BOM_UTF8).splitlines())
    return [each for each in lines if each and not each.lstrip().startswith((b"# ", b"// "))]
