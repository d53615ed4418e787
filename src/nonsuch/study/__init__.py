"""Experiments on proof of work, with theory beside every number.

`run` simulates an experiment and returns its table. An experiment of your own is a subclass of
`Experiment`, and an attack of your own is a subclass of `Strategy`.

`fast_engine` simulates a million blocks in some seconds: it computes what a node knows only when
that node finds a block. `world_engine` simulates the same finds with the product's own miners,
message by message, and both give the same parent for every block.
"""

from __future__ import annotations

from nonsuch.study.block_schedule import Find, finds, stream
from nonsuch.study.blocks import Blocks
from nonsuch.study.experiment import (
    Experiment,
    Luck,
    Measure,
    Parameter,
    Point,
    Ratio,
    Run,
    Theory,
    Value,
)
from nonsuch.study.fast_engine import play
from nonsuch.study.network import Network
from nonsuch.study.reports.results import Results
from nonsuch.study.runner import Progress, run
from nonsuch.study.strategies import DoubleSpend, Optimal, Selfish, Strategy, Stubborn, View

__all__ = [
    "Blocks",
    "DoubleSpend",
    "Experiment",
    "Find",
    "Luck",
    "Measure",
    "Network",
    "Optimal",
    "Parameter",
    "Point",
    "Progress",
    "Ratio",
    "Results",
    "Run",
    "Selfish",
    "Strategy",
    "Stubborn",
    "Theory",
    "Value",
    "View",
    "finds",
    "play",
    "run",
    "stream",
]
