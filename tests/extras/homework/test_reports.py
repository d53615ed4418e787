"""The files of a check, as their readers see them."""

import json

import junitparser
import pytest

from nonsuch.extras.homework.grader_reports import gradescope_of, junit_of
from tests.extras.homework.checks import NASTY, every_verdict


def test_gradescope_gets_the_points_of_each_step():
    # The fields are those of "Autograder Specifications" in Gradescope's documentation.
    results = json.loads(gradescope_of(every_verdict()))
    assert results["test_output_format"] == "text"
    assert "Submit again" in results["output"]
    seen = [
        [each.get(key) for key in ("score", "max_score", "status")] for each in results["tests"]
    ]
    assert seen == [
        [2, 2, "passed"],
        [0, 2, "failed"],
        [None, None, None],
        [0, 2, "failed"],
        [0, 2, "failed"],
    ]
    assert results["tests"][1]["output"].splitlines()[:2] == [
        r"wrong: <script>alert(1)</script> & \u001b[2J\u0000\uffff",
        "sent    hello",
    ]


@pytest.mark.parametrize("text", [NASTY, "]]>", "\ud800", "\x0c\x85\r"])
def test_a_reader_of_junit_finds_each_verdict(text):
    (suite,) = junitparser.JUnitXml.fromstring(junit_of(every_verdict(text)).encode())
    assert (suite.tests, suite.failures, suite.errors, suite.skipped) == (5, 1, 1, 1)
    assert {case.name: [type(each).__name__ for each in case.result] for case in suite} == {
        "right": [],
        "wrong": ["Failure"],
        "advice": [],
        "cannot-tell": ["Error"],
        "skipped": ["Skipped"],
    }
