"""Options that the commands of a pool share."""

from typing import Annotated

from nonsuch.cli.options import argument, flag, verbose

PoolAddress = Annotated[str, argument("POOL", "Address of the pool: HOST:PORT, HOST or PORT")]
JobName = Annotated[str, argument("JOB", "Job id that `submit` printed")]
LiteMiner = Annotated[bool, flag("LiteMiner's protocol, for a pool of that program", "--liteminer")]
Verbose = Annotated[bool, verbose("every shard and audit")]
