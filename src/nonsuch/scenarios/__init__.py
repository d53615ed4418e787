"""Randomised tests of whole networks in virtual time. Each run is drawn from a seed."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from nonsuch.scenarios.base import BaseStory, Scenario


def play_seed(kind: type[Scenario[BaseStory]], seed: int) -> BaseStory | str:
    """Run a seed. Returns the story, or the text of the error: any exception is a finding.

    The workers of `simulate` call this. They start sooner without the modules of the command line.
    """
    try:
        return kind(seed).run()
    except Exception as error:  # noqa: BLE001
        notes = "\n".join(getattr(error, "__notes__", ()))
        return f"{type(error).__name__}: {error}\n{notes}"
