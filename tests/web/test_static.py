"""The shared page knows no network, and the server adds the files of the one that it shows."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

import nonsuch.networks
from nonsuch.web.static import PAGE, Page

NETWORKS = [
    *sorted(path.parent.name for path in Path(*nonsuch.networks.__path__).glob("*/__init__.py")),
    "study",
]
OWN_PAGES = ("learn", "mine")
"""The lesson and the page that mines are no parts of the dashboard."""


def test_the_code_of_the_dashboard_names_no_network() -> None:
    names = re.compile(rf"\b({'|'.join(NETWORKS)}|keeper|agent)", re.IGNORECASE)
    paths = [
        path
        for path in PAGE.rglob("*.*")
        if not path.relative_to(PAGE).as_posix().startswith(OWN_PAGES)
    ]
    assert PAGE / "main.js" in paths
    for path in [*paths, PAGE / "mine" / "invite.js"]:
        assert not names.findall(path.read_text(encoding="utf-8")), path


@pytest.mark.parametrize("network", NETWORKS)
def test_each_network_has_a_view_that_only_its_dashboard_serves(network: str) -> None:
    name = f"networks/{network}/view.js"
    file = Page(network=network).find(name)
    assert file is not None
    assert b"headline" in file.body
    assert Page(network="other").find(name) is None


@pytest.mark.parametrize(
    "name", ["", "pool", "./view.js", "../../main.js", "../page/view.js", "../__init__.py"]
)
def test_a_view_is_served_by_exact_names(name: str) -> None:
    assert Page(network="pool").find(f"networks/pool/{name}") is None
