"""The tips that one honest peer reports during a run, and why it may change them."""

from __future__ import annotations

from nonsuch.networks.peer.scenarios.judge import Branch, CoinJudge, Judge, require


class TipHistory:
    """A peer's latest `tip`.

    If its clock `may_be_misled`, other machines may have confirmed a time that was too early.
    """

    def __init__(self, name: str, judge: Judge) -> None:
        self._name, self._judge = name, judge
        self.may_be_misled = False
        self.forget()

    def forget(self) -> None:
        """The peer begins with an empty disk."""
        self._aside: list[Branch] = []
        self._confirmed_once: set[bytes] = set()
        self.tip = self._judge.genesis

    def move_to(self, block_id: bytes, true_unix: float) -> bool:
        """Take the next tip. Returns whether the peer has set blocks aside for it."""
        judge, old = self._judge, self.tip
        require(block_id in judge.branches, f"{self._name} reports a tip that it has not stored")
        self.tip = judge.branches[block_id]
        if self.tip is old or judge.is_better(self.tip, old):
            return False
        is_excused = self.may_be_misled or not judge.is_due(old, true_unix)
        require(is_excused, f"{self._name} leaves block {old.height} for a chain that is no better")
        self._aside.append(old)
        return True

    def check_waiting(self, count: int) -> None:
        """The mempool must have all transactions that have left the peer's chain."""
        if isinstance(self._judge, CoinJudge):
            return  # A payment may be held.
        self._confirmed_once.update(self.tip.heights)
        left = len(self._confirmed_once) - len(self.tip.heights)
        require(count >= left, f"{left} transactions have left {self._name}'s chain; {count} wait")

    def is_overdue(self, unix: float) -> bool:
        """Whether the time has come for a better chain that the peer has set aside."""
        due = (branch for branch in self._aside if self._judge.is_due(branch, unix))
        return any(self._judge.is_better(branch, self.tip) for branch in due)
