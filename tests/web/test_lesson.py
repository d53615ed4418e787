"""The lesson's texts come in the language of the browser, and a new language is a new file."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest

from nonsuch.support.text.program_name import PROGRAM_VARIABLE
from nonsuch.web.access_settings import Access
from nonsuch.web.static import PAGE
from tests.web.served import served

TEXTS = sorted((PAGE / "learn" / "texts").iterdir())


async def test_the_texts_are_in_the_first_language_that_there_is(tmp_path: Path) -> None:
    folder = tmp_path / "learn" / "texts"
    folder.mkdir(parents=True)
    for language in ("en", "de"):
        (folder / f"{language}.json").write_text(json.dumps(language))
    async with served(tmp_path) as stage:
        for accepted, language in {
            "de-CH,en;q=0.9": "de",
            "xx, DE;q=0.8, en;q=0.5": "de",
            "en-GB,de": "en",
            "../../notes.secret": "en",
            None: "en",
        }.items():
            answer = await stage.ask("GET", "/learn/texts", accept_language=accepted)
            assert json.loads(answer.body) == language
            assert answer.headers["vary"] == "accept-language"


def places(texts: object) -> object:
    """The same names, with the {places} of each text instead of its words."""
    if isinstance(texts, dict):
        return {name: places(text) for name, text in texts.items()}
    if isinstance(texts, list):
        return [places(text) for text in texts]
    return sorted(re.findall(r"{\w+}", str(texts)))


@pytest.mark.parametrize("path", TEXTS, ids=lambda path: path.stem)
def test_each_language_has_every_text(path: Path) -> None:
    texts = json.loads(path.read_text(encoding="utf-8"))
    english = json.loads((PAGE / "learn" / "texts" / "en.json").read_text(encoding="utf-8"))
    assert texts["language"].lower() == path.stem
    assert places(texts) == places(english)


@pytest.mark.parametrize(
    ("access", "program"),
    [(Access(), "/home/anna/bin/nonsuch"), (Access("0.0.0.0", token="open sesame"), "nonsuch")],
)
async def test_commands_fit_the_machines_that_can_open_the_page(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, access: Access, program: str
) -> None:
    monkeypatch.setenv(PROGRAM_VARIABLE, "/home/anna/bin/nonsuch")
    (tmp_path / "learn.html").write_text('<!doctype html>\n<html lang="en">')
    async with served(tmp_path, access) as stage:
        answer = await stage.ask("GET", "/learn", authorization="Bearer open sesame")
        assert f' data-program="{program}" lang="en">' in answer.body.decode()
