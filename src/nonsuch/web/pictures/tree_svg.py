"""The block tree as SVG, for `Simulation.picture`.

Heights go from left to right, and continue in a new line as a text does. The best chain is the top
lane of each line, and branches take the first free lane below their parent.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import count

from nonsuch.errors import LocalError
from nonsuch.support.text import svg
from nonsuch.support.text.formatting import plural
from nonsuch.web.rows import GONE, Block, Node

LINE_HEIGHTS = 12
USUAL_HEIGHTS = 3 * LINE_HEIGHTS

BOX_WIDTH, BOX_HEIGHT = 60, 36
COLUMN, LANE = 72, 56
LEFT, TOP = 16, 48
PIN = 12
"""A node's mark above its tip. If more marks are wider than the block, a number replaces them."""

KEY = (
    "Each block has its height and its miner. Dashed blocks are not on the best chain."
    " Circles are nodes on their tips."
)

OWN = "★"
OWN_KEY = f"A block with {OWN} has a transaction of yours."
UNDECIDED_KEY = "Pale blocks are undecided: no branch has more work than theirs."


def tree_svg(
    title: str, summary: str, blocks: Mapping[str, Block], nodes: Sequence[Node], heights: object
) -> str:
    """Draw the blocks at a range of `heights`; for None, the newest."""
    blocks = _with_genesis(blocks)
    if heights is None:
        top = max((block.height for block in blocks.values()), default=0)
        heights = range(top + 1)[-USUAL_HEIGHTS:]
    elif not isinstance(heights, range) or heights.step != 1:
        raise LocalError(f"a block tree needs heights such as range(10, 30), not {quoted(heights)}")
    shown = [block for block in blocks.values() if block.height in heights]
    if blocks and not shown:
        present = sorted(block.height for block in blocks.values())
        raise LocalError(
            f"no block is in {quoted(heights)}: the heights are {present[0]} to {present[-1]}"
        )
    tree = _Tree(blocks, shown, nodes)
    body = [svg.label(8, 38, summary, "t"), *tree.elements()]
    body.append(svg.label(8, tree.bottom + 20, KEY if shown else "", "q"))
    height = tree.bottom + 30
    notes = (
        OWN_KEY * any(block.own for block in shown),
        UNDECIDED_KEY * any(block.undecided for block in shown),
        _name_nodes_behind(nodes, min((block.height for block in shown), default=0)),
    )
    for note in filter(None, notes):
        body.append(svg.label(8, height + 8, note, "q"))
        height += 18
    return svg.page(2 * LEFT + LINE_HEIGHTS * COLUMN, height, title, summary, body)


def _name_nodes_behind(nodes: Sequence[Node], first: int) -> str:
    """A sentence about the running nodes whose tips are below the `first` height that is drawn."""
    tips = ((node.height or 0, node.name) for node in nodes if node.tip and node.state not in GONE)
    behind = [tip for tip in tips if tip[0] < first]
    if not behind:
        return ""
    (height, name), others = min(behind), len(behind) - 1
    more = f", and {plural(others, 'other node')}" if others else ""
    return f"Before the first of these blocks: {name} at height {height:,}{more}."


def _with_genesis(blocks: Mapping[str, Block]) -> Mapping[str, Block]:
    """A genesis that no node has mined has no row. It is drawn, since branches meet there."""
    match list({(block.height, block.parent) for block in blocks.values() if block.height <= 1}):
        case [(1, parent)] if parent:
            return {parent: Block(parent, "", 0, "genesis", 0.0, best=True), **blocks}
    return blocks


def quoted(which: object) -> str:
    """The argument of `Simulation.picture`, for a message. `repr` fails for a huge number."""
    try:
        return f"{which!r:.60}"
    except ValueError:
        return f"<huge {type(which).__name__}>"


def lanes_of(blocks: Iterable[Block]) -> dict[str, int]:
    """The lane of each block. No two blocks of one height have the same."""
    by_id = {block.id: block for block in blocks}
    lanes: dict[str, int] = {}
    taken: set[tuple[int, int]] = set()
    for last in sorted(by_id.values(), key=lambda block: (not block.best, -block.height)):
        branch: list[Block] = []
        below = last.id
        while below in by_id and below not in lanes:
            branch.append(by_id[below])
            below = by_id[below].parent
        free = (
            lane
            for lane in count(lanes.get(below, 0))
            if taken.isdisjoint((block.height, lane) for block in branch)
        )
        lane = next(free)
        lanes |= {block.id: lane for block in branch}
        taken |= {(block.height, lane) for block in branch}
    return lanes


