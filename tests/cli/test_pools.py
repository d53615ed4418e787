"""What the commands say of a pool and its jobs, and what they hand to programs."""

from __future__ import annotations

import pytest

from nonsuch.cli.serving import is_limit_notable
from nonsuch.networks.pool import facts
from nonsuch.networks.pool.cli import status

NONCE = 2**53 + 1
"""The first number that programs round that have floating-point numbers alone."""


def test_a_nonce_is_told_as_text_too() -> None:
    told = status._job_as_json(facts.Progressed("job", 10, 10, 1.0, 1, NONCE))
    assert (told["nonce"], told["nonce_text"]) == (NONCE, str(NONCE))


def test_a_job_without_an_answer_has_no_text_for_it() -> None:
    latest = facts.Progressed("job", 0, 10, 0.0, 0, None)
    assert status._job_as_json(latest)["nonce_text"] is None


@pytest.mark.parametrize(("characters", "shown"), [("a ", "'a '"), ("\x1b\xff", r"'\x1b\xff'")])
def test_characters_that_cannot_be_seen_are_in_quotes(characters, shown, capsys) -> None:
    status._print_job(facts.Progressed("job", 5, 10, 1.5, 3, 7, characters=characters))
    assert f"written  {shown}\n" in capsys.readouterr().out


def test_programs_get_the_progress_of_a_job_under_clear_names() -> None:
    latest = facts.Progressed("job", 5, 10, 1.5, 3, 7, silent=1, unable=2)
    assert list(status._job_as_json(latest).items()) == [
        ("job", "job"),
        ("finished", False),
        ("nonce", 7),
        ("nonce_text", "7"),
        ("done", 5),
        ("total", 10),
        ("hashes_per_second", 1.5),
        ("miners", 3),
        ("miners_silent", 1),
        ("miners_unable", 2),
        ("why", ""),
        ("paused", False),
        ("leases", 0),
        ("priority", 0),
        ("count", 1),
        ("found", 0),
        ("expected", 0.0),
        ("doubtful", False),
    ]


@pytest.mark.parametrize(
    ("connections", "wanted", "told"),
    [
        (19_936, 20_000, False),
        (10_176, 20_000, False),  # what macOS grants
        (4_032, 20_000, True),
        (64, 100, True),
        (19_936, 100_000, True),
    ],
)
def test_a_limit_is_news_if_it_is_low_or_far_below_what_was_wanted(
    connections: int, wanted: int, told: bool
) -> None:
    assert is_limit_notable(connections, wanted) == told
