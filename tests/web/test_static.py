"""The shared page knows no network, and the server adds the files of the one that it shows."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from nonsuch import registry
from nonsuch.web.static import PAGE, Page

NETWORKS = (*registry.built_in(), "study")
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


def _page(network: str) -> Page:
    return Page(network=network, view=registry.find(network).page)


@pytest.mark.parametrize("network", NETWORKS)
def test_each_network_has_a_view_that_only_its_dashboard_serves(network: str) -> None:
    name = f"networks/{network}/view.js"
    file = _page(network).find(name)
    assert file is not None
    assert b"headline" in file.body
    assert Page(network="other").find(name) is None


def test_a_view_is_read_when_it_is_first_needed(tmp_path: Path) -> None:
    page = Page(network="toy", view=tmp_path)
    (tmp_path / "view.js").write_bytes(b"// late")
    file = page.find("networks/toy/view.js")
    assert file is not None
    assert file.body == b"// late"


def test_a_declared_view_that_is_missing_is_not_replaced_by_the_chain(tmp_path: Path) -> None:
    assert Page(network="toy", view=tmp_path / "typo").find("networks/toy/view.js") is None


@pytest.mark.parametrize(
    "name", ["", "pool", "./view.js", "../../main.js", "../page/view.js", "../__init__.py"]
)
def test_a_view_is_served_by_exact_names(name: str) -> None:
    assert _page("pool").find(f"networks/pool/{name}") is None
