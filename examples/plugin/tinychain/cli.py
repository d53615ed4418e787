"""The command `nonsuch tiny`: one miner, with real connections and a journal."""

from typing import Annotated

from nonsuch import Target
from nonsuch.cli import options
from nonsuch.cli.access import parse_address
from nonsuch.cli.inputs import chosen_target
from nonsuch.cli.logs import fact_logger
from nonsuch.cli.serving import Service, new_rng, open_journal
from nonsuch.live.tcp import Address, Listener
from tinychain import messages
from tinychain.messages import Wire
from tinychain.miner import Miner
from tinychain.plan import PLAN

TARGET = Target.from_zero_digits(6)


def tiny(
    name: Annotated[str, options.argument("NAME", "Name in this miner's blocks")],
    call: Annotated[list[str] | None, options.option("HOST:PORT", "Neighbour; repeatable")] = None,
    host: options.Host = "127.0.0.1",
    port: Annotated[int, options.port("Port for other miners")] = PLAN.port,
    target: options.TargetText = None,
    journal: Annotated[str | None, options.journal("the chain", "one for each name")] = None,
    threads: options.Threads = None,
    json: options.JsonLines = False,
) -> int:
    """All miners of a chain need the same target, and each needs its own name.

    Example: nonsuch tiny bob --port 7401 --call 7400
    """
    dial = {text: Address(*parse_address(text, "--call", PLAN.port), Wire) for text in call or ()}
    core = Miner(name, dial, chosen_target(target) or TARGET, new_rng())
    return Service(
        core,
        fact_logger(json=json),
        listeners=[Listener(host, port, Wire)],
        dial=dial,
        journal=open_journal(journal, messages, "tiny miner", "tiny", name, core.target),
        threads=threads,
    ).run()
