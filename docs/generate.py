"""Writes the reference into the Markdown files: `python3 dev.py reference [--check]`.

It fills each block between `<!-- generated: KIND -->` and `<!-- /generated -->`. The kinds are:

    overview        the commands, each with its summary
    commands        their help, arguments and options
    limits NAME     the settings and constants that `limits.py` has under this name
    routes          the dashboard's API
    names           the Python names of the `{eval-rst}` comment above the block
    members         the same, with the methods and fields of classes

The text is the same on every machine, because a test compares it with the files.
"""

from __future__ import annotations

import argparse
import ast
import functools
import importlib
import inspect
import itertools
import os
import re
import sys
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple
from unittest import mock

import click
import limits
import msgspec

from nonsuch import registry
from nonsuch.cli.click_commands import FunctionCommand
from nonsuch.cli.click_parameters import shown_default
from nonsuch.cli.commands import app
from nonsuch.cli.parameter_types import Parameter
from nonsuch.settings import declared_settings
from nonsuch.support.text.program_name import program
from nonsuch.web.actions import actions_of
from nonsuch.web.openapi import description

DOCS = Path(__file__).resolve().parent
SOURCES = DOCS.parent / "src"
COMMAND = "python3 dev.py reference"

BLOCK = re.compile(r"(<!-- generated: (.+?) -->\n).*?(<!-- /generated -->)", re.DOTALL)


# Markdown.


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """A table; each cell becomes one line."""
    first, *others = (
        "| " + " | ".join(one_line(cell).replace("|", "\\|") for cell in row) + " |"
        for row in (header, *rows)
    )
    return "\n".join([first, "|" + "---|" * len(header), *others])


def one_line(text: str) -> str:
    """A text without line breaks."""
    return " ".join(text.split())


def escaped(text: str) -> str:
    """A text of the program, whose only markup is `code` and *emphasis*."""
    special = r"(`[^`]*`|\B\*[a-z]+\*\B)|\*|<(?=[\w/])"
    return re.sub(special, lambda found: found[1] or f"\\{found[0]}", text)


def number(value: float) -> str:
    """A number with its digits in groups."""
    return f"{int(value):,}" if value == int(value) and abs(value) < 1e16 else f"{value:g}"


def quantity(name: str, value: float, unit: str, *, has_option: bool) -> str:
    """A number with the unit that its name has, or else with `unit`. Options take no minutes."""
    words = name.lower().split("_")
    sizes = {unit: 1}
    if "mebibytes" in words:
        sizes = {"MiB": 1}
    elif "bytes" in words:
        sizes = {"MiB": 2**20, "KiB": 2**10, "bytes": 1}
    elif unit == "bytes per second":
        sizes = {"MiB per second": 2**20, unit: 1}
    elif "seconds" in words:
        sizes = {"s": 1} if has_option else {"h": 3600, "min": 60, "s": 1}
    unit = next(unit for unit, size in sizes.items() if size == 1 or value % size == 0)
    digits = f"{value / sizes[unit]:,.9f}".rstrip("0").rstrip(".")
    return f"{digits} {unit}".strip()


def bounds(least: float | None, most: float | None) -> str:
    """The range of a number, or an empty text."""
    if least is None:
        return "" if most is None else f"at most {number(most)}"
    return f"at least {number(least)}" if most is None else f"{number(least)} to {number(most)}"


# The source. Only it has the docstrings of constants and fields.


class Definition(NamedTuple):
    """A name, and the statement of a module that defines it."""

    module: str
    name: str
    statement: ast.stmt
    docstring: str


def file_of(module: str) -> Path:
    """The file of a module of the package, in this checkout."""
    path = SOURCES.joinpath(*module.split("."))
    return path / "__init__.py" if (path / "__init__.py").exists() else path.with_suffix(".py")


@functools.cache
def parsed(path: Path) -> ast.Module:
    """The syntax tree of a file."""
    return ast.parse(path.read_bytes())


def definitions(module: str, body: list[ast.stmt]) -> dict[str, Definition]:
    """The names that some statements define. Assignments on adjacent lines share a docstring."""
    found: dict[str, Definition] = {}
    undocumented: list[str] = []
    for before, statement in itertools.pairwise([None, *body]):
        if before and statement.lineno != before.end_lineno + 1:
            undocumented = []
        match statement:
            case ast.FunctionDef() | ast.AsyncFunctionDef() | ast.ClassDef():
                # A property is documented at its getter, and overloads at their implementation.
                if statement.name not in found or not found[statement.name].docstring:
                    text = ast.get_docstring(statement) or ""
                    found[statement.name] = Definition(module, statement.name, statement, text)
            case ast.Assign(targets=[target]) | ast.AnnAssign(target) | ast.TypeAlias(target):
                names = [node.id for node in ast.walk(target) if isinstance(node, ast.Name)]
                found |= {name: Definition(module, name, statement, "") for name in names}
                undocumented += names
            case ast.Expr(value=ast.Constant(value=str() as text)):
                for name in undocumented:
                    found[name] = found[name]._replace(docstring=inspect.cleandoc(text))
                undocumented = []
    return found


