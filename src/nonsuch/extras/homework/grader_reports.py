"""A report for the programs that collect marks: Gradescope's `results.json`, and JUnit XML."""

from __future__ import annotations

from xml.etree import ElementTree

import msgspec

from nonsuch.checking.results import CheckReport, Result, Verdict, details, summary
from nonsuch.support.text.encodings import escape_controls

_UNDECIDED = "Steps that cannot tell have no points yet. Submit again, or ask your lecturer."


def gradescope_of(report: CheckReport) -> str:
    """The file that an autograder leaves in `/autograder/results/`. Gradescope adds the scores."""
    results = {
        "execution_time": round(report.seconds),
        "output": summary(report) + f"\n{_UNDECIDED}" * report.is_open,
        "output_format": "text",
        "test_output_format": "text",
        "test_name_format": "text",
        "tests": [_gradescope_test(result) for result in report.steps],
    }
    return msgspec.json.format(msgspec.json.encode(results).decode()) + "\n"


def _gradescope_test(result: Result) -> dict[str, object]:
    name = f"{result.step}: {result.claim}"
    test: dict[str, object] = {"name": name, "output": _result_text(result)}
    if result.points_max:
        test |= {"score": result.points, "max_score": result.points_max}
    if result.points_max or result.verdict in (Verdict.RIGHT, Verdict.WRONG):
        is_passed = result.verdict in (Verdict.RIGHT, Verdict.ADVICE)
        test["status"] = "passed" if is_passed else "failed"
    return test


def _result_text(result: Result) -> str:
    lines = [f"{result.verdict}: {result.text or result.claim}", *details(result)]
    return escape_controls("\n".join(lines))  # XML forbids these characters.


def junit_of(report: CheckReport) -> str:
    """One test case for each step. A required step that cannot tell is an error; advice passes."""
    suite = ElementTree.Element("testsuite", name=report.role, time=f"{report.seconds}")
    for result in report.steps:
        attributes = {"classname": report.role, "name": result.step, "time": f"{result.seconds}"}
        case = ElementTree.SubElement(suite, "testcase", attributes)
        undecided = "error" if result.is_required else "skipped"
        tags = {
            Verdict.WRONG: "failure",
            Verdict.CANNOT_TELL: undecided,
            Verdict.SKIPPED: "skipped",
        }
        if tag := tags.get(result.verdict):
            child = ElementTree.SubElement(case, tag, message=escape_controls(result.text))
        else:
            child = ElementTree.SubElement(case, "system-out")
        child.text = _result_text(result)
    counted = {"tests": "testcase", "failures": "failure", "errors": "error", "skipped": "skipped"}
    for name, tag in counted.items():
        suite.set(name, f"{len(list(suite.iter(tag)))}")
    (root := ElementTree.Element("testsuites")).append(suite)
    ElementTree.indent(root)
    return f'<?xml version="1.0" encoding="utf-8"?>\n{ElementTree.tostring(root, "unicode")}\n'
