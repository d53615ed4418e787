"""The cases for the readers of numbers in Python and in JavaScript."""

import json
from pathlib import Path

TABLE = json.loads((Path(__file__).parents[1] / "data" / "numbers.json").read_bytes())

CASES = TABLE["whole"] | TABLE["fractions"] | dict.fromkeys([*TABLE["refused"], "9" * 201])
"""For each text an `int`, a `float`, or None if it is not a number."""
