"""A selfish miner that never publishes a block early.

nonsuch study patient.py
"""

from nonsuch.study import Strategy


class Patient(Strategy):
    """Hides its blocks until the others are one block behind."""

    def found(self, block: int) -> None:
        """The attacker has found a block: keep it secret."""
        self.tip = block

    def heard(self, block: int) -> None:
        """The others have found a block."""
        lead = self.view.height(self.tip) - self.view.height(block)
        if lead < 0:
            self.tip = block
        elif lead <= 1:  # The others are close: publish all.
            self.view.send([self.tip])
