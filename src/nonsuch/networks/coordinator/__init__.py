"""Coordinator and agents: the first agent to solve a header finds the next block."""

from nonsuch.registry import Command, Network

NETWORK = Network(
    __name__,
    {
        "coordinator": Command(
            "nonsuch.cli.coordinator:coordinator", "Hand out block headers to agents"
        ),
        "agent": Command("nonsuch.cli.coordinator:agent", "Search headers for a coordinator"),
    },
    section="Other networks",
    plan=".plan:PLAN",
    processes=".fleets:Processes",
    simulated=".fleets:Simulated",
    scenarios={"coordinator": "nonsuch.scenarios.coordinator:Play"},
    picture="nonsuch.web.pictures.coordinator:CoordinatorPart",
    records={"coordinator": ".records"},
)
