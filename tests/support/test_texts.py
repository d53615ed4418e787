"""One text, saved in the ways that editors, shells and Windows save it."""

import codecs
from pathlib import Path

import pytest

from nonsuch import LocalError
from nonsuch.support.text.encodings import ansi_guess, declared_encoding, decode_text, read_text

TEXT = "Grüße\nzweite Zeile\n"


@pytest.mark.parametrize(
    "content",
    [
        TEXT.encode(),
        TEXT.encode("utf-8-sig"),
        TEXT.encode("utf-16"),
        codecs.BOM_UTF16_BE + TEXT.encode("utf-16-be"),
        TEXT.replace("\n", "\r\n").encode(),
        TEXT.replace("\n", "\r\n").encode("utf-16"),
    ],
)
def test_one_text_is_the_same_however_it_was_saved(content):
    assert decode_text(content, "note.txt") == TEXT


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        (TEXT.encode("latin-1"), r"note.txt is not UTF-8 text: byte 2 is 0xfc.*save it as UTF-8"),
        ("hello".encode("utf-16-le"), "UTF-16 without a byte-order mark"),
        (TEXT.encode("utf-32"), "UTF-32.*save it as UTF-8"),
        (codecs.BOM_UTF16_LE + b"a", "not UTF-16 text"),
    ],
)
def test_an_encoding_that_is_not_declared_is_named_and_not_guessed(content, cause):
    with pytest.raises(LocalError, match=cause):
        decode_text(content, "note.txt")


def test_on_windows_settings_may_have_the_systems_code_page(monkeypatch, caplog):
    monkeypatch.setattr("locale.getencoding", lambda: "cp1252")
    assert decode_text(TEXT.encode("cp1252"), "a.toml", ansi_guess("a.toml")) == TEXT
    assert caplog.messages == ["a.toml is read as cp1252; if that is wrong, save it as UTF-8"]


def test_a_file_read_in_pieces_is_decoded_by_the_mark_at_its_beginning():
    content = TEXT.encode("utf-16")
    decoder = codecs.getincrementaldecoder(declared_encoding(content[:4]))()
    pieces = [decoder.decode(content[at : at + 3]) for at in range(0, len(content), 3)]
    assert "".join(pieces) == TEXT


def test_a_file_that_cannot_be_read_is_named_with_the_cause(tmp_path: Path) -> None:
    note = tmp_path / "note.txt"
    with pytest.raises(LocalError, match=r"cannot read .*note\.txt: No such file or directory"):
        read_text(note, 5)
    note.write_bytes(b"123456")
    with pytest.raises(LocalError, match=r"note\.txt has more than 5 bytes"):
        read_text(note, 5)
