"""Parts of pages that are made from the program itself, so that nothing is copied by hand.

    {commands}                       the command line: every command, its arguments and options
    {bounds} AREA …                  the named constants of these packages or modules, file by file
    {constants} AREA MODULE.NAME …   some constants of one package, in one table
    {settings} MODULE.CLASS          the fields of a frozen record, their defaults and meanings
    {messages} MODULE                what travels on a wire of ours: tags and fields

The pages are also read as plain files, on a code host or in an editor, where directives are not
carried out. So a directive stands in a comment, and text for those readers stands below it. The
built page has the directive in place of both:

    <!-- {settings} nonsuch.networks.race.settings.RaceSettings -->
    The settings are the fields of [`RaceSettings`](../../src/nonsuch/networks/race/settings.py).
    <!-- end -->

A picture whose name ends with `-light.png` gets its dark twin beside it; the style shows one. A
link to a file that is not a page, such as an example's README.md, gives that file.

Constants and fields have their docstrings below them, as a literal, where only the source has them;
so the source is read. Everything is written as Markdown and then parsed as the page around it is.
A docstring's indented examples become literal blocks, so that what reads well in the source reads
well here.
"""

from __future__ import annotations

import ast
import functools
import importlib
import inspect
import pkgutil
import re
from collections.abc import Iterable, Iterator
from typing import NamedTuple

import msgspec
from docutils import nodes
from sphinx.application import Sphinx
from sphinx.environment import BuildEnvironment
from sphinx.util.docutils import SphinxDirective
from sphinx.util.typing import ExtensionMetadata
from typer.core import TyperGroup
from typer.main import get_command

from nonsuch.cli.commands import app

__all__ = ["setup"]


# What is written below an assignment.


class Named(NamedTuple):
    """Constants or fields that share a docstring: their names, what they are set to, the text."""

    names: tuple[str, ...]
    values: tuple[str, ...]
    text: str


def named(lines: list[bytes], body: Iterable[ast.stmt]) -> Iterator[Named]:
    """The assignments of a body of statements, with the docstring that follows them.

    Those on neighbouring lines share one.
    """
    pending: list[tuple[str, str]] = []
    end = 0
    for node in body:
        if node.lineno != end + 1:
            pending = []
        end = node.end_lineno or 0
        match node:
            case ast.Expr(value=ast.Constant(value=str() as text)) if pending:
                names, values = zip(*pending, strict=True)
                yield Named(names, values, inspect.cleandoc(text))
            case _:
                pending += assigned(lines, node)


def assigned(lines: list[bytes], node: ast.stmt) -> Iterator[tuple[str, str]]:
    """Names and what they are set to, as the source has it."""
    match node:
        case ast.Assign(targets=[ast.Tuple(elts=names)], value=ast.Tuple(elts=values)):
            pairs = zip(names, values, strict=True)
        case ast.Assign(targets=[name], value=value):
            pairs = zip([name], [value], strict=True)
        case ast.AnnAssign(target=name, value=ast.expr() as value):
            pairs = zip([name], [value], strict=True)
        case _:
            return
    for name, value in pairs:
        yield ast.unparse(name), segment(lines, value)


def segment(lines: list[bytes], node: ast.expr) -> str:
    """The source of an expression; `ast.get_source_segment` splits the whole file for each one."""
    *before, last = lines[node.lineno - 1 : node.end_lineno]
    return b"".join([*before, last[: node.end_col_offset]])[node.col_offset :].decode()


def modules(area: str) -> Iterator[str]:
    """The modules of a package, or the one module that is named. Of a network, those of nodes."""
    module = importlib.import_module(area)
    if not hasattr(module, "__path__"):
        yield area
        return
    for each in pkgutil.walk_packages(module.__path__, f"{area}."):
        if not each.ispkg and not re.search(r"\.(cli|fleets|scenarios|web)\b", each.name):
            yield each.name


@functools.cache
def read(module: str) -> tuple[list[bytes], list[ast.stmt]]:
    """The lines of a module in UTF-8, as `ast` counts them, and its statements."""
    source = inspect.getsource(importlib.import_module(module))
    return source.encode().splitlines(keepends=True), ast.parse(source).body


# Markdown.


def table(header: Iterable[str], rows: Iterable[Iterable[str]]) -> str:
    """A table; each cell is one line."""
    lines = [list(header)]
    lines.append(["---"] * len(lines[0]))
    lines += [[cell(each) for each in row] for row in rows]
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)


def cell(text: str) -> str:
    """A text as a cell of a table."""
    return " ".join(text.split()).replace("|", "\\|")


def code(texts: Iterable[str]) -> str:
    """Each of these in a code span."""
    return ", ".join(f"`{text}`" for text in texts)


def bounds(areas: Iterable[str]) -> str:
    """The named constants of these packages: a table for each file, below what the file does."""
    parts = []
    for module in (each for area in areas for each in modules(f"nonsuch.{area}")):
        if found := constants_of(module):
            path = module.removeprefix("nonsuch.").removeprefix("networks.").replace(".", "/")
            summary = inspect.getdoc(importlib.import_module(module)).partition("\n\n")[0]
            parts += [f"**`{path}.py`** {' '.join(summary.split())}", constants_table(found)]
    return "\n\n".join(parts)


def constants(area: str, paths: Iterable[str]) -> str:
    """Some constants of a package, in the given order."""
    found = []
    for module, _, name in (path.rpartition(".") for path in paths):
        (one,) = (each for each in constants_of(f"nonsuch.{area}.{module}") if name in each.names)
        found.append(one)
    return constants_table(found)


