"""A picture that shows in a notebook, and that saves itself as SVG, PDF or PNG."""

from __future__ import annotations

import base64
import os
import re
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from nonsuch.errors import LocalError, as_local_error
from nonsuch.support.system.durable_files import write_result
from nonsuch.support.text.figure_files import convert_svg, require_matplotlib

SUFFIXES = (".svg", ".pdf", ".png")


@dataclass(frozen=True)
class Drawing:
    """A picture. `svg` is its text, of the kind that `svg.py` writes."""

    svg: str

    def save(self, path: str | os.PathLike[str]) -> Path:
        """Write an .svg, .pdf or .png file, and return its path. PDF and PNG need matplotlib."""
        path = Path(path).expanduser()
        validate_picture_path(path, "the path")
        kind = path.suffix.lower()[1:]
        return write_file(path, self.svg.encode() if kind == "svg" else convert_svg(self.svg, kind))

    def __repr__(self) -> str:
        return f"<picture; .save(path) writes it as {_join_with_or(SUFFIXES)}>"

    def _repr_html_(self) -> str:
        """An image is a document of its own, so its styles cannot change the page."""
        title = re.search('<title>([^<"]*)</title>', self.svg)
        source = f"data:image/svg+xml;base64,{base64.b64encode(self.svg.encode()).decode()}"
        return f'<img src="{source}" alt="{title[1] if title else ""}" style="max-width:100%">'

    def _repr_svg_(self) -> tuple[str, dict[str, bool]]:
        """For programs without HTML, such as Spyder."""
        return self.svg, {"isolated": True}


def validate_picture_path(path: Path, what: str) -> None:
    """Raise `LocalError` if a picture cannot be saved here. The message calls the path `what`."""
    validate_output_path(path, what, SUFFIXES)
    if path.suffix.lower() != ".svg":
        require_matplotlib(path.name)


def validate_output_path(path: Path, what: str, suffixes: Sequence[str]) -> None:
    """Raise `LocalError` for a file that could not be written after hours of work."""
    if path.suffix.lower() not in suffixes:
        raise LocalError(f"{what} must end with {_join_with_or(suffixes)}, not '{path}'")
    if path.is_dir() or not os.access(path if path.exists() else path.parent, os.W_OK):
        raise LocalError(f"cannot write {path}: choose another file for {what}")


def write_file(path: Path, content: bytes) -> Path:
    """Write a result, and return the file that has it: a spare one if `path` is in use."""
    with as_local_error(f"cannot write {path}"):
        return write_result(path, content)


def _join_with_or(words: Sequence[str]) -> str:
    return f"{', '.join(words[:-1])} or {words[-1]}"
