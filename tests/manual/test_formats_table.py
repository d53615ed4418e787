"""The lines of "Captchas and git" in `docs/howto/formats.md` work as they stand, in a real shell.

The makers' own code has accepted the answers in `tests/data/captchas.json`.
"""

import json
import os
import shlex
import shutil
import subprocess
import sys

import pytest

from tests.cli.conftest import Answer
from tests.helpers.needs import lacks
from tests.manual.test_readme import ROOT

pytestmark = [pytest.mark.posix, pytest.mark.slow]

PAGE = (ROOT / "docs/howto/formats.md").read_text(encoding="utf-8")
TABLE = PAGE.partition("| Format | Command | Answer |\n")[2].partition("\n\n")[0]
CELLS = [row.strip("| ").split(" | ") for row in TABLE.splitlines()[1:]]
COMMANDS = {name.partition(",")[0]: command.strip("`") for name, command, _ in CELLS}
VECTORS = json.loads((ROOT / "tests/data/captchas.json").read_bytes())

PYTHON = shlex.quote(sys.executable)
PROGRAMS = f'nonsuch() {{ {PYTHON} -m nonsuch "$@"; }}; python3() {{ {PYTHON} "$@"; }}'


@pytest.fixture(params=["bash", "zsh"])
def shell(request, tmp_path):
    """Run a line with these variables in an empty folder, and without the user's git settings."""
    if not shutil.which(request.param):
        lacks(request.param, f"there is no {request.param}")
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("GIT_")}
    inherited |= {"GIT_CONFIG_GLOBAL": os.devnull, "GIT_CONFIG_SYSTEM": os.devnull}

    def run(line, **variables):
        done = subprocess.run(
            [request.param, "-c", f"{PROGRAMS}; {line}"],
            cwd=tmp_path,
            env=inherited | {name: str(value) for name, value in variables.items()},
            capture_output=True,
            encoding="utf-8",
            errors="surrogateescape",
            timeout=100,
            check=False,
        )
        assert done.returncode == 0, done.stderr
        return Answer(done.returncode, done.stdout, done.stderr)

    return run


def test_every_row_is_tested():
    assert list(COMMANDS) == [*VECTORS["sources"], "git"]


@pytest.mark.parametrize("name", VECTORS["sources"])
def test_a_line_finds_the_answers_that_the_makers_code_accepted(shell, name):
    for vector in VECTORS[name]:
        facts = shell(COMMANDS[name], **vector["fields"]).facts
        assert int(facts["nonce"]) == vector["nonce"]
        if name == "Anubis":
            assert facts["hash"] == vector["response"]
        if name == "mCaptcha":
            assert str(int(facts["hash"][:32], 16)) == vector["result"]


MESSAGES = {
    "usual": b"Add a file\n\nIt was missing.\n",
    "unusual": "caffè 100%d \\0 {nonce}\r\nno line end".encode(),
    # The commit has 995 bytes, so the nonce adds a digit to the length in git's header.
    "longer header": b"x" * 848 + b"\n",
}


@pytest.mark.parametrize("kind", MESSAGES)
def test_git_gives_the_commit_the_id_that_the_line_found(shell, tmp_path, kind):
    if not shutil.which("git"):
        lacks("git", "there is no git")
    (tmp_path / "message").write_bytes(MESSAGES[kind])
    shell("git init && git config user.name Anna && git config user.email anna@example.org")
    shell("git update-ref HEAD $(git commit-tree $(git write-tree) < message)")
    before = shell("git cat-file commit HEAD").output
    if kind == "longer header":
        assert len(before) == 995

    facts = shell(COMMANDS["git"]).facts
    (store,) = [answer.split("`")[-2] for name, _, answer in CELLS if name.startswith("git")]
    shell(store, nonce=facts["nonce"])

    assert facts["hash"].startswith("c0de")
    assert shell("git rev-parse HEAD").output.strip() == facts["hash"]
    assert shell("git cat-file commit HEAD").output == before + facts["nonce"]
    shell("git fsck --strict")
