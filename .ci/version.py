"""`dev.py version X.Y.Z`: set the version, and date the changelog and the citation."""

from __future__ import annotations

import datetime
import os
import re
import sys
import tomllib
from pathlib import Path
from urllib.parse import urlsplit

ROOT = Path(__file__).resolve().parents[1]
SOURCE = ROOT / "src" / "nonsuch" / "version.py"
CHANGELOG = ROOT / "CHANGELOG.md"
CITATION = ROOT / "CITATION.cff"

PLACEHOLDER_HOST = "example.org"
"""The host of the repository in pyproject.toml, as long as the real one is not known."""

_NUMBER = r"(?:0|[1-9][0-9]*)"
_VERSION = rf"{_NUMBER}\.{_NUMBER}\.{_NUMBER}"
_ASSIGNMENT = re.compile(r'^__version__ = "(.+)"$', re.MULTILINE)
_HEADING = re.compile(r"^## .*$", re.MULTILINE)
_RELEASED = re.compile(rf"^## ({_VERSION}) \(\d{{4}}-\d\d-\d\d\)$", re.MULTILINE)
_CITED = re.compile(r"^(?:version|date-released|repository-code):.*\n?", re.MULTILINE)


class ReleaseError(Exception):
    """A step of a release cannot be done; the message says why, and what to do."""


def current() -> str:
    """The version that the source has."""
    found = _ASSIGNMENT.search(SOURCE.read_text(encoding="utf-8"))
    if not found:
        raise ReleaseError(f'{SOURCE} has no line __version__ = "X.Y.Z"; add it')
    return found[1]


def repository() -> str:
    """The address of the repository."""
    tables = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))
    return tables["project"]["urls"]["Repository"]


def is_repository_known() -> bool:
    """False while pyproject.toml has the placeholder."""
    return urlsplit(repository()).hostname != PLACEHOLDER_HOST


def check_tag(tag: str) -> None:
    """Raise `ReleaseError` unless this checkout may be published under a tag."""
    version = current()
    if tag != f"v{version}":
        raise ReleaseError(
            f"the tag is {tag!r}, but the version is {version}; use the tag v{version},"
            " or set another version with `python3 dev.py version X.Y.Z`"
        )
    _check_address(repository())
    is_dated = _released(_first_heading(CHANGELOG.read_text(encoding="utf-8"))) == [version]
    cited = CITATION.read_text(encoding="utf-8").splitlines()
    if not is_dated or not {f"version: {version}", f"repository-code: {repository()}"} <= {*cited}:
        raise ReleaseError(
            f"{CHANGELOG.name} or {CITATION.name} is not ready for {version};"
            f" run `python3 dev.py version {version}`, and commit the result"
        )


def _check_address(address: str) -> None:
    """All links of the package's page begin with it, and a published page cannot be changed."""
    actual = f"{os.environ.get('GITHUB_SERVER_URL')}/{os.environ.get('GITHUB_REPOSITORY')}"
    if not is_repository_known():
        wrong = f"is still {address}; write the real one"
    elif not re.fullmatch(r"https://[\w.-]+/[\w.-]+/[\w.-]+(?<!\.git)", address):
        wrong = f"is {address}; write https://HOST/OWNER/NAME, without .git or / at the end,"
    elif "GITHUB_REPOSITORY" in os.environ and address.lower() != actual.lower():
        wrong = f"is {address}, but the workflow runs in {actual}; write that one"
    else:
        return
    raise ReleaseError(
        f"the address of the repository {wrong} under [project.urls] in pyproject.toml"
    )


def set_version(version: str, today: datetime.date) -> None:
    """Change three files, or none if the version cannot be released."""
    if not re.fullmatch(_VERSION, version):
        raise ReleaseError(f"invalid version {version!r}; write three numbers, such as 1.2.0")
    source = SOURCE.read_text(encoding="utf-8")
    texts = {
        CHANGELOG: _dated(CHANGELOG.read_text(encoding="utf-8"), version, today),
        CITATION: _cited(CITATION.read_text(encoding="utf-8"), version, today),
        SOURCE: source.replace(f'"{current()}"', f'"{version}"'),
    }
    for path, text in texts.items():
        path.write_text(text, encoding="utf-8")


def _dated(changelog: str, version: str, today: datetime.date) -> str:
    """The changelog with a new first heading. A release that is delayed may be dated again."""
    first = _first_heading(changelog)
    if not first.startswith("## Unreleased") and _released(first) != [version]:
        raise ReleaseError(
            f"the first section of {CHANGELOG.name} is {first!r};"
            f" put a section '## Unreleased' above it, with the changes of {version}"
        )
    before, _, after = changelog.partition(first)
    if not _HEADING.split(after)[0].strip():
        raise ReleaseError(f"{first!r} in {CHANGELOG.name} is empty; list the changes of {version}")
    for earlier in _released(after):
        if _numbers(earlier) >= _numbers(version):
            raise ReleaseError(
                f"{earlier} is released, so {version} is too low; choose a higher one"
            )
    return f"{before}## {version} ({today}){after}"


def _cited(citation: str, version: str, today: datetime.date) -> str:
    lines = [_CITED.sub("", citation).rstrip(), f"version: {version}", f'date-released: "{today}"']
    if is_repository_known():
        lines.append(f"repository-code: {repository()}")
    return "\n".join(lines) + "\n"


def _first_heading(changelog: str) -> str:
    found = _HEADING.search(changelog)
    return found[0] if found else ""


def _released(text: str) -> list[str]:
    return _RELEASED.findall(text)


def _numbers(version: str) -> list[int]:
    return [int(each) for each in version.split(".")]


def say(message: str) -> None:
    """Print a message on standard error, as dev.py does."""
    print("dev.py:", message, file=sys.stderr, flush=True)


def main(arguments: list[str]) -> int:
    """Print the version, after setting it if there is an argument."""
    try:
        if len(arguments) > 1:
            raise ReleaseError(f"version takes one argument, X.Y.Z, not {' '.join(arguments)}")
        if arguments:
            set_version(arguments[0], datetime.datetime.now().astimezone().date())
            say(f"changed {SOURCE.relative_to(ROOT)}, {CHANGELOG.name} and {CITATION.name}")
        print(current())
    except (ReleaseError, OSError) as error:
        say(str(error))
        return 2
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
