"""`nonsuch simulate`: what it says of seeds that fail. `tests/scenarios` plays the networks."""

from __future__ import annotations

import json
from types import SimpleNamespace
from typing import TYPE_CHECKING

import pytest

from nonsuch.cli.commands import simulate

if TYPE_CHECKING:
    from tests.cli.conftest import Run


class Play:
    """A network that fails with two seeds."""

    def __init__(self, seed: int) -> None:
        self.seed = seed

    def run(self) -> SimpleNamespace:
        if self.seed in (4, 6):
            error = AssertionError("two winners")
            error.add_note("repeat it")
            raise error
        return SimpleNamespace(events=1000, seconds=1800.0)


def test_failing_seeds_are_named(run: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(simulate, "scenario", {"race": Play}.get)
    words = ("simulate", "--network", "race", "--first", "3")
    answer = run(*words, "--seeds", "4")
    assert answer.code == 1
    assert answer.facts == {
        "seeds": "4 played, 2 broken",
        "events": "2,000 in 1.0 virtual hours",
        "broken": "4, 6",
    }
    assert answer.errors.startswith("nonsuch: seed 4: AssertionError: two winners\nrepeat it\n")
    report = json.loads(run(*words, "--seeds", "4", "--json").output)
    assert report == {"seeds": 4, "broken": [4, 6], "events": 2000, "seconds": 3600.0}
    assert run(*words, "--seeds", "1").code == 0
