"""The reference agrees with the code: its generated blocks, and the lists written by hand."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from nonsuch import PRESETS
from nonsuch.web.actions import actions_of
from tests.manual.test_readme import OPTIONS, ROOT

PAGES = ROOT / "docs" / "reference"
REFERENCE = (PAGES / "commands.md").read_text(encoding="utf-8")
PACKAGE = ROOT / "src" / "nonsuch"


# Generated blocks.


def generate(*arguments: str | Path, **variables: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, ROOT / "docs" / "generate.py", *arguments],
        capture_output=True,
        env=os.environ | {"PYTHONUTF8": "1"} | variables,
        encoding="utf-8",
        timeout=100,
        check=False,
    )


@pytest.mark.slow
def test_the_generated_blocks_are_up_to_date_also_under_another_name_of_the_program() -> None:
    process = generate("--check", NONSUCH_PROGRAM="py elsewhere.py", SLURM_CPUS_PER_TASK="1")
    assert process.returncode == 0, process.stdout + process.stderr


@pytest.mark.slow
def test_a_stale_page_is_named_with_the_command_that_renews_it(tmp_path: Path) -> None:
    current = (PAGES / "routes.md").read_bytes()
    stale = current.replace(b"/api/heal", b"/api/cure")
    page = tmp_path / "routes.md"
    page.write_bytes(stale)
    process = generate("--check", page)
    assert (process.returncode, page.read_bytes()) == (1, stale)
    assert "routes.md differs from the code; run `python3 dev.py reference`" in process.stdout
    assert generate(page).returncode == 0
    assert page.read_bytes() == current


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ("<!-- generated: limits moon -->\n<!-- /generated -->\n", "unknown block 'limits moon'"),
        (
            "<!-- generated: routes -->\nProse.\n<!-- generated: routes -->\n<!-- /generated -->\n",
            "needs one <!-- /generated -->",
        ),
    ],
)
def test_a_page_with_a_wrong_marker_stays_as_it_is(
    text: str, complaint: str, tmp_path: Path
) -> None:
    page = tmp_path / "page.md"
    page.write_text(text, encoding="utf-8")
    process = generate(page)
    assert (process.returncode, page.read_text(encoding="utf-8")) == (1, text)
    assert complaint in process.stderr


@pytest.mark.parametrize("command", OPTIONS)
def test_the_markdown_has_a_command_with_all_its_options(command: str) -> None:
    part = REFERENCE.partition(f"\n## nonsuch {command}\n")[2].partition("\n## ")[0]
    spellings = " ".join(re.findall(r"^\| `(-.*?)`", part, re.MULTILINE))
    assert OPTIONS[command] <= set(re.findall(r"-[\w-]+", spellings))


def test_the_markdown_has_all_actions_of_the_dashboard() -> None:
    text = (PAGES / "routes.md").read_text(encoding="utf-8")
    assert set(re.findall(r"`POST (\S+)`", text)) == set(actions_of("pool"))


# Lists written by hand.


def section(title: str) -> str:
    """The part of the reference below a heading that begins with `title`, up to the next one."""
    found = re.search(rf"^#+ {title}\b.*?$(.*?)(?=^#|\Z)", REFERENCE, re.MULTILINE | re.DOTALL)
    assert found, f"the reference has no part {title!r}"
    return found[1]


def test_the_reference_has_exactly_the_presets_that_there_are() -> None:
    named = re.findall(r"^\| `([a-z]+)` \|", section("Presets"), re.MULTILINE)
    assert named == list(PRESETS)


@pytest.mark.parametrize("code", ["0", "1", "2", "130"])
def test_the_reference_explains_every_exit_code(code: str) -> None:
    assert re.search(rf"^\| {code}\b", section("Exit codes"), re.MULTILINE)


def test_the_reference_names_every_environment_variable_that_the_package_reads() -> None:
    sources = "".join(path.read_text(encoding="utf-8") for path in PACKAGE.rglob("*.py"))
    assert set(re.findall(r"NONSUCH_[A-Z_]+", section("Environment variables"))) == set(
        re.findall(r"NONSUCH_[A-Z_]+", sources)
    )
