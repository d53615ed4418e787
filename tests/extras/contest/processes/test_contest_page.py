"""The page of a contest, as a class and its lecturer use it."""

from __future__ import annotations

import contextlib
import re
import signal
import urllib.error
import urllib.request
from pathlib import Path

import pytest

from tests.extras.contest.processes.test_contest import BITS, Student
from tests.helpers.ports import free_port
from tests.processes.conftest import EVENT_SECONDS, Network, Process
from tests.processes.test_dashboards import Browse, browse

__all__ = ["browse"]


def started(network: Network, folder: Path, port: int, *options: str) -> Process:
    """A contest for two students, whose page all machines can open."""
    names = folder / "names.csv"
    names.write_text("Name;Code\nAnna Berg;4711\nBob Stone;4712\n", encoding="utf-8")
    process = network.start(
        *("contest", "--host", "0.0.0.0", "--port", str(port), "--students", str(names)),
        *("--task", "2", "--zero-bits", str(BITS), "--dashboard", "0", "--json", *options),
        NONSUCH_TOKEN="sesame",
    )
    process.wait_for("dashboard served")
    return process


def test_a_class_reads_the_page_and_the_lecturer_directs_the_contest(
    network: Network, browse: Browse, tmp_path: Path
) -> None:
    port = free_port()
    process = started(network, tmp_path, port)
    page, lecturer = browse(process), browse(process, "sesame")
    rows = lecturer.until(lambda tables: len(tables["people"]) == 2)["people"]
    assert [row["presence"] for row in rows.values()] == ["absent", "absent"]
    with contextlib.closing(Student(port, "4711")) as anna:
        text = anna.mines()
        anna.reads("OK")
        lecturer.until(lambda tables: tables["blocks"])
        assert [each["miner"] for each in lecturer.tables["blocks"].values()] == ["anna"]
        with pytest.raises(urllib.error.HTTPError, match="401") as refused:
            page.post("contest", {"to": "pause"})
        refused.value.close()
        lecturer.post("contest", {"to": "pause"})
        page.until(lambda tables: tables["contest_totals"]["totals"]["paused"])
        anna.says(f"BLOCK {text}")
        assert anna.reads("NO").startswith("NO pause")
        lecturer.until(lambda tables: str(tables["people"]["anna"]["refusal"]).startswith("pause"))
        page.until(lambda tables: tables["refusal_totals"]["totals"]["reasons"])
    with pytest.raises(urllib.error.HTTPError, match="400") as refused:
        lecturer.post("contest", {"to": "task", "task": 5})
    refused.value.close()
    assert lecturer.post("contest", {"to": "task", "task": 4}) == "Task 4 begins: attack."
    lecturer.post("contest", {"to": "finish"})
    page.until(lambda tables: tables["contest_totals"]["totals"]["finished"])
    (row,) = page.tables["people"].values()
    assert (row["name"], row["blocks"], row["refusal"]) == ("Anna B.", 1, "")

    def read(opener: urllib.request.OpenerDirector, path: str) -> tuple[str, str]:
        with opener.open(f"{page.url}{path}", timeout=EVENT_SECONDS) as answer:
            return answer.url, answer.read().decode()

    browser = urllib.request.build_opener(urllib.request.HTTPCookieProcessor())
    assert "Berg" not in read(browser, "api/picture?control")[1]
    assert 'nonsuch_rows{table="people"} 1.0' in read(browser, "metrics")[1]
    assert read(browser, "?token=sesame")[0] == f"{page.url}?control="
    assert "Anna Berg" in read(browser, "api/picture")[1]
    assert "Berg" not in read(browser, "api/picture?public")[1]


def test_without_a_token_the_lecturer_gets_a_second_link_too(network: Network) -> None:
    process = network.start("contest", "--port", str(free_port()), "--dashboard", "0")
    process.wait_for_complaint("keep the link for yourself")
    assert re.search(r"^dashboard +http://127.0.0.1:\d+/$", process.errors, re.MULTILINE)
    assert re.search(r"^control +http://127.0.0.1:\d+/\?token=\w+$", process.errors, re.MULTILINE)


@pytest.mark.parametrize(
    ("host", "given", "is_logged"),
    [("127.0.0.1", "", True), ("127.0.0.1", "sesame", False), ("0.0.0.0", "", False)],
)
def test_a_json_log_has_only_a_token_that_was_made_for_this_machine(
    network, host, given, is_logged
):
    options = "--host", host, "--port", str(free_port()), "--dashboard", "0", "--json"
    process = network.start("contest", *options, NONSUCH_TOKEN=given)
    assert "token" not in process.first("dashboard served")["url"]
    process.signal(signal.SIGINT)
    assert process.wait() == 0, process.errors
    assert bool(process.has_seen("control served")) == is_logged


def test_an_option_shows_everything_to_all_readers(
    network: Network, browse: Browse, tmp_path: Path
) -> None:
    page = browse(started(network, tmp_path, free_port(), "--full-names"))
    rows = page.until(lambda tables: tables["people"])["people"]
    assert (rows["bob"]["name"], rows["bob"]["presence"]) == ("Bob Stone", "absent")


def test_the_start_prints_the_page_for_students_which_needs_no_token(network: Network) -> None:
    options = "--port", str(free_port()), "--dashboard", "0"
    process = network.start("contest", *options, NONSUCH_TOKEN="open sesame")
    process.wait_for_complaint("starter programs")
    (url,) = re.findall(r"^students +(\S+)/students$", process.errors, re.MULTILINE)
    for name, text in (("students", b"Starter programs"), ("miner.c", b"int main")):
        with urllib.request.urlopen(f"{url}/{name}", timeout=EVENT_SECONDS) as answer:
            assert text in answer.read()
