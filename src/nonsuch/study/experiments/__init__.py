"""The built-in experiments, one file for each, in the order in which a list shows them."""

from __future__ import annotations

from collections.abc import Mapping

__all__ = ["EXPERIMENTS"]

EXPERIMENTS: Mapping[str, str] = {
    "stale": "nonsuch.study.experiments.stale:Stale",
    "selfish": "nonsuch.study.experiments.selfish:SelfishMining",
    "doublespend": "nonsuch.study.experiments.doublespend:DoubleSpending",
    "propagation": "nonsuch.study.experiments.propagation:Propagation",
    "difficulty": "nonsuch.study.experiments.difficulty:Difficulty",
    "partition": "nonsuch.study.experiments.partition:Partition",
    "shares": "nonsuch.study.experiments.shares:Shares",
    "eclipse": "nonsuch.study.experiments.eclipse:Eclipse",
    "depth": "nonsuch.study.experiments.depth:Depth",
    "pools": "nonsuch.study.experiments.pools:Pools",
}
"""The module and the class of each. They are imported when they are needed."""
