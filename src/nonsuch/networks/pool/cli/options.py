"""Options that the commands of a pool share."""

import os
from typing import Annotated

from nonsuch.cli.access import POOL_PORT
from nonsuch.cli.options import argument, flag, option
from nonsuch.networks.pool.messages import PRIORITY_MAX
from nonsuch.support.text.invitations import POOL_VARIABLE

LOCAL_POOL = f"127.0.0.1:{POOL_PORT}"

_POOL_HELP = "Pool's address (HOST:PORT, HOST, PORT) or invitation (also file:PATH, env:NAME)"
_USUAL_POOL = f"the variable {POOL_VARIABLE}, or {LOCAL_POOL}"

OptionalPool = Annotated[str | None, argument("POOL", _POOL_HELP, usual=_USUAL_POOL)]
"""Without an address it holds the next argument: see `address_argument.py`."""

LiteMiner = Annotated[bool, flag("LiteMiner's protocol, for a pool of that program", "--liteminer")]


def default_pool() -> str:
    """The pool of a command without an address. Messages may show this text."""
    return f"env:{POOL_VARIABLE}" if os.environ.get(POOL_VARIABLE, "").strip() else LOCAL_POOL


def priority_option(usual: str | bool = True) -> object:
    """The option for the priority of a job."""
    text = "Priority among your own jobs; the highest runs first"
    return option("N", text, usual=usual, least=-PRIORITY_MAX, most=PRIORITY_MAX)
