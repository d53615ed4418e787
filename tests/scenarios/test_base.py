"""What all scenarios share: whatever a seed breaks, its command is named."""

from __future__ import annotations

import pytest

from nonsuch import registry
from nonsuch.cli.commands.simulate import scenario
from nonsuch.sim.world import World


@pytest.mark.parametrize(
    "network", [name for each in registry.built_in().values() for name in each.scenarios]
)
def test_what_breaks_says_how_to_see_it_again(
    network: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delattr(World, "_run_actions")
    with pytest.raises(AttributeError) as caught:
        scenario(network)(3).run()
    *_, last = caught.value.__notes__
    assert last == f"repeat it with: nonsuch simulate --network {network} --first 3 --seeds 1"
