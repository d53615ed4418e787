"""The table of networks. `tests/processes/test_plugins.py` tries those of other packages."""

from pathlib import Path
from types import FunctionType

import pytest

import nonsuch
from nonsuch import LocalError, registry
from nonsuch.scenarios.base import Scenario
from nonsuch.web.pictures.board import Part
from tests.helpers.parts import plan_of, processes_of, simulated_of


def test_each_folder_of_a_network_is_in_the_table():
    folders = (Path(nonsuch.__file__).parent / "networks").glob("*/__init__.py")
    assert {each.parent.name for each in folders} == set(registry.CENTRE)


@pytest.mark.parametrize("name", registry.built_in())
def test_a_built_in_network_has_all_parts_in_its_folder(name):
    network, plan = registry.find(name), plan_of(name)
    scenarios = {each: network.load_class(at, Scenario) for each, at in network.scenarios.items()}
    assert name in scenarios
    assert all((kind.network, kind.plan) == (each, plan) for each, kind in scenarios.items())
    assert plan.network == name
    assert processes_of(name).plan is simulated_of(name).plan is plan
    commands = list(network.commands.values())
    commands += [below for each in commands for below in each.commands.values()]
    parts = [processes_of(name), simulated_of(name), network.load_class(network.picture, Part)]
    parts += [*scenarios.values(), *(network.load(each.place, FunctionType) for each in commands)]
    assert all(part.__module__.startswith(f"{network.package}.") for part in parts)
    assert (network.page / "view.js").is_file()


def test_an_unknown_network_is_refused_with_the_known_ones():
    with pytest.raises(LocalError, match="no network 'x': choose from pool, race, peer, gossip"):
        registry.find("x")
