"""Settings: one declaration has the range that the class checks."""

from __future__ import annotations

import math
from typing import Annotated

import pytest

from nonsuch import LocalError
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.networks.race.settings import KeeperSettings
from nonsuch.settings import SECONDS, Setting, Settings


class Example(Settings, frozen=True):
    wait_seconds: Annotated[float, SECONDS] = 1.0
    pause_seconds: Annotated[float, Setting(least=0)] = 0.0
    size: Annotated[int | None, Setting(least=1, most=9)] = None


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ({"wait_seconds": 0}, "wait seconds must be above 0, not 0"),
        ({"wait_seconds": math.inf}, "wait seconds must be above 0, not inf"),
        ({"wait_seconds": math.nan}, "wait seconds must be above 0, not nan"),
        ({"pause_seconds": -0.5}, "pause seconds must be at least 0, not -0.5"),
        ({"pause_seconds": math.inf}, "pause seconds must be finite, not inf"),
        ({"size": 10}, "size must lie between 1 and 9, not 10"),
        ({"size": 10**400}, "size must lie between 1 and 9, not a number of 1329 bits"),
    ],
)
def test_a_number_outside_the_declared_range_is_refused(values, message):
    with pytest.raises(LocalError) as refused:
        Example(**values)
    assert str(refused.value) == message


def test_numbers_inside_the_range_and_no_number_are_accepted():
    assert Example(wait_seconds=1e-9, pause_seconds=0, size=9).size == 9
    assert Example().size is None


def test_the_declarations_of_nodes_are_checked():
    with pytest.raises(LocalError, match="jobs max must be at least 1"):
        PoolSettings(jobs_max=0)
    with pytest.raises(LocalError, match="difficulty must lie between 1 and 31"):
        KeeperSettings(difficulty=32)
