"""A run that needs the lab does not pass on a machine without namespaces."""

import pytest

from tests.lab import conftest


@pytest.mark.parametrize(("need", "end"), [("browser", pytest.skip), ("namespaces", pytest.fail)])
def test_without_namespaces_the_need_of_the_run_decides(request, monkeypatch, need, end):
    monkeypatch.setattr(conftest, "why_unavailable", lambda: "cannot make a network here")
    monkeypatch.setenv("NONSUCH_TESTS_NEED", need)
    with pytest.raises((pytest.skip.Exception, pytest.fail.Exception)) as caught:
        request.getfixturevalue("lab")
    assert caught.type is end.Exception