def constants_of(module: str) -> list[Named]:
    """The numbers of a module that have a name in capitals and a docstring."""
    return [
        each
        for each in named(*read(module))
        if all(re.fullmatch(r"[A-Z][A-Z0-9_]*", name) for name in each.names)
        and all(is_arithmetic(value) for value in each.values)
    ]


def constants_table(found: Iterable[Named]) -> str:
    """Constants with their values and docstrings."""
    rows = [(code(each.names), code(map(number, each.values)), each.text) for each in found]
    return table(("Constant", "Value", "What it is for"), rows)


def number(value: str) -> str:
    """A number as the source has it, with its digits in groups."""
    return f"{int(value):_}" if value.isdecimal() and len(value) > 4 else value


def is_arithmetic(value: str) -> bool:
    """Whether an expression is a number, or a calculation of numbers and other constants."""
    return (
        re.fullmatch(r"[-\d_.e+*/() ]+|[A-Z0-9_.+*/() ae-z-]*[A-Z0-9_]+[A-Z0-9_+*/() -]*", value)
        is not None
    )


def settings(path: str) -> str:
    """The fields of a frozen record."""
    module, _, name = path.rpartition(".")
    lines, body = read(module)
    classes = [each for each in body if isinstance(each, ast.ClassDef)]
    (found,) = (each for each in classes if each.name == name)
    rows = [(code(each.names), code(each.values), each.text) for each in named(lines, found.body)]
    return table(("Setting", "Default", "Meaning"), rows)


def messages(module: str) -> str:
    """The messages of a wire, in the order of the source."""
    names = [each.name for each in read(module)[1] if isinstance(each, ast.ClassDef)]
    classes = [getattr(importlib.import_module(module), name) for name in names]
    rows = [
        (
            f"`{each.__name__}`",
            f"`{each.__struct_config__.tag}`",
            code(each.__struct_fields__),
            inspect.cleandoc(each.__doc__ or ""),
        )
        for each in classes
        if issubclass(each, msgspec.Struct) and each.__struct_config__.tag is not None
    ]
    return table(("Message", "Tag", "Fields, in order", "Meaning"), rows)


def commands() -> str:
    """The whole command line."""
    top = get_command(app())
    assert isinstance(top, TyperGroup)
    return "\n\n".join(
        _group("nonsuch", top, top.make_context("nonsuch", [], resilient_parsing=True))
    )


def _group(path: str, group: TyperGroup, above: object) -> Iterator[str]:
    for name, command in group.commands.items():
        context = command.make_context(name, [], parent=above, resilient_parsing=True)  # type: ignore[arg-type]
        usage = " ".join(command.collect_usage_pieces(context))
        yield f"## {path} {name}"
        yield f"```text\n{path} {name} {usage}\n```"
        yield re.sub(r"^Example: (.+)$", r"```sh\n\1\n```", command.help or "", flags=re.MULTILINE)
        yield from _parameters(command.get_params(context), context)
        if command.epilog:
            epilog = inspect.cleandoc(command.epilog.replace("\b", ""))
            yield f"```text\n{epilog}\n```"
        if isinstance(command, TyperGroup):
            yield from _group(f"{path} {name}", command, context)


def _parameters(parameters: Iterable[object], context: object) -> Iterator[str]:
    rows: dict[str, list[tuple[str, str]]] = {"Argument": [], "Option": []}
    for each in parameters:
        record = each.get_help_record(context)  # type: ignore[attr-defined]
        if record:
            is_argument = each.param_type_name == "argument"  # type: ignore[attr-defined]
            name = each.metavar if is_argument else record[0].strip()  # type: ignore[attr-defined]
            kind = "Argument" if is_argument else "Option"
            rows[kind].append((f"`{name}`", record[1].replace("*", "\\*")))
    for kind, found in rows.items():
        if found:
            yield table((kind, "Meaning"), found)


# Directives.


class Generated(SphinxDirective):
    """A directive whose content is written by a function of its arguments."""

    optional_arguments = 64

    def run(self) -> list[nodes.Node]:
        """The nodes of what was written."""
        self.env.note_reread()  # what it shows may change while the page does not
        return self.parse_text_to_nodes(self.write(), allow_section_headings=True)

    def write(self) -> str:
        """The Markdown."""
        raise NotImplementedError


class Commands(Generated):
    """`{commands}`."""

    def write(self) -> str:
        """Every command."""
        return commands()


class Bounds(Generated):
    """`{bounds} AREA …`."""

    def write(self) -> str:
        """Every named constant of these areas."""
        return bounds(self.arguments)


class Constants(Generated):
    """`{constants} AREA MODULE.NAME …`."""

    def write(self) -> str:
        """The constants that are named."""
        return constants(self.arguments[0], self.arguments[1:])


class Settings(Generated):
    """`{settings} MODULE.CLASS`."""

    def write(self) -> str:
        """Every field of the class."""
        return settings(self.arguments[0])


class Messages(Generated):
    """`{messages} MODULE`."""

    def write(self) -> str:
        """Every message of the module."""
        return messages(self.arguments[0])


# Pages that are also read as plain files.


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
    """Tell Sphinx of the directives."""
    app.add_directive("commands", Commands)
    app.add_directive("bounds", Bounds)
    app.add_directive("constants", Constants)
    app.add_directive("settings", Settings)
    app.add_directive("messages", Messages)
    app.connect("source-read", carry_out)
    app.connect("autodoc-process-docstring", mark_examples)
    app.connect("env-updated", forget_missing_sources)
    return {"parallel_read_safe": True, "parallel_write_safe": True}
