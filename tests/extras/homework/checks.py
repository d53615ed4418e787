"""Runs checks for tests: many at once, since they mostly wait."""

import asyncio
import os
import re
import sys
from pathlib import Path

import pytest

from nonsuch.checking.results import PROGRAM, CheckReport, LoggedMessage, Result, Verdict, details
from nonsuch.extras.homework.cli.check import role_named
from nonsuch.extras.homework.runner import CheckOrder, check
from tests.manual.test_readme import ROOT

PROGRAMS = Path(__file__).parent / "programs"
"""A correct program for each role, written from its task, with a switch for each usual mistake."""

CROWD = pytest.mark.skipif(
    sys.platform == "win32" and "WINEPREFIX" in os.environ,
    reason="under Wine, each look at a program takes too long for many at once",
)

NONSUCH = (sys.executable, "-m", "nonsuch")


def python(name, *arguments):
    """The command of a program. Without `site`, Python starts in half the time.

    It then needs no virtual environment, whose launcher on Windows is a second process.
    """
    return (sys._base_executable, "-S", str(PROGRAMS / name), *arguments)


async def checked(role, command, **options):
    return await check(CheckOrder(role, role_named(role), tuple(command), **options))


async def all_checked(role, commands, at_once=None, **options):
    """The report of each command, by its key. Programs that compute need a limit, `at_once`."""
    turns = asyncio.Semaphore(at_once or len(commands))

    async def in_turn(command):
        async with turns:
            return await checked(role, command, **options)

    reports = await asyncio.gather(*map(in_turn, commands.values()))
    return dict(zip(commands, reports, strict=True))


def told(report):
    """All findings with their evidence, for the message of an assertion."""
    return "\n".join(
        line
        for each in report.steps
        if each.is_finding
        for line in (f"{each.verdict} {each.step}: {each.text}", *details(each))
    )


def assert_named(reports, expected):
    """Each report has one finding, `(verdict, step, part of its text)`; or a list; or None."""
    assert reports.keys() == expected.keys()
    missed = []
    for key, report in reports.items():
        found = [each for each in report.steps if each.is_finding]
        wanted = [expected[key]] if isinstance(expected[key], tuple) else expected[key] or []
        if len(found) != len(wanted) or not all(
            (each.verdict, each.step) == (verdict, step) and words in each.text
            for each, (verdict, step, words) in zip(found, wanted, strict=True)
        ):
            missed.append(f"{key}: expected {expected[key]}, found:\n{told(report) or 'nothing'}")
    assert not missed, "\n\n".join(missed)


def homework(name, role):
    """The text of a page, whose table must have the steps and points of the role."""
    page = (ROOT / "docs/howto" / name).read_text(encoding="utf-8")
    rows = re.findall(r"^\| `([a-z-]+)` \| (\d+|advice) \| ([^|`]+) \|", page, re.MULTILINE)
    steps = role_named(role).steps()
    assert rows == [
        (s.name, f"{s.weight:g}" if s.is_required else "advice", s.claim) for s in steps
    ]
    assert f"{sum(each.weight for each in steps):g} points" in page
    return page


NASTY = "<script>alert(1)</script> & \x1b[2J\x00\uffff"


def every_verdict(text=NASTY):
    """A report with one step of each verdict, of a program that sends and prints this text."""
    messages = (
        LoggedMessage(0.0, PROGRAM, "", "starts"),
        LoggedMessage(0.1, "client", PROGRAM, "hello"),
        LoggedMessage(2.0, PROGRAM, "client", text),
        LoggedMessage(2.1, PROGRAM, "client", "long " * 50),
    )
    found = {"text": text, "sent": "hello", "came": text, "output": f"{text}\nlast", "again": text}
    steps = tuple(
        Result(
            step=verdict.replace(" ", "-"),
            verdict=verdict,
            claim="A claim",
            is_required=verdict != "advice",
            points=2 * (verdict == "right"),
            points_max=2 * (verdict != "advice"),
            messages=messages * (verdict != "skipped"),
            **({} if verdict in ("right", "skipped") else found),
        )
        for verdict in Verdict
    )
    return CheckReport("echo", text, Verdict.WRONG, 2, 8, 2.1, steps)
