"""What all scenarios share: whatever a seed breaks, its command is named."""

from __future__ import annotations

import pytest

from nonsuch.cli.commands.simulate import NETWORKS
from nonsuch.sim.world import Ranks, World


@pytest.mark.parametrize("network", NETWORKS)
def test_what_breaks_says_how_to_see_it_again(
    network: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delattr(World, "_run")
    with pytest.raises(AttributeError) as caught:
        NETWORKS[network](3, Ranks())
    *_, last = caught.value.__notes__
    assert last == f"repeat it with: nonsuch simulate --network {network} --first 3 --seeds 1"
