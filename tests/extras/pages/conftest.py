"""The browser of the centre's tests, started again for this folder."""

from tests.browser.conftest import (
    _only_stage,
    _tab,
    chromium,
    complaints,
    pytest_pycollect_makemodule,
    requests,
    stage,
    visit,
)

__all__ = [
    "_only_stage",
    "_tab",
    "chromium",
    "complaints",
    "pytest_pycollect_makemodule",
    "requests",
    "stage",
    "visit",
]
