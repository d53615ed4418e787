"""Draw the sequence diagrams of docs/how-it-works.md.

    python docs/diagrams.py

They are SVG files, because GitHub and the website then show the same without loading a script.
A line `A > B: text` is a message, and `A: text` is a note on what A does.
"""

from __future__ import annotations

from html import escape
from pathlib import Path

PICTURES = Path(__file__).parent / "pictures"

DIAGRAMS = {
    "lease": """Client, Pool, Miner
        Client > Pool: submit: job J
        Pool: writes J to its journal
        Pool > Miner: lease: shard 1, share target
        Miner > Pool: beat: still searching
        Miner > Pool: result: about 32 shares
        Pool: hashes and counts the shares
        Pool > Miner: lease: shard 2, and so on
        Pool: all done: writes the answer
        Pool > Client: answer: the best nonce""",
    "crash": """Miner A, Pool, Miner B
        Pool > Miner A: lease: number 7, shard 1
        Miner A: freezes
        Pool: no heartbeat for 3 s: ends lease 7
        Pool > Miner B: lease: number 8, shard 1
        Miner A > Pool: result: lease 7, late and ignored
        Miner B > Pool: result: lease 8
        Pool: crashes, restarts, reads its journal
        Miner B > Pool: hello: connects again
        Pool > Miner B: lease: a shard not in the journal""",
    "audit": """Miner A, Pool, Miner B
        Pool > Miner A: lease: shard 1
        Miner A: skips half of the nonces
        Miner A > Pool: result: 15 valid shares
        Pool: too few again: audits shard 1
        Pool > Miner B: lease: shard 1, same share target
        Miner B > Pool: result: 31 valid shares
        Pool: A has left out 16 shares
        Pool > Miner B: lease: A's other unaudited shards""",
}
"""By name: the nodes, and then what happens in order."""

COLUMN, ROW, MARGIN, LETTER = 230, 34, 100, 7
"""Pixels between two nodes, between two steps, beside the outer nodes, and of a wide letter."""

STYLE = (
    "text{font:13px system-ui,sans-serif;text-anchor:middle;fill:#1b1d21}"
    "path{fill:none;stroke:#1b1d21}.life{stroke:#b8bdc6}"
    ".node{fill:#dce9fb}.note{fill:#fdf3cf}"
)


def _box(kind: str, x: int, y: int, text: str) -> str:
    width = len(text) * LETTER + 14
    return (
        f'<rect class="{kind}" x="{x - width // 2}" y="{y - 17}" width="{width}" height="24"'
        f' rx="4"/><text x="{x}" y="{y}">{escape(text)}</text>'
    )


def _arrow(start: int, end: int, y: int, text: str) -> str:
    back = -7 if start < end else 7
    tag, details = escape(text).split(": ")
    return (
        f'<path d="M{start} {y + 4}H{end}m{back} -4l{-back} 4l{back} 4"/>'
        f'<text x="{(start + end) // 2}" y="{y - 3}"><tspan font-weight="bold">{tag}</tspan>'
        f" {details}</text>"
    )


def svg_of(diagram: str) -> str:
    """The picture of one of the `DIAGRAMS`."""
    nodes, *steps = (line.strip() for line in diagram.splitlines())
    columns = {node: MARGIN + index * COLUMN for index, node in enumerate(nodes.split(", "))}
    width, height = max(columns.values()) + MARGIN, (len(steps) + 2) * ROW - 10
    shapes = [f'<rect width="{width}" height="{height}" rx="6" fill="#fff"/>']
    for node, x in columns.items():
        shapes += [f'<path class="life" d="M{x} 30V{height - 8}"/>', _box("node", x, 26, node)]
    for row, step in enumerate(steps, 2):
        actors, text = step.split(": ", 1)
        ends = [columns[node] for node in actors.split(" > ")]
        y = row * ROW - 4
        shapes.append(_arrow(*ends, y, text) if len(ends) == 2 else _box("note", *ends, y, text))
    size = f'viewBox="0 0 {width} {height}" width="{width}" height="{height}"'
    lines = [f'<svg xmlns="http://www.w3.org/2000/svg" {size}>', f"<style>{STYLE}</style>", *shapes]
    return "\n".join([*lines, "</svg>\n"])


if __name__ == "__main__":
    for name, diagram in DIAGRAMS.items():
        (PICTURES / f"sequence-{name}.svg").write_bytes(svg_of(diagram).encode())
