"""Options that the commands of a pool share."""

from typing import Annotated

from nonsuch.cli.access import POOL_PORT
from nonsuch.cli.options import argument, flag, option, verbose
from nonsuch.networks.pool.messages import PRIORITY_MAX

LOCAL_POOL = f"127.0.0.1:{POOL_PORT}"
"""The pool of a command without an address."""

_POOL_HELP = "Address of the pool: HOST:PORT, HOST or PORT"

PoolAddress = Annotated[str, argument("POOL", _POOL_HELP)]
OptionalPool = Annotated[str | None, argument("POOL", _POOL_HELP, usual=LOCAL_POOL)]
"""Without an address it holds the next argument: see `address_argument.py`."""

LiteMiner = Annotated[bool, flag("LiteMiner's protocol, for a pool of that program", "--liteminer")]
Verbose = Annotated[bool, verbose("every shard and audit")]


def priority_option(usual: str | bool = True) -> object:
    """The option for the priority of a job."""
    text = "Priority among your own jobs; the highest runs first"
    return option("N", text, usual=usual, least=-PRIORITY_MAX, most=PRIORITY_MAX)
