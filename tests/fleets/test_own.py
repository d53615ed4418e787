"""A person's own node in a simulation."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

import nonsuch
from nonsuch import registry
from nonsuch.errors import LocalError
from nonsuch.fleets.simulated import SimulatedFleet
from nonsuch.support.text.user_scripts import MODULE

SAMPLE = (Path(nonsuch.__file__).parent / "samples" / "quiet.py").read_text(encoding="utf-8")


@pytest.fixture(autouse=True)
def _forget_the_file(monkeypatch):
    monkeypatch.setattr(sys, "path", list(sys.path))
    yield
    sys.modules.pop(MODULE, None)


async def played(name: str, code: str, folder: Path, seconds: float) -> SimulatedFleet:
    network = registry.find(name)
    fleet = network.load_class(network.simulated, SimulatedFleet)(
        4, seed=1, speed=1000, recordings=folder
    )
    if code:
        (folder / "node.py").write_text(code, encoding="utf-8")
        fleet.use_own(folder / "node.py")
    await fleet.start()
    fleet.advance(seconds)
    return fleet


@pytest.mark.parametrize("name", registry.built_in())
async def test_the_sample_runs_in_every_network(name, tmp_path):
    fleet = await played(name, SAMPLE, tmp_path, 200)
    assert fleet.about().title.endswith(f"seed 1; {fleet.plan.name(2)} runs node.py")


async def test_the_second_member_does_what_the_class_says(tmp_path):
    async def heard(code: str) -> set[str]:
        """The miners of the blocks that all four nodes have."""
        fleet = await played("gossip", code, tmp_path, 1500)
        blocks = fleet.feed.picture.whole()["blocks"].values()
        return {block.miner for block in blocks if block.height and block.seen == 4}

    honest = await heard("")
    assert "node-2" in honest
    assert await heard(SAMPLE.replace("now // 60 % 2 == 0", "False")) == honest - {"node-2"}


@pytest.mark.parametrize(
    ("right", "wrong", "told"),
    [
        ("class Node", "class Knot", "node.py needs a class Node"),
        ("__init__", "_init_", "the class Node of node.py needs a method __init__"),
        ("def handle(self, ", "def handle(", r"takes 2 positional .* \(node.py, line 15\)"),
        ("= honest\n", "= honset\n", r"NameError: .*'honset'.* \(node.py, line 13\)"),
        ("// 60", "// 0", r"ZeroDivisionError: .* \(node.py, line 18\)"),
        ("(event, now)", "(event)", r"TypeError: .*'now' \(node.py, line 17\)"),
        ("return effects", "return", "Node.handle must return a list of effects, not None"),
        ("return effects", "return ['x']", r"list of effects, not \['x'\]"),
        (".deadline()", ".deadline", "Node.deadline must return a time or None, not <bound"),
        ("== 0:", "== 0:\0", "null bytes: save the file as UTF-8"),
        ("== 0:", "== 0", r"cannot load node.py \(line 18\): SyntaxError: expected ':'"),
    ],
)
async def test_a_mistake_is_named_with_its_line(right, wrong, told, tmp_path):
    assert SAMPLE.count(right) == 1
    with pytest.raises(LocalError, match=told):
        await played("gossip", SAMPLE.replace(right, wrong), tmp_path, 10)
