"""The tutorial explains its words."""

import re

import pytest

from tests.test_manual import DOCS

TERMS = """hash nonce target difficulty node miner pool job shard lease share audit journal block
chain stale fork branch transaction peer blockchain consensus mempool heartbeat confirmation"""


@pytest.mark.parametrize("word", TERMS.split())
def test_the_tutorial_explains_a_word_where_it_first_uses_it(word: str) -> None:
    """The paragraph that explains a word has it in italics or bold. The lesson is optional."""
    index = (DOCS / "tutorial/index.md").read_text(encoding="utf-8")
    chapters = re.findall(r"^\d\. \[.*?\]\((\S+)\)", index, re.MULTILINE)
    text = "\n\n".join((DOCS / "tutorial" / each).read_text(encoding="utf-8") for each in chapters)
    prose = re.sub(r"```.*?```|`.*?`|^#.*?$", "", text, flags=re.DOTALL | re.MULTILINE)
    uses = (each for each in prose.split("\n\n") if re.search(rf"(?i)\b{word}(e?s)?\b", each))
    assert re.search(rf"(?i)\*{word}(e?s)?\*", next(uses))