def imports(tree: ast.Module) -> dict[str, tuple[str, str]]:
    """For each name that a file imports with `from`: the module, and its name there."""
    return {
        alias.asname or alias.name: (node.module, alias.name)
        for node in ast.walk(tree)
        if isinstance(node, ast.ImportFrom)
        for alias in node.names
    }


def definition(module: str, name: str) -> Definition:
    """Where a name of a module comes from. It may be imported, or be a module itself."""
    tree = parsed(file_of(module))
    if found := definitions(module, tree.body).get(name):
        return found
    if origin := imports(tree).get(name):
        return definition(*origin)
    below = parsed(file_of(f"{module}.{name}"))
    return Definition(f"{module}.{name}", name, below.body[0], ast.get_docstring(below))


def members(found: Definition) -> dict[str, Definition]:
    """The methods and fields of a class; none for anything else."""
    is_class = isinstance(found.statement, ast.ClassDef)
    return definitions(found.module, found.statement.body) if is_class else {}


# Commands.


class Command(NamedTuple):
    """A command as it is typed after `nonsuch`, its section of the help, and Click's objects."""

    name: str
    section: str
    summary: str
    parser: FunctionCommand
    context: click.Context


@functools.cache
def all_commands() -> dict[str, Command]:
    """The commands in the order of the help, without those of installed plug-ins."""
    top = app()
    with mock.patch.object(registry, "plug_ins", dict):
        context = top.make_context("nonsuch", [], resilient_parsing=True)
        return {command.name: command for command in commands_below(top, context)}


def commands_below(group: Any, context: Any, above: Command | None = None) -> Iterator[Command]:
    """The commands of a group, each followed by those below it."""
    for section, summaries in group.commands.sections.items():
        for word, summary in summaries.items():
            parser = group.commands[word]
            inner = parser.make_context(word, [], parent=context, resilient_parsing=True)
            name = f"{above.name} {word}" if above else word
            command = Command(name, above.section if above else section, summary, parser, inner)
            yield command
            if isinstance(parser, click.Group):
                yield from commands_below(parser, inner, command)


def command_link(name: str) -> str:
    """A link to the part about a command."""
    return f"[`nonsuch {name}`](#nonsuch-{name.replace(' ', '-')})"


def overview() -> Iterator[str]:
    """A table for each section of the help."""
    for section, group in itertools.groupby(all_commands().values(), lambda one: one.section):
        rows = [(command_link(command.name), command.summary) for command in group]
        yield table((section, "What it does"), rows)


def commands() -> Iterator[str]:
    """The help of all commands."""
    for command in all_commands().values():
        usage = " ".join(command.parser.collect_usage_pieces(command.context))
        yield f"## nonsuch {command.name}"
        yield f"```text\nnonsuch {command.name} {usage}\n```"
        yield f"{command.summary}."
        # Click's text has the name of the program and the paths of this machine.
        for paragraph in inspect.getdoc(command.parser.callback).split("\n\n"):
            example = re.fullmatch(r"Example: (.+)", one_line(paragraph))
            yield f"```sh\n{example[1]}\n```" if example else escaped(one_line(paragraph))
        yield from parameter_tables(command.parser)
        ending = command.parser.ending([]) if command.parser.ending else ""
        if epilog := one_line(ending.replace("\b", "")):
            yield "The presets are [above](#presets)." if epilog.startswith("Presets") else epilog


def parameter_tables(command: FunctionCommand) -> Iterator[str]:
    """The arguments and the options that the help shows."""
    for kind in ("argument", "option"):
        rows = [
            (spelling(param), meaning(parameter), default(parameter))
            for param, parameter in zip(command.params, command.parameters.values(), strict=True)
            if param.param_type_name == kind
        ]
        if kind == "option":
            rows.append(("`-h, --help`", "Show this message and exit.", ""))
        if rows:
            yield table((kind.title(), "Meaning", "Default"), rows)


def spelling(parameter: Any) -> str:
    """A parameter as it is typed."""
    if parameter.param_type_name == "argument":
        return f"`{parameter.metavar.strip('[]')}`"
    flags = ", ".join([*sorted(parameter.opts, key=len), *parameter.secondary_opts])
    return f"`{flags}`" if parameter.is_flag else f"`{flags}` {escaped(parameter.metavar)}"


