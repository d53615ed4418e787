"""Coordinator and agents: the first agent to solve a header finds the next block.

Read `coordinator.py` first: it hands out headers, and takes the first valid answer. Then `agent.py`
has the other side.
"""

from nonsuch.registry import Command, Network

NETWORK = Network(
    __name__,
    {
        "coordinator": Command(".cli:coordinator", "Hand out block headers to agents"),
        "agent": Command(".cli:agent", "Search headers for a coordinator"),
    },
    section="Coordinator",
    plan=".plan:PLAN",
    processes=".fleets.processes:CoordinatorProcesses",
    simulated=".fleets.simulated:CoordinatorSimulation",
    scenarios={"coordinator": ".scenarios.coordinator:CoordinatorScenario"},
    picture=".web.picture:CoordinatorPart",
    records={"coordinator": ".records"},
    verifiers={"coordinator": ".verification:VERIFIER"},
    view="web/page",
)
