"""The picture of a study: its plot, and the blocks of one run that a reader has chosen.

The miners of that run report the same facts as those of a gossip network, so its chain is a picture
of the same kind. Two things differ. Some miners keep blocks secret for a while. And the best chain
is the one of the honest miners, so the others do not count for it.
"""

from __future__ import annotations

import msgspec

from nonsuch.networks.gossip.web.picture import GossipPart
from nonsuch.study.web.rows import History, Panel, Study
from nonsuch.web.observations import Observation
from nonsuch.web.pictures.board import Board
from nonsuch.web.pictures.event_sentences import Again
from nonsuch.web.tables import Table

PANELS_MAX = 20
"""Plots, one for each measure."""

NODES_MAX = 1_000
"""Nodes of a history. More have no row."""

ONLY = "study"
"""The key of the only row in the tables `study` and `history`."""


class StudyDrawn(msgspec.Struct, frozen=True):
    """The plot was drawn again."""

    study: Study
    panels: dict[str, Panel]


class HistoryBegun(msgspec.Struct, frozen=True):
    """The miners begin to play a run. `shares` has the part of the hash rate of each."""

    history: History
    shares: dict[str, float]


class BlockWithheld(msgspec.Struct, frozen=True):
    """A miner keeps a block secret that it has found."""

    block: str


class BlockSent(msgspec.Struct, frozen=True):
    """A miner sends a block that it has kept secret."""

    block: str


class StudyPart(GossipPart):
    """The tables of a study."""

    role = "gossip"

    def __init__(self, board: Board) -> None:
        super().__init__(board)
        self.study = Table("study", Study, 1)
        self.panels = Table("panels", Panel, PANELS_MAX)
        self.history = Table("history", History, 1)

    def _on_study_drawn(self, now: Observation, fact: StudyDrawn) -> None:
        self.study.put(ONLY, fact.study)
        for name, panel in fact.panels.items():
            self.panels.put(name, panel)

    def _on_history_begun(self, now: Observation, fact: HistoryBegun) -> None:
        self.history.put(ONLY, fact.history)
        self._secretive = frozenset(fact.history.plotters)
        for name, share in list(fact.shares.items())[:NODES_MAX]:
            if name:
                self._board.set_state(name, "up", now.at)
                self._board.node(name).share_expected = share

    def _on_block_withheld(self, now: Observation, fact: BlockWithheld) -> None:
        row = self.blocks.get(fact.block)
        if row is not None:
            row.secret = True
            self.blocks.touch(fact.block)
            self._board.notify_of(now, f" keeps its block at height {row.height:,} secret.")

    def _on_secret_block_sent(self, now: Observation, fact: BlockSent) -> None:
        row = self.blocks.get(fact.block)
        if row is not None:
            row.secret, row.sent = False, now.at
            self.blocks.touch(fact.block)
            after = " sends a secret block"
            self._board.notify_of(now, f"{after}.", again=Again(after))
