"""Turns pages and docstrings that read well as plain files into what Sphinx understands.

A code host or an editor does not carry out directives. So a directive stands in a comment, and text
for those readers stands below it. The built page has the directive in place of both:

    <!-- {include} ../CHANGELOG.md -->
    See [CHANGELOG.md](../CHANGELOG.md).
    <!-- end -->

A picture whose name ends with `-light.png` gets its dark twin beside it; the style shows one. A
link to a file that is not a page, such as an example's README.md, gives that file. A docstring's
indented examples become literal blocks.
"""

from __future__ import annotations

import re

from sphinx.application import Sphinx
from sphinx.environment import BuildEnvironment
from sphinx.util.typing import ExtensionMetadata

__all__ = ["setup"]


# Pages.


_IN_COMMENT = re.compile(r"<!-- (\{[\w-]+\}.*?)\s*-->\n.*?<!-- end -->", re.DOTALL)
_NO_PAGE = re.compile(r"\]\((?=(\.\./)+(bench|examples|src|tests)/)")
_PICTURE = re.compile(r"^!\[(.+)\]\((\S+)-light\.png\)$", re.MULTILINE)


def carry_out(_app: Sphinx, _page: str, source: list[str]) -> None:
    """Change a page from what reads well as a plain file to what Sphinx understands."""
    text = _IN_COMMENT.sub(lambda found: f"```{found[1]}\n```", source[0])
    source[0] = _PICTURE.sub(both_schemes, _NO_PAGE.sub("](path:", text))


def both_schemes(found: re.Match[str]) -> str:
    """The picture for light pages, and the one for dark pages."""
    return "\n\n".join(
        f"```{{image}} {found[2]}-{scheme}.png\n:alt: {found[1]}\n:class: only-{scheme}\n```"
        for scheme in ("light", "dark")
    )


# Docstrings.


def mark_examples(
    _app: Sphinx, _what: str, _name: str, _found: object, _options: object, lines: list[str]
) -> None:
    """Make a literal block of each table, and of each indented paragraph that is in no list."""
    written: list[str] = []
    is_example = False
    for given in lines:
        # A table, in Markdown's way, is an example of itself.
        line = f"    {given}" if given.startswith("|") else given
        blank_before = not written or not written[-1].strip()
        if line.strip() and not line.startswith(" "):
            is_example = False
        elif line.strip() and not is_example and blank_before and not _is_in_list(written):
            is_example = True
            written += ["::", ""]
        written.append(line)
    lines[:] = written


def _is_in_list(written: list[str]) -> bool:
    """Whether the paragraph before belongs to an item of a list."""
    outer = [line for line in written if line.strip() and not line.startswith(" ")]
    return bool(outer) and re.match(r"([*-]|\d+\.) ", outer[-1]) is not None


def forget_missing_sources(_app: Sphinx, environment: BuildEnvironment) -> None:
    """Keep modules without a source, such as `builtins`, out of the list of sources.

    viewcode would link to a page for each, which it does not write.
    """
    sources = getattr(environment, "_viewcode_modules", {})
    for module in [module for module, source in sources.items() if not source]:
        del sources[module]


def setup(app: Sphinx) -> ExtensionMetadata:
    """Connect these functions to the events of Sphinx."""
    app.connect("source-read", carry_out)
    app.connect("autodoc-process-docstring", mark_examples)
    app.connect("env-updated", forget_missing_sources)
    return {"parallel_read_safe": True, "parallel_write_safe": True}
