"""What a tab offers, and which modules it gets: for `docs/play.py` and the layer test."""

from __future__ import annotations

from importlib import import_module

from nonsuch import registry

LEFT_OUT = frozenset(
    (
        *("cli", "check", "checking", "faces", "samples", "live", "search", "solving"),
        *("bitcoind", "ledgers", "subprocesses", "homework"),
        *("httpclient", "notifications", "notification_targets", "share_hash"),
    )
)
"""A tab has no module with such a part in its name: these need a terminal, sockets or processes."""

SHIPPED_ANYWAY = frozenset(("nonsuch.search", "nonsuch.extras.homework"))
"""Except these, which `import nonsuch` and the registry need."""


def is_shipped(module: str) -> bool:
    """Whether a tab has this module of the package."""
    return module in SHIPPED_ANYWAY or LEFT_OUT.isdisjoint(module.split("."))


def menu() -> dict[str, dict[str, str]]:
    """The networks and the studies, each with a title. This imports all that a tab needs."""
    from nonsuch.scenarios.plans import Plan
    from nonsuch.study.loading import built_in
    from nonsuch.web.actions import actions_of

    for module in ("nonsuch.extras.play.tab", "nonsuch.extras.play.studies"):
        import_module(module)
    networks = {}
    for name, network in registry.built_in().items():
        network.load(network.simulated, type)
        network.load(network.picture, type)
        actions_of(name)
        networks[name] = network.load(network.plan, Plan).title
    studies = {name: experiment.question for name, experiment in built_in().items()}
    return {"network": networks, "study": studies}