def meaning(parameter: Parameter) -> str:
    """The help of a parameter, with its range."""
    limit = bounds(parameter.declared.least, parameter.declared.most)
    text = parameter.declared.help.replace(f"`{program()} ", "`nonsuch ")
    return escaped(text) + (f" ({limit})" if limit else "")


def default(parameter: Parameter) -> str:
    """What counts if a parameter is left out."""
    if parameter.declared.default is ...:
        return "required"
    shown = shown_default(parameter)
    return f"`{shown}`" if shown and parameter.declared.usual is True else escaped(shown)


# Limits.


def limit_tables(name: str) -> Iterator[str]:
    """The rows that `limits.ROWS` has under a name."""
    if missing := ", ".join(settings_without_row()):
        sys.exit(f"docs/limits.py needs a row for {missing}")
    blocks = definitions("limits", parsed(DOCS / "limits.py").body)["ROWS"].statement.value
    chosen = blocks.values[list(limits.ROWS).index(name)]
    yield table(("Limit", "Value", "Explanation"), map(limit_row, limits.ROWS[name], chosen.values))


def settings_without_row() -> Iterator[str]:
    """The documented numbers among the settings that `limits.py` does not mention."""
    listed = {
        (getattr(limits, node.value.id), node.attr)
        for node in ast.walk(parsed(DOCS / "limits.py"))
        if isinstance(node, ast.Attribute)
    }
    for settings in limits.COMMANDS:
        fields = members(definition(settings.__module__, settings.__name__))
        wanted = {name for name in fields if fields[name].docstring} - limits.WITHOUT_ROW
        for field in msgspec.structs.fields(settings):
            is_limit = type(field.default) in (int, float) and field.name in wanted
            if is_limit and (settings, field.name) not in listed:
                yield f"{settings.__name__}.{field.name}"


def limit_row(label: str, written: ast.expr) -> tuple[str, str, str]:
    """The cells for a row of `limits.ROWS`. Its first number has the explanation."""
    parts = [*written.elts] if isinstance(written, ast.Tuple) else [written]
    unit = parts.pop().value if isinstance(parts[-1], ast.Constant) else ""
    (found, *_), values = zip(*(limit_value(part, unit) for part in parts), strict=True)
    if not found.docstring:
        sys.exit(f"{found.module}.{found.name} needs a docstring for the reference")
    return label, " and ".join(values), escaped(found.docstring)


def limit_value(written: ast.expr, unit: str) -> tuple[Definition, str]:
    """A constant or a setting, and its value with its option, if it has one."""
    alias, _, name = ast.unparse(written).partition(".")
    found = definition(*imports(parsed(DOCS / "limits.py"))[alias])
    value, option = getattr(limits, alias), ""
    if name:
        found, option = members(found)[name], option_link(value, name)
        value = next(field.default for field in msgspec.structs.fields(value) if field.name == name)
    text = quantity(found.name, value, unit, has_option=bool(option))
    return found, f"{text} ({option})" if option else text


def option_link(settings: type, name: str) -> str:
    """A link to the option that has the help of a setting, or an empty text."""
    command, setting = limits.COMMANDS[settings], declared_settings(settings).get(name)
    for option in all_commands()[command].parser.parameters.values():
        if setting and setting.help and option.declared.help == setting.help:
            anchor = command.replace(" ", "-")
            return f"[`{max(option.flags, key=len)}`](commands.md#nonsuch-{anchor})"
    return ""


# Routes.


def routes() -> Iterator[str]:
    """The routes that read, and those that act."""
    document = description("pool")
    schemas = document["components"]["schemas"]
    reading, acting = [], []
    for path, methods in document["paths"].items():
        if operation := methods.get("get"):
            reading.append((f"`GET {path}`", escaped(operation["description"])))
        if operation := methods.get("post"):
            needs = "yes" if actions_of("pool")[path].changes else "no"
            request = request_text(operation, schemas)
            acting.append((f"`POST {path}`", escaped(operation["description"]), request, needs))
    yield table(("Route", "Answer"), reading)
    yield table(("Route", "Effect", "Fields", "Needs `--control`"), acting)


def request_text(operation: dict, schemas: dict) -> str:
    """The fields in the path or the body of a request."""
    if parts := operation.get("parameters"):
        return "In the path: " + "; ".join(field_text(one["name"], one["schema"]) for one in parts)
    if "requestBody" not in operation:
        return ""
    reference = operation["requestBody"]["content"]["application/json"]["schema"]["$ref"]
    body = schemas[reference.rpartition("/")[2]]
    fields = [
        field_text(name, schema, is_optional=name not in body.get("required", ()))
        for name, schema in body["properties"].items()
    ]
    return f"{'; '.join(fields)}. {escaped(body['description'])}"


