"""The tutorial explains its words. `processes/test_tutorial_story.py` runs its commands."""

import re

import pytest

from tests.processes.tutorial import chapters

TERMS = """hash nonce target miner pool job shard lease share audit journal block chain stale fork
branch peer blockchain consensus mempool heartbeat confirmation wallet address signature height
partition reorganisation rival"""


@pytest.mark.parametrize("word", [*TERMS.split(), "hash rate", "sequence number"])
def test_the_tutorial_explains_a_word_where_it_first_uses_it(word: str) -> None:
    """The paragraph that explains a word has it in italics or bold."""
    text = "\n\n".join(chapters())
    not_prose = r"<!--.*?-->|\]\(.*?\)|```.*?```|`.*?`|^#.*?$"
    prose = re.sub(not_prose, "", text, flags=re.DOTALL | re.MULTILINE)
    uses = (each for each in prose.split("\n\n") if re.search(rf"(?i)\b{word}(e?s)?\b", each))
    assert re.search(rf"(?i)\*{word}(e?s)?\*", next(uses))
