"""Make the pictures of docs/study/ again, and check the answers of its exercises.

    python docs/studies.py [NAME …]

Each experiment has a command with `--plot`, and three exercises. What an answer has in bold must
stand in the output of its command. All pages together take some minutes.
"""

from __future__ import annotations

import re
import shlex
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

DOCS = Path(__file__).parent
PAGES = DOCS / "study"
COMMAND = re.compile(
    r"^```sh\nnonsuch study ([^\n]+)\n```$(?:\n\n<details>(.+?)</details>)?",
    re.MULTILINE | re.DOTALL,
)
BOLD = re.compile(r"\*\*(.+?)\*\*")


class Command(NamedTuple):
    """A command of a page: the name of the experiment, its options, and what it must print."""

    name: str
    options: dict[str, str]
    answers: list[str]


def commands(page: Path) -> list[Command]:
    """The commands of a page, in their order. Only exercises have answers."""
    found = []
    for command in COMMAND.finditer(page.read_text(encoding="utf-8")):
        name, *words = shlex.split(command[1])
        options = dict(zip(words[::2], words[1::2], strict=True))
        found.append(Command(name, options, BOLD.findall(command[2] or "")))
    return found


def play(command: Command) -> str:
    """Run a command, and return what it prints. A plot goes to the pictures."""
    options = dict(command.options)
    if plot := options.get("--plot"):
        options["--plot"] = str(DOCS / "pictures" / f"study-{plot}")
    words = [word for option in options.items() for word in option]
    program = [sys.executable, "-m", "nonsuch", "study", command.name]
    return subprocess.run(
        [*program, *words], stdout=subprocess.PIPE, encoding="utf-8", check=True
    ).stdout


def main(names: list[str]) -> int:
    """Play the named experiments, or all. The result is the number of wrong answers."""
    wrong = 0
    for page in sorted(PAGES.glob("*.md")):
        for command in commands(page):
            if names and command.name not in names:
                continue
            printed = play(command)
            print(f"{page.name}\n\n{printed}")
            for answer in command.answers:
                if answer not in printed:
                    wrong += 1
                    print(f"{page.name} says {answer!r}, which is not in this output\n")
    print(f"{wrong} answers are wrong")
    return wrong


if __name__ == "__main__":
    sys.exit(min(main(sys.argv[1:]), 1))
