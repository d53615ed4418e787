"""A job as SVG, for `Simulation.picture`: nonces from left to right, in a lane for each miner."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from nonsuch.networks.pool.web.job_text import progress_of, state_of
from nonsuch.networks.pool.web.rows import Job, Shard
from nonsuch.support.text import svg
from nonsuch.support.text.formatting import plural
from nonsuch.web.rows import Node

WIDTH, LEFT, RIGHT, TOP = 896, 124, 880, 76
LANE, BAR = 26, 18

LANES_MAX = 24
"""Further miners share the last lane."""

MESSAGE_CHARACTERS = 40
KEY = (
    "Solid: searched. Pale: being searched. Dashed: taken back from this miner."
    " The triangle is at the lowest hash."
)


def job_svg(title: str, job: Job, shards: Sequence[Shard], miners: Sequence[Node]) -> str:
    """Draw the shards of a job."""
    lanes = {miner.name: min(number, LANES_MAX - 1) for number, miner in enumerate(miners)}
    names = [miner.name + ("" if miner.state == "up" else f" ({miner.state})") for miner in miners]
    if len(names) > LANES_MAX:
        names[LANES_MAX - 1 :] = [plural(len(names) - LANES_MAX + 1, "other")]
    bottom = TOP + len(names) * LANE
    summary, lowest = _caption_lines(job)
    body = [svg.label(8, 38, summary, "t"), svg.label(8, 55, lowest, "t")]
    for lane, name in enumerate(names):
        y = TOP + lane * LANE + BAR // 2
        body.append(svg.label(LEFT - 8, y + 4, name, "t", "end"))
        body.append(f'<path {svg.GRID} d="M{LEFT},{y}H{RIGHT}"/>')
    for shard in shards:
        body += _shard_rectangles(job, shard, lanes)
    last = int(job.first) + int(job.mapped) - 1
    if job.best_nonce is not None and int(job.best_nonce) <= last:
        x = _x_of_nonce(job, int(job.best_nonce) + 0.5)
        body.append(f'<path class="t" fill="{svg.FILLS["t"]}" d="M{x:.1f},{TOP - 3}l-5,-9h10z"/>')
    body.append(svg.label(LEFT, bottom + 10, f"nonce {int(job.first):,}", "q"))
    body.append(svg.label(RIGHT, bottom + 10, f"{last:,}", "q", "end"))
    body.append(svg.label(8, bottom + 32, KEY, "q"))
    return svg.page(WIDTH, bottom + 42, title, summary, body)


def _caption_lines(job: Job) -> tuple[str, str]:
    state = progress_of(job, "searched") if job.state == "running" else state_of(job)
    summary = f"Job {job.job}, {job.message[:MESSAGE_CHARACTERS]!r}: {state}"
    if job.state == "done" and job.wanted and job.nonce is None:
        summary += ", but no nonce meets its target"
    if job.doubtful:
        summary += " (doubtful)"
    if job.best_nonce is None:
        return summary, ""
    lowest = "Lowest hash" if job.state == "done" else "Lowest hash so far"
    return summary, f"{lowest}: nonce {int(job.best_nonce):,} gives {job.best_hash}"


def _x_of_nonce(job: Job, nonce: float) -> float:
    return LEFT + (nonce - int(job.first)) / max(1, int(job.mapped)) * (RIGHT - LEFT)


def _shard_rectangles(job: Job, shard: Shard, lanes: dict[str, int]) -> Iterator[str]:
    """The shard in the lane of its miner, and in that of the miner which has lost it."""
    left, right = _x_of_nonce(job, int(shard.start)), _x_of_nonce(job, int(shard.stop))
    width = max(0.5, right - left - min(1, (right - left) / 4))  # A gap shows where a shard ends.

    def bar(lane: int, paint: str) -> str:
        position = f'x="{left:.1f}" y="{TOP + lane * LANE}"'
        return f'<rect {paint} {position} width="{width:.1f}" height="{BAR}"/>'

    if (lane := lanes.get(shard.lost_by)) is not None:
        yield bar(lane, svg.dash_attributes(lane))
    if (lane := lanes.get(shard.node)) is not None and shard.state in ("done", "audited", "leased"):
        yield bar(lane, svg.fill_attributes(lane) + ' opacity="0.35"' * (shard.state == "leased"))