def field_text(name: str, schema: dict, *, is_optional: bool = False) -> str:
    """A field with its type, or with the values that it may have."""
    schema = next(one for one in schema.get("anyOf", [schema]) if one.get("type") != "null")
    least, most = schema.get("minimum"), schema.get("maximum", 2**64)
    if "enum" in schema:
        words = [f"`{value}`" for value in sorted(schema["enum"])]
    else:
        words = [schema["type"], *([bounds(least, most)] if most < 2**32 else [])]
    return f"`{name}` ({', '.join(words + ['optional'] * is_optional)})"


# Python names.

_DIRECTIVE = re.compile(r"^\.\. auto(\w+):: (\S+)(?:\n +:members: (.+))?", re.MULTILINE)


def name_tables(page: Path, above: str, *, has_members: bool) -> Iterator[str]:
    """What the website shows with autodoc, by the directives of the last comment above a block."""
    tables: dict[str, dict[str, Definition]] = {}
    for kind, path, chosen in _DIRECTIVE.findall(above.rpartition("<!-- {eval-rst}")[2]):
        module, _, name = (path, "", "") if kind == "module" else path.rpartition(".")
        names = [name] if name else chosen.split(", ") if chosen else public_names(module)
        tables.setdefault(module, {}).update({one: definition(module, one) for one in names})
    for module, found in tables.items():
        rows = [row for one in found.items() for row in name_rows(page, *one, has_members)]
        if rows:
            yield table((f"`{module}`", "Summary"), rows)


def public_names(module: str) -> list[str]:
    """The names of `__all__`; without it, those that the module defines."""
    defined = definitions(module, parsed(file_of(module)).body)
    if "__all__" in defined:
        return sorted(importlib.import_module(module).__all__, key=str.lower)
    return [name for name in defined if not name.startswith("_")]


def name_rows(
    page: Path, name: str, found: Definition, has_members: bool
) -> Iterator[tuple[str, str]]:
    """A documented name with a link to its file, and perhaps its members."""
    if found.docstring:
        link = Path(os.path.relpath(file_of(found.module), page.parent)).as_posix()
        yield f"[`{name}`]({link})", summary(found)
    for member in (members(found) | inherited_members(found)).values() if has_members else ():
        if member.docstring and not member.name.startswith("_"):
            yield f"`{name}.{member.name}`", summary(member)


def inherited_members(found: Definition) -> dict[str, Definition]:
    """The members from the base class `LocalNetwork`, which has no rows of its own."""
    bases = map(ast.unparse, getattr(found.statement, "bases", ()))
    is_local = any(base.startswith("LocalNetwork[") for base in bases)
    return members(definition(found.module, "LocalNetwork")) if is_local else {}


def summary(found: Definition) -> str:
    """The first paragraph of a docstring."""
    return escaped(found.docstring.partition("\n\n")[0])


# Pages.


def paragraphs(page: Path, block: re.Match[str]) -> Iterator[str]:
    """The content of a block."""
    match block[2].split():
        case ["overview"]:
            return overview()
        case ["commands"]:
            return commands()
        case ["limits", name] if name in limits.ROWS:
            return limit_tables(name)
        case ["routes"]:
            return routes()
        case ["names" | "members" as kind]:
            return name_tables(page, block.string[: block.start()], has_members=kind == "members")
    sys.exit(f"{page.name}: unknown block {block[2]!r}; see the kinds in docs/generate.py")


def renewed(page: Path, text: str) -> str:
    """The text of a page, with all its blocks written again."""
    if (
        not text.count("<!-- generated:")
        == text.count("<!-- /generated")
        == len(BLOCK.findall(text))
    ):
        sys.exit(f"{page.name}: each <!-- generated: KIND --> needs one <!-- /generated --> below")

    def filled(block: re.Match[str]) -> str:
        return "\n\n".join([block[1].strip(), *paragraphs(page, block), block[3]])

    return BLOCK.sub(filled, text)


def main() -> int:
    """Renew the pages, or only compare them. The result is the exit code."""
    parser = argparse.ArgumentParser(prog=COMMAND, description="Write the generated reference.")
    parser.add_argument("--check", action="store_true", help="only list the pages that are stale")
    parser.add_argument("pages", nargs="*", type=Path, help="Markdown files; default: all in docs")
    arguments = parser.parse_args()
    is_stale = False
    for page in arguments.pages or sorted(set(DOCS.rglob("*.md")) - set(DOCS.glob("_build/**/*"))):
        text = page.read_text(encoding="utf-8")
        if (wanted := renewed(page.resolve(), text)) == text:
            continue
        if arguments.check:
            is_stale = True
            print(f"{page} differs from the code; run `{COMMAND}`")
        else:
            page.write_text(wanted, encoding="utf-8", newline="\n")
            print(f"wrote {page}")
    return int(is_stale)


if __name__ == "__main__":
    sys.exit(main())
