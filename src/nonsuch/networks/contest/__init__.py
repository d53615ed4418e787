"""A contest for a class: students find blocks with programs of their own, in any language."""

from nonsuch.registry import Command, Network

_BELOW = {
    "check": Command("nonsuch.cli.contestcheck:check", "Compute the marks of a contest again")
}

NETWORK = Network(
    __name__,
    {"contest": Command("nonsuch.cli.contest:contest", "Run a contest for a class", _BELOW)},
    section="Classes and experiments",
    plan=".plan:PLAN",
    picture="nonsuch.web.pictures.contest:ContestPart",
)
