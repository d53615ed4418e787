"""How servers know a person again: a text in the user's folder, and what follows from it."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from nonsuch.live.user_identity import own_user_secret


def test_a_person_has_one_text_that_others_cannot_read(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    texts = set[str]()
    for user in ("anna", "ben"):
        monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / user))
        first, second = own_user_secret(), own_user_secret()
        assert first == second
        texts.add(first)
    assert len(texts) == 2
    if os.name == "posix":
        (file,) = (tmp_path / "anna").rglob("person")
        assert file.stat().st_mode & 0o077 == 0


@pytest.mark.posix
def test_commands_that_start_together_for_the_first_time_are_one_person(monkeypatch, tmp_path):
    """The second command runs after the first has made a file, and before it has written it."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    real_open, second = os.open, []

    def open_and_pause(path, flags, *arguments):
        descriptor = real_open(path, flags, *arguments)
        if flags & os.O_CREAT:
            monkeypatch.setattr(os, "open", real_open)
            second.append(own_user_secret())
        return descriptor

    monkeypatch.setattr(os, "open", open_and_pause)
    assert [own_user_secret()] == second == [own_user_secret()]


@pytest.mark.parametrize("content", [b"", b"\0" * 32, b"\xff"])
def test_a_damaged_text_is_replaced(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, content: bytes
) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    first = own_user_secret()
    (file,) = tmp_path.rglob("person")
    file.write_bytes(content)
    second = own_user_secret()
    assert second == own_user_secret() == file.read_text()
    assert second not in (first, "")


def test_a_user_without_a_folder_can_take_part(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", __file__)
    assert own_user_secret() != own_user_secret()
