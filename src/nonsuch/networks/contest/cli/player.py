"""`nonsuch miner` in a contest: it takes part as students do, and is marked as such."""

from __future__ import annotations

from nonsuch.cli.logs import Logger
from nonsuch.cli.serving import Service, new_rng, show
from nonsuch.cli.terminal import live_line
from nonsuch.live.tcp import Address
from nonsuch.networks.contest.player import ContestPlayer
from nonsuch.networks.contest.records import MINER
from nonsuch.networks.contest.wire import PlayerWire
from nonsuch.search.engines.engine import Engine
from nonsuch.text.addresses import Place
from nonsuch.text.formatting import format_count


def play_contest(place: Place, name: str, log: Logger, engine: Engine) -> int:
    """Mine in the contest at this place until a signal. `name` is a student's code or free name."""
    core = ContestPlayer(name, new_rng(), agent=MINER)

    def line(_now: float) -> str:
        now = core.statistics()
        if not now.name:
            return f"waiting for the contest at {place}"
        return f"{now.name}: {format_count(now.answers)} counted · {now.bits} zero bits needed"

    service = Service(
        core, log, show(line, live_line), dial=Address(*place, PlayerWire), engine=engine
    )
    return service.run(refused=f"the contest at {place} refused this miner (see --name)")
