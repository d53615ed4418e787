"""The XML files in a workbook, each checked before openpyxl reads it.

openpyxl has no limits. It reads the rows of a sheet and the workbook's texts one by one, and keeps
everything else in memory, with up to 1,000 bytes for a tag of five.
"""

from __future__ import annotations

import io
from collections.abc import Iterator, Mapping
from functools import partial
from typing import IO, Literal
from xml.parsers import expat
from zipfile import ZipFile, ZipInfo

from nonsuch.errors import LocalError
from nonsuch.extras.class_lists.csv_files import CELLS_MAX, ROW_NUMBER_MAX, too_large_error

PARTS_MAX = 2**16
"""Files in a workbook. Each sheet, chart and picture has a few."""

UNPACKED_BYTES_MAX = 2**27
"""2,000 students with 1,000 marks each need about 70 MB of XML."""

TAGS_MAX = 2**23
"""Each of these marks has four tags. openpyxl's time and memory grow with the tags."""

KEPT_TAGS_MAX = 2**19
"""Tags outside of cells, or in one row. Excel allows 65,490 cell formats, of a few tags each."""

TAG_BYTES_MAX = 2**20
"""A tag with its text. A cell has at most 32,767 characters."""

FORMAT_CHARACTERS_MAX = 1000
"""A number format. Excel allows 255; openpyxl's time grows with the square of the length."""

_ITEMS_MAX = {"row": ROW_NUMBER_MAX, "si": CELLS_MAX // 2}
"""The elements that openpyxl reads one by one: rows, and the texts that cells share."""

_NAMESPACE = "http://schemas.openxmlformats.org/spreadsheetml/2006/main "

_ATTRIBUTES_FREE = 16
"""A row has at most twelve attributes. Further ones count as tags."""


class WorkbookArchive(ZipFile):
    """A workbook's archive. Raises `LocalError` for one that would need too much memory."""

    def __init__(self, file: str, content: bytes) -> None:
        self.fp = None  # For `__del__`.
        if content.count(b"PK\x01\x02") > PARTS_MAX:  # Each entry of the directory begins so.
            raise too_large_error(file, PARTS_MAX, "parts")
        self.stream = io.BytesIO(content)
        super().__init__(self.stream)
        self._file = file
        self._checked: set[tuple[str | ZipInfo, bool]] = set()
        self._kept_tags = 0
        if sum(part.file_size for part in self.infolist()) > UNPACKED_BYTES_MAX:
            raise too_large_error(file, UNPACKED_BYTES_MAX, "bytes after unpacking")
        self._tags = {part: self._count_tags(part) for part in self.infolist()}
        if sum(self._tags.values()) > TAGS_MAX:
            raise too_large_error(file, TAGS_MAX, "XML tags")

    def read(self, name: str | ZipInfo, pwd: bytes | None = None) -> bytes:
        """A part that openpyxl keeps whole, such as the styles."""
        part = self.getinfo(name) if isinstance(name, str) else name
        if self._tags[part] > 2 * KEPT_TAGS_MAX:  # With end tags; this is known without parsing.
            raise _too_many_tags_error(self._file)
        self._validate_part(name, is_whole=True)
        return super().read(name, pwd)

    def open(
        self,
        name: str | ZipInfo,
        mode: Literal["r", "w"] = "r",
        pwd: bytes | None = None,
        *,
        force_zip64: bool = False,
    ) -> IO[bytes]:
        """A part that openpyxl reads row by row."""
        self._validate_part(name, is_whole=False)
        return super().open(name, mode, pwd, force_zip64=force_zip64)

    def _read_in_pieces(self, name: str | ZipInfo) -> Iterator[bytes]:
        with super().open(name) as part:
            yield from iter(partial(part.read, TAG_BYTES_MAX), b"")

    def _count_tags(self, part: ZipInfo) -> int:
        return sum(piece.count(b"<") for piece in self._read_in_pieces(part))

    def _validate_part(self, name: str | ZipInfo, *, is_whole: bool) -> None:
        if self._checked & {(name, True), (name, is_whole)}:
            return
        counter = _TagCounter(self._file, self._kept_tags, {} if is_whole else _ITEMS_MAX)
        parser = expat.ParserCreate(namespace_separator=" ")
        parser.StartElementHandler, parser.EndElementHandler = counter.start, counter.end
        parser.StartDoctypeDeclHandler = _refuse_entities
        for piece in self._read_in_pieces(name):
            before = counter.elements
            parser.Parse(piece)
            if len(piece) == TAG_BYTES_MAX and counter.elements == before:
                raise too_large_error(self._file, TAG_BYTES_MAX, "bytes in one XML tag")
        self._kept_tags = counter.kept_tags
        self._checked.add((name, is_whole))


def _too_many_tags_error(file: str) -> LocalError:
    return too_large_error(file, KEPT_TAGS_MAX, "XML tags in its styles, its settings or one row")


def _refuse_entities(*_declaration: object) -> None:
    raise ValueError("a workbook has no document type, whose entities could multiply its text")


class _TagCounter:
    """Counts the tags that openpyxl has in memory at one time, while a parser reads a part."""

    def __init__(self, file: str, kept_tags: int, items: Mapping[str, int]) -> None:
        self.kept_tags = kept_tags
        self.elements = 0
        self._file = file
        self._items_left = {_NAMESPACE + name: count for name, count in items.items()}
        self._depth_in_item = 0
        self._in_item = 0

    def start(self, name: str, attributes: Mapping[str, str]) -> None:
        """Count an element."""
        self.elements += 1
        tags = 1 + max(0, len(attributes) - _ATTRIBUTES_FREE)
        if "sqref" in attributes:  # A list of ranges, of which each becomes an object.
            tags += attributes["sqref"].count(" ")
        if self._depth_in_item:
            self._depth_in_item += 1
            self._in_item += tags
        elif self._items_left.get(name):
            self._items_left[name] -= 1
            self._depth_in_item, self._in_item = 1, 0
            self.kept_tags += tags - 1
        else:
            self.kept_tags += tags
            if len(attributes.get("formatCode", "")) > FORMAT_CHARACTERS_MAX:
                raise too_large_error(
                    self._file, FORMAT_CHARACTERS_MAX, "characters in a number format"
                )
        if self.kept_tags + self._in_item > KEPT_TAGS_MAX:
            raise _too_many_tags_error(self._file)

    def end(self, _name: str) -> None:
        """Leave an element."""
        if self._depth_in_item:
            self._depth_in_item -= 1
