"""A report as one HTML file: the steps, each with a diagram of its messages over time.

The page needs no other file and has no script. All that a program has sent or written stays text.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from nonsuch.checking import results
from nonsuch.checking.results import PROGRAM, CheckReport, LoggedMessage, Result, summary
from nonsuch.support.text.rows import escape_markup

_BEGINNING = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<style>
:root { color-scheme: light dark; --ink: #1c2126; --faint: #5b6570; --line: #d0d7de; --back: #fff;
  --right: #136b2f; --wrong: #b3201a; --other: #7a5200; --sent: #0b57b8 }
@media (prefers-color-scheme: dark) { :root { --ink: #e4e8ec; --faint: #a2acb8; --line: #3a424b;
  --back: #14181c; --right: #63d082; --wrong: #ff9189; --other: #e8bd55; --sent: #7fb4ff } }
body { margin: 0 auto; padding: 1rem; max-width: 72rem; font: 15px/1.45 system-ui, sans-serif;
  color: var(--ink); background: var(--back); overflow-wrap: anywhere }
code, pre, svg { font: 12px/1.5 ui-monospace, monospace }
pre { margin: 0; white-space: pre-wrap }
details { border-top: 1px solid var(--line); padding: .45rem 0 }
summary { cursor: pointer }
summary b { display: inline-block; min-width: 6.5rem }
summary small { float: right; color: var(--faint) }
summary .verdict { color: var(--other) }
.right .verdict { color: var(--right) }
.wrong .verdict { color: var(--wrong) }
.skipped .verdict, dt { color: var(--faint) }
dl { display: grid; grid-template-columns: 4rem 1fr; gap: .2rem; align-items: baseline }
dd { margin: 0 }
figure { margin: .6rem 0; overflow-x: auto }
svg { fill: currentColor }
path { stroke: currentColor; stroke-width: 1.3 }
.lane { color: var(--line) }
.sent { color: var(--sent) }
.note, .time { color: var(--faint) }
</style>
"""

_TIME_WIDTH, _LANE_WIDTH, _ROW_HEIGHT, _CHARACTER_WIDTH = 70, 96, 20, 7.3
_LABEL_CHARACTERS_MAX = 96

PAUSE_SECONDS = 0.5
"""A longer time between two messages gets a row of its own."""


def page_of(report: CheckReport) -> str:
    """The page of a report."""
    title = escape_markup(f"Check of a program in the role {report.role}")
    whose = escape_markup(f"{report.student}: ") if report.student else ""
    return (
        f"{_BEGINNING}<title>{whose}{title}</title>\n<main>\n<h1>{title}</h1>\n"
        f"<p>{'<br>'.join(map(escape_markup, results.heading(report)))}\n"
        f"<p><code>{escape_markup(report.command)}</code>\n<p><b>{escape_markup(summary(report))}</b>\n"
        "<p>Open a step to see its messages. Time runs down, and blue arrows are the checker's.\n"
        f"{''.join(map(_step_html, report.steps))}</main>\n</html>\n"
    )


def _step_html(result: Result) -> str:
    texts = results.evidence(result).items()
    rows = (f"<dt>{name}<dd><pre>{escape_markup(text)}</pre>" for name, text in texts)
    finding = f"<p>{escape_markup(result.text)}" if result.text else ""
    finding += f"<dl>{''.join(rows)}</dl>" if result.is_finding else ""
    return (
        f'<details class="{result.verdict}"{" open" * result.is_finding}><summary>'
        f'<small>{results.points(result)}</small><b class="verdict">{result.verdict}</b>'
        f" <b>{escape_markup(result.step)}</b> {escape_markup(result.claim)}</summary>\n"
        f"{finding}{_sequence_diagram(result) if result.messages else ''}</details>\n"
    )


def _sequence_diagram(result: Result) -> str:
    """A lane for each node, and a row for each message."""
    names = (name for row in result.messages for name in (row.sender, row.receiver) if name)
    lanes = {
        name: _TIME_WIDTH + _LANE_WIDTH * number + _LANE_WIDTH // 2
        for number, name in enumerate(dict.fromkeys([PROGRAM, *names]))
    }
    left = max(lanes.values()) + _LANE_WIDTH // 2
    rows = list(_diagram_rows(result.messages, result.messages_left_out))
    width, height = left + _LABEL_CHARACTERS_MAX * _CHARACTER_WIDTH, _ROW_HEIGHT * (len(rows) + 1.5)
    parts = [
        f'<text x="{x}" y="12" text-anchor="middle">{escape_markup(name)}</text>'
        f'<path class="lane" d="M{x} 18V{height}"/>'
        for name, x in lanes.items()
    ]
    for number, row in enumerate(rows, 2):
        drawn = _diagram_row_svg(row, lanes, left)
        parts.append(f'<g transform="translate(0 {number * _ROW_HEIGHT - 6})">{drawn}</g>\n')
    return (
        f'<figure tabindex="0" aria-label="Messages of the step {escape_markup(result.step)}">'
        f'<svg width="{width:.0f}" height="{height:.0f}">\n{"".join(parts)}</svg></figure>'
    )


def _diagram_rows(log: Sequence[LoggedMessage], left_out: int) -> Iterator[LoggedMessage | str]:
    for number, message in enumerate(log):
        pause = message.seconds - log[max(number - 1, 0)].seconds
        if left_out and number == len(log) // 2:
            yield f"… {left_out:,} messages are left out"
        elif pause > PAUSE_SECONDS:
            yield f"… {pause:.1f} s later"
        yield message


def _diagram_row_svg(row: LoggedMessage | str, lanes: dict[str, int], left: int) -> str:
    if isinstance(row, str):
        return f'<text class="note" x="{left}" y="4">{row}</text>'
    start = lanes[row.sender]
    kind, drawn = "note", f'<circle cx="{start}" r="3"/>'
    if row.receiver:
        end = lanes[row.receiver]
        back = 7 if start > end else -7
        kind = "came" if row.sender == PROGRAM else "sent"
        drawn = f'<path d="M{start} 0H{end}"/><path d="M{end} 0l{back} -3v6z"/>'
    cut = len(row.text) > _LABEL_CHARACTERS_MAX
    label = f"{row.text[: _LABEL_CHARACTERS_MAX - 1]}…" if cut else row.text
    whole = f"<title>{escape_markup(row.text)}</title>" if cut else ""
    return (
        f'<text class="time" x="{_TIME_WIDTH}" y="4" text-anchor="end">{row.seconds:.3f} s</text>'
        f'<g class="{kind}">{drawn}<text x="{left}" y="4">{whole}{escape_markup(label)}</text></g>'
    )
