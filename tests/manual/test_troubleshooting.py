"""People search the page of troubleshooting for a message, so it must quote today's words."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[2]


def test_each_quoted_message_is_in_the_source() -> None:
    page = (ROOT / "docs/howto/troubleshooting.md").read_text(encoding="utf-8")
    source = "".join(path.read_text(encoding="utf-8") for path in ROOT.glob("src/**/*.py"))
    without_docstrings = "".join(source.split('"""')[::2])
    code = re.sub(r'"\n +f?"', "", without_docstrings)  # Joins the lines of a long message.

    def is_printed(message: str) -> bool:
        fact = f"class {message.title().replace(' ', '')}("  # A log line has the name of its fact.
        words = ".+".join(map(re.escape, message.split(" … ")))
        return fact in code or re.search(words, code) is not None

    quoted = re.findall(r"\*\*`([^`]+)`\*\*", page)
    assert quoted
    assert [message for message in quoted if not is_printed(message)] == []
