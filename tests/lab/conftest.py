"""A lab for one test: machines with names and addresses, on a switch of their own."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.helpers.needs import lacks
from tests.lab.machines import Lab, why_unavailable
from tests.processes.conftest import hash_count

__all__ = ["hash_count"]


@pytest.fixture
def lab(tmp_path: Path) -> Iterator[Lab]:
    """A lab without machines. Nothing of it is left after the test."""
    if why := why_unavailable():
        lacks("namespaces", why)
    made = Lab(tmp_path)
    yield made
    made.close()
