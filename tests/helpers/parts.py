"""The parts of a network by its name, as the commands find them."""

from nonsuch import registry
from nonsuch.fleets.processes import ProcessFleet
from nonsuch.fleets.simulated import SimulatedFleet
from nonsuch.scenarios.plans import Plan


def plan_of(name):
    network = registry.find(name)
    return network.load(network.plan, Plan)


def processes_of(name):
    network = registry.find(name)
    return network.load_class(network.processes, ProcessFleet)


def simulated_of(name):
    network = registry.find(name)
    return network.load_class(network.simulated, SimulatedFleet)
