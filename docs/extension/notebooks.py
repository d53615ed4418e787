"""The notebooks of `examples/notebooks` on pages, with the results of a real kernel.

These stand in comments, as directives do (`plain_pages.py`):

    {notebook} NAME         the notebook's cells, without its title
    {answer} NAME NUMBER    what the answer above it and the exercise's check print

A notebook runs once per build, as it is handed out. Then each of its answers on `ANSWERS` runs in
the same kernel, followed by the exercise's cell with the tag `check`. A cell that raises an
exception or writes to standard error ends the build. `tests/manual/test_site.py` reads the
notebooks that have run, in `_build/notebooks`.

myst-nb could show a notebook, but only one that lies in `docs/`, and without the answers.
"""

from __future__ import annotations

import os
import re
import sys
import tempfile
from collections.abc import Iterable
from html import escape
from pathlib import Path

import nbformat
from jupyter_client.kernelspec import KernelSpecManager
from jupyter_client.manager import AsyncKernelManager
from nbclient import NotebookClient
from nbformat import NotebookNode
from sphinx.application import Sphinx
from sphinx.errors import ExtensionError
from sphinx.util.typing import ExtensionMetadata

__all__ = ["setup"]

DOCS = Path(__file__).parents[1]
NOTEBOOKS = DOCS.parent / "examples" / "notebooks"
ANSWERS = DOCS / "course" / "answers.md"
RUN = DOCS / "_build" / "notebooks"

CELL_SECONDS_MAX = 200
"""The slowest cell takes about two seconds on an idle machine."""

_ANSWER = re.compile(r"```python3\n([^`]*)```\n\n<!-- \{answer\} (\S+) (\d+) -->")
_COMMENT = re.compile(
    r"<!-- \{(notebook|answer)\} (?P<name>\S+) (?P<number>\d+)? ?-->.*?<!-- end -->", re.DOTALL
)


# Running.


def run_all(_app: Sphinx) -> None:
    """Run each notebook with its answers, before Sphinx starts its processes."""
    RUN.mkdir(parents=True, exist_ok=True)
    for path in sorted(NOTEBOOKS.glob("*.ipynb")):
        notebook = nbformat.read(path, as_version=4)
        notebook.cells += answer_cells(path.stem, notebook)
        run(notebook)
        nbformat.write(notebook, RUN / path.name)


def answer_cells(name: str, notebook: NotebookNode) -> Iterable[NotebookNode]:
    """For each answer to this notebook, one cell with the answer and the exercise's check."""
    checks = [cell.source for cell in notebook.cells if "check" in cell.metadata.get("tags", ())]
    return [
        nbformat.v4.new_code_cell(code + checks[int(number) - 1], metadata={"answer": int(number)})
        for code, owner, number in _ANSWER.findall(ANSWERS.read_text(encoding="utf-8"))
        if owner == name
    ]


def run(notebook: NotebookNode) -> None:
    """Give a notebook its outputs. The kernel has this Python, and no settings of the user."""
    with tempfile.TemporaryDirectory() as folder:
        manager = AsyncKernelManager(
            kernel_spec_manager=KernelSpecManager(kernel_dirs=[]),
            transport_encryption="auto",  # Without it, the kernel prints a warning.
        )
        manager.kernel_spec.argv[0] = sys.executable
        own = dict.fromkeys(("IPYTHONDIR", "JUPYTER_CONFIG_DIR", "JUPYTER_DATA_DIR"), folder)
        client = NotebookClient(notebook, manager, timeout=CELL_SECONDS_MAX, coalesce_streams=True)
        client.execute(cwd=folder, env=os.environ | own, cleanup_kc=True)
    for cell in notebook.cells:
        for output in cell.get("outputs", ()):
            if output.get("name") == "stderr":
                raise ExtensionError(f"this cell warns:\n{cell.source}\n\n{output.text}")


# Markdown.


def markdown(cell: NotebookNode) -> str:
    """A cell with its outputs."""
    if cell.cell_type == "markdown":
        return cell.source
    return f"```python\n{cell.source}\n```\n\n{results(cell)}"


def results(cell: NotebookNode) -> str:
    """The outputs of a cell. They may be wider than a phone, so a keyboard can scroll them."""
    if not cell.outputs:
        return ""
    inside = "\n".join(map(html, cell.outputs))
    return f'````{{raw}} html\n<div class="result" tabindex="0">{inside}</div>\n````'


def html(output: NotebookNode) -> str:
    """An output as Jupyter shows it."""
    forms = output.get("data") or {"text/plain": output.text}
    return forms.get("text/html") or f"<pre>{escape(forms['text/plain'])}</pre>"


def written(found: re.Match[str]) -> str:
    """What stands in place of a comment: the results of an answer, or a whole notebook."""
    name, number = found["name"], found["number"] and int(found["number"])
    cells = nbformat.read(RUN / f"{name}.ipynb", as_version=4).cells
    chosen = [cell for cell in cells if cell.metadata.get("answer") == number]
    if number:
        return results(*chosen)
    return "\n\n".join(map(markdown, chosen)).partition("\n")[2]  # The page has the title.


def fill_in(app: Sphinx, _page: str, source: list[str]) -> None:
    """Change the page's text. A directive would put a paragraph behind the sections after it."""
    source[0], count = _COMMENT.subn(written, source[0])
    if count:
        app.env.note_reread()


def setup(app: Sphinx) -> ExtensionMetadata:
    """Tell Sphinx of both steps."""
    app.connect("builder-inited", run_all)
    app.connect("source-read", fill_in, priority=100)  # Before `generated` reads the comments.
    return {"parallel_read_safe": True, "parallel_write_safe": True}
