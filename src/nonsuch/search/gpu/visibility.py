"""The variables with which a scheduler or a user hides cards from a program.

NVIDIA's driver obeys its variable itself. WebGPU obeys none, and has neither the order nor the
UUIDs that they refer to. So it keeps the cards of a maker only if the variables name all of them.
"""

from __future__ import annotations

import os
import re
from itertools import takewhile

CUDA_VARIABLE = "CUDA_VISIBLE_DEVICES"

NO_CARD = ("", "-1")
"""The usual values that hide all cards."""


def hiding_variable(maker: str, count: int) -> str | None:
    """A variable that may hide one of the `count` cards of this maker."""
    # AMD's HIP reads NVIDIA's variable if its own is not set.
    hip = "HIP_VISIBLE_DEVICES" if "HIP_VISIBLE_DEVICES" in os.environ else CUDA_VARIABLE
    variables = {
        "NVIDIA": [CUDA_VARIABLE],
        "AMD": ["ROCR_VISIBLE_DEVICES", "GPU_DEVICE_ORDINAL", hip],
        "Intel": ["ZE_AFFINITY_MASK", "ONEAPI_DEVICE_SELECTOR"],
    }
    given = (name for name in variables.get(maker, ()) if name in os.environ)
    return next((name for name in given if not _names_all(os.environ[name], count)), None)


def _names_all(value: str, count: int) -> bool:
    """A value lists indexes from 0 on, up to its first invalid one. oneAPI's has an interface."""
    if selector := re.fullmatch(r"(?:level_zero|opencl|\*):([^;]*)", value):
        value = selector[1]
        if value in ("*", "gpu"):
            return True
    indexes = takewhile(str.isdecimal, map(str.strip, value.split(",")))
    return {*indexes} >= {*map(str, range(count))}
