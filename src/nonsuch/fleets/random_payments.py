"""Random payments, as texts for transactions."""

from __future__ import annotations

import random
from typing import NamedTuple

from nonsuch.web.fleet import SENDER as SENDER

PEOPLE = ("Alice", "Bobby", "Carol", "David", "Erika", "Frank", "Grace", "Heidi", "Ivana", "Jakub")
AMOUNT_MAX = 99


class Payment(NamedTuple):
    """A payment. `sender` has four letters and four digits, as peers require."""

    sender: str
    text: str


def payment(rng: random.Random) -> Payment:
    """A random payment."""
    payer, payee = rng.sample(PEOPLE, 2)
    sender = f"{payer[:4].lower()}{rng.randrange(10**4):04}"
    return Payment(sender, f"{payer} pays {payee} {rng.randint(1, AMOUNT_MAX)}")
