"""A contest for a class: students find blocks with programs of their own, in any language.

Read first:

1. `tasks.py`: what each player must search in the four tasks.
2. `judge.py`: when an answer counts.
3. `marks.py`: the points that it gets.
"""

from nonsuch.registry import Command, Network

_BELOW = {
    "students": Command(".cli.students:students", "Show how a list is read, and make slips"),
    "check": Command(".cli.check_marks:check", "Compute the marks of a contest again"),
}
_STARTERS = ("miner.py", "miner.mjs", "Miner.java", "miner.c", "miner.sh", "talk.py")

NETWORK = Network(
    __name__,
    {"contest": Command(".cli.contest:contest", "Run a contest for a class", _BELOW)},
    section="Teaching",
    plan=".plan:PLAN",
    processes=".fleets.processes:ContestProcesses",
    simulated=".fleets.simulated:ContestSimulation",
    scenarios={"contest": ".scenarios.contest:ContestScenario"},
    roles={"contest": ".check.role:ContestMiner"},
    picture=".web.picture:ContestPart",
    miner=".cli.player:play_contest",
    actions=".web.actions:ACTIONS",
    view="web/page",
    pages={"students": "the rules, an example of the present task, and starter programs"},
    downloads=tuple(f"../../samples/{name}" for name in _STARTERS),
)
