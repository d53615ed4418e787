"""`nonsuch miner` in a contest: it takes part as students do, and is marked as such."""

from __future__ import annotations

from nonsuch.cli.logs import Logger
from nonsuch.cli.node_options import WatchOptions
from nonsuch.cli.serving import Service, new_rng
from nonsuch.extras.contest.player import ContestPlayer
from nonsuch.extras.contest.records import MINER
from nonsuch.extras.contest.wire import PlayerWire
from nonsuch.live.tcp import Address
from nonsuch.search.engines.engine import Engine
from nonsuch.support.text.addresses import HostPort
from nonsuch.support.text.formatting import format_count


def play_contest(
    address: HostPort, name: str, log: Logger, engine: Engine, watching: WatchOptions
) -> int:
    """Mine in the contest at this address until a signal. `name` is a code or a free name."""
    core = ContestPlayer(name, new_rng(), agent=MINER)

    def line(_now: float) -> str:
        now = core.statistics()
        if not now.name:
            return f"waiting for the contest at {address}"
        return f"{now.name}: {format_count(now.answers)} counted · {now.bits} zero bits needed"

    service = Service(
        core,
        log,
        watching=watching,
        statistics=lambda _now: core.statistics(),
        line=line,
        dial=Address(*address, PlayerWire),
        engine=engine,
    )
    return service.run(refused=f"the contest at {address} refused this miner (see --name)")