class _Tree:
    """The positions of the `shown` blocks. `bottom` is where the last line ends."""

    def __init__(
        self, blocks: Mapping[str, Block], shown: Sequence[Block], nodes: Sequence[Node]
    ) -> None:
        self._shown, self._nodes = shown, nodes
        self._numbers = {node.name: number for number, node in enumerate(nodes)}
        self._parents = {block.parent for block in blocks.values()}
        self._lanes = lanes_of(shown)
        self._positions: dict[str, tuple[int, int]] = {}
        self.bottom = TOP
        first = min((block.height for block in shown), default=0)
        lines = defaultdict[int, list[Block]](list)
        for block in shown:
            lines[(block.height - first) // LINE_HEIGHTS].append(block)
        for _, line in sorted(lines.items()):
            for block in line:
                x = LEFT + (block.height - first) % LINE_HEIGHTS * COLUMN
                self._positions[block.id] = x, self.bottom + self._lanes[block.id] * LANE + PIN + 4
            self.bottom += (1 + max(self._lanes[block.id] for block in line)) * LANE + PIN

    def elements(self) -> Iterator[str]:
        """All links, blocks and marks."""
        for block in self._shown:
            yield from self._draw_parent_links(block)
            yield from self._draw_block(block)
            here = [node for node in self._nodes if node.tip == block.id and node.state not in GONE]
            yield from self._draw_tip_markers(block, here)

    def _draw_parent_links(self, block: Block) -> Iterator[str]:
        (x, y), gap = self._positions[block.id], COLUMN - BOX_WIDTH
        y += BOX_HEIGHT // 2
        line = f'<path {svg.AXIS} fill="none" stroke-width="2"'
        if block.height:
            lane = self._lanes[block.id]
            up = (self._lanes.get(block.parent, lane) - lane) * LANE
            yield f'{line} d="M{x},{y}c{-gap},0 0,{up} {-gap},{up}"/>'
        is_last = x == LEFT + (LINE_HEIGHTS - 1) * COLUMN
        if is_last and block.id in self._parents:
            yield f'{line} d="M{x + BOX_WIDTH},{y}h{gap}"/>'

    def _draw_block(self, block: Block) -> Iterator[str]:
        (x, y), number = self._positions[block.id], self._numbers.get(block.miner, -1)
        paint = svg.fill_attributes(number) if block.best else svg.dash_attributes(number)
        if block.undecided:
            paint = f'{svg.fill_attributes(number)} opacity="0.35"'
        yield f'<rect {paint} x="{x}" y="{y}" width="{BOX_WIDTH}" height="{BOX_HEIGHT}" rx="5"/>'
        kind, middle = svg.label_kind_on(number) if block.best else "t", x + BOX_WIDTH / 2
        yield '<g font-size="15" font-weight="600">'
        yield svg.label(middle, y + 17, str(block.height), kind, "middle") + "</g>"
        if block.own:
            yield svg.label(x + BOX_WIDTH - 8, y + 14, OWN, kind, "middle")
        yield f'<g font-size="11">{svg.label(middle, y + 31, block.miner, kind, "middle")}</g>'

    def _draw_tip_markers(self, block: Block, nodes: Sequence[Node]) -> Iterator[str]:
        x, y = self._positions[block.id]
        x, y = x + BOX_WIDTH // 2, y - PIN - 2
        if len(nodes) * PIN > BOX_WIDTH or (nodes and len(self._nodes) > 9):
            yield svg.label(x, y + PIN - 2, plural(len(nodes), "node"), "q", "middle")
            return
        for index, node in enumerate(nodes):
            left, number = x + (index - len(nodes) / 2) * PIN, self._numbers[node.name]
            size = f'width="{PIN}" height="{PIN}" rx="{PIN / 2}"'
            yield f'<rect {svg.fill_attributes(number)} x="{left}" y="{y}" {size}/>'
            kind = svg.label_kind_on(number)
            digit = svg.label(left + PIN / 2, y + 9.5, str(number + 1), kind, "middle")
            yield f'<g font-size="9" font-weight="600">{digit}</g>'
