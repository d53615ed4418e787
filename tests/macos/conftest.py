"""On Linux, the Pythons that these tests start have the model of macOS. A Mac needs no model."""

import os
from pathlib import Path

import pytest

MODEL = Path(__file__).parent / "model"
SOURCE = Path(__file__).parents[2] / "src"


@pytest.fixture(autouse=True)
def _mac(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYTHONPATH", f"{MODEL}{os.pathsep}{SOURCE}")
    for name in ("MACOS_MODEL_LIMITED", "NONSUCH_PROGRAM", "UV_RUN_RECURSION_DEPTH"):
        monkeypatch.delenv(name, raising=False)
