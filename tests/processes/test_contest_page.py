"""The page of a contest, as a class and its lecturer use it."""

from __future__ import annotations

import contextlib
import re
import urllib.error
import urllib.request
from pathlib import Path

import pytest

from tests.ports import free_port
from tests.processes.conftest import EVENT_SECONDS, Network
from tests.processes.test_contest import BITS, Student
from tests.processes.test_dashboards import Browse, browse

__all__ = ["browse"]


def test_a_class_reads_the_page_and_the_lecturer_directs_the_contest(
    network: Network, browse: Browse, tmp_path: Path
) -> None:
    names = tmp_path / "names.csv"
    names.write_text("Name;Code\nAnna Müller;4711\nBob;4712\n", encoding="utf-8")
    port = str(free_port())
    process = network.start(
        *("contest", "--host", "0.0.0.0", "--port", port, "--students", str(names)),
        *("--task", "2", "--zero-bits", str(BITS), "--dashboard", "0", "--json"),
        NONSUCH_TOKEN="open sesame",
    )
    process.wait_for("dashboard served")
    page, lecturer = browse(process), browse(process, "open sesame")
    rows = page.until(lambda tables: len(tables["people"]) == 2)["people"]
    assert [row["presence"] for row in rows.values()] == ["absent", "absent"]
    with contextlib.closing(Student(int(port), "4711")) as anna:
        text = anna.mines()
        anna.reads("OK")
        page.until(lambda tables: tables["people"]["anna"]["blocks"] == 1)
        assert [each["miner"] for each in page.tables["blocks"].values()] == ["anna"]
        with pytest.raises(urllib.error.HTTPError, match="401"):
            page.post("contest", {"to": "pause"})
        lecturer.post("contest", {"to": "pause"})
        page.until(lambda tables: tables["contest_totals"]["totals"]["paused"])
        anna.says(f"BLOCK {text}")
        assert anna.reads("NO").startswith("NO pause")
        page.until(lambda tables: str(tables["people"]["anna"]["refusal"]).startswith("pause"))


def test_the_start_prints_the_page_for_students_which_needs_no_token(network: Network) -> None:
    options = "--port", str(free_port()), "--dashboard", "0"
    process = network.start("contest", *options, NONSUCH_TOKEN="open sesame")
    process.wait_for_complaint("starter programs")
    (url,) = re.findall(r"^students +(\S+)/students$", process.errors, re.MULTILINE)
    for name, text in (("students", b"Starter programs"), ("miner.c", b"int main")):
        with urllib.request.urlopen(f"{url}/{name}", timeout=EVENT_SECONDS) as answer:
            assert text in answer.read()
