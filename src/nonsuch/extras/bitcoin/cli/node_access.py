"""How commands reach a Bitcoin node: its address, its password, and the wait for it.

`nonsuch bitcoin doctor` has the node judge a block before a pool depends on it.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Sequence
from pathlib import Path
from typing import Annotated

from msgspec import Struct

from nonsuch import LocalError
from nonsuch.cli import EXIT_NO
from nonsuch.cli.access import read_token
from nonsuch.cli.logs import Logger
from nonsuch.cli.options import option
from nonsuch.cli.terminal import output, printable
from nonsuch.extras.bitcoin.bitcoind.fallback import FallbackNode
from nonsuch.extras.bitcoin.bitcoind.interface import NodeUnusable, NodeWrong
from nonsuch.extras.bitcoin.bitcoind.readiness import Readiness, check_node
from nonsuch.extras.bitcoin.bitcoind.rpc_client import RpcNode
from nonsuch.extras.bitcoin.template import format_btc, test_coins_note
from nonsuch.live.run import run_until_signal
from nonsuch.support.system.event_loop import run_in_loop
from nonsuch.support.text.formatting import format_count

PASSWORD_VARIABLE = "NONSUCH_NODE_PASSWORD"  # the name of the variable, not a secret

AGAIN_SECONDS = 1.0
"""Time between two tries to reach the node."""

NodeUrl = Annotated[str, option("URL", "Bitcoin node: http://USER@HOST:PORT")]
CookieFile = Annotated[
    Path | None, option("PATH", "Cookie file of the node, instead of a password")
]
NodeUrls = Annotated[
    list[str],
    option("URL", "Bitcoin node: http://USER@HOST:PORT; a second one is the fallback node"),
]
CookieFiles = Annotated[
    list[Path] | None, option("PATH", "Cookie file of the node, instead of a password")
]
PasswordFile = Annotated[
    Path | None,
    option("PATH", "File with the password of the node", usual=f"the variable {PASSWORD_VARIABLE}"),
]


class NodeAwaited(Struct, frozen=True):
    """The Bitcoin node does not answer yet. The pool begins when it does."""

    why: str


def node_at(url: str, cookie: Path | None, password_file: Path | None) -> RpcNode:
    """The node that these options name. Raises `LocalError` if they do not fit each other."""
    if cookie is not None and password_file is not None:
        raise LocalError("give --cookie or --password-file, not both")
    password = "" if cookie else read_token(password_file, PASSWORD_VARIABLE, "password")
    node = RpcNode(url, password=password, cookie=cookie)
    if password and not node.user:
        raise LocalError("a password needs a user: write --node http://USER@HOST:PORT")
    return node


def nodes_at(
    urls: Sequence[str], cookies: Sequence[Path] | None, password_file: Path | None
) -> list[RpcNode]:
    """The nodes that these options name.

    The first cookie is for the first node without a user in its URL, and so on. All others have the
    password. Raises `LocalError` if the options do not fit each other.
    """
    left = [Path(path) for path in cookies or ()]  # The items of this list arrive as text.
    if len(urls) == 1 and len(left) <= 1:
        return [node_at(urls[0], left[0] if left else None, password_file)]
    nodes = []
    for url in urls:
        has_cookie = bool(left) and "@" not in url
        cookie = left.pop(0) if has_cookie else None
        nodes.append(node_at(url, cookie, None if has_cookie else password_file))
    if left:
        raise LocalError(
            f"the cookie file {left[0]} belongs to no node: give one --cookie for each --node"
            " without a user"
        )
    return nodes


def wait_for_node(
    node: RpcNode | FallbackNode, log: Logger, beside: Callable[[], Awaitable[None]]
) -> bool:
    """Wait until a node answers. Returns whether it does; otherwise a signal has come.

    Meanwhile `beside` runs. Raises `NodeWrong` if the node never will.
    """
    answered = asyncio.Event()

    async def wait() -> None:
        last_error = ""
        while not answered.is_set():
            try:
                await node.open()
                answered.set()
            except NodeWrong:
                raise
            except NodeUnusable as error:
                if str(error) != last_error:
                    last_error = str(error)
                    log(NodeAwaited(last_error))
                await asyncio.sleep(AGAIN_SECONDS)

    async def wait_beside() -> None:
        task = asyncio.ensure_future(beside())
        try:
            await wait()
        finally:
            task.cancel()
            await asyncio.wait([task])

    run_until_signal(wait_beside)
    return answered.is_set()


def doctor(
    node: NodeUrl,
    address: Annotated[str, option("ADDRESS", "Address that gets the reward")] = "",
    cookie: CookieFile = None,
    password_file: PasswordFile = None,
) -> int:
    """The node validates a block that pays --address, built as the pool builds it.

    It also validates the largest block of a pool with --share. The blocks are not mined, and no
    other node gets them. Each line that begins with `problem` names something that would stop a
    pool, and what to do. The exit code is then 1. A `warning` names a smaller fault or a skipped
    check.

    Example: nonsuch bitcoin doctor --node http://127.0.0.1:8332 --cookie .cookie --address ADDRESS
    """
    readiness = run_in_loop(_check_readiness(node_at(node, cookie, password_file), address))
    for line in _readiness_lines(readiness):
        output.print(printable(line))
    return EXIT_NO if readiness.problems else 0


async def _check_readiness(node: RpcNode, address: str) -> Readiness:
    try:
        await node.open()
    except NodeUnusable as error:
        return Readiness(problems=(str(error),))
    return await check_node(node, address)


def _readiness_lines(result: Readiness) -> Iterator[str]:
    if result.chain:
        yield f"chain    {result.chain}"
    if result.pays:
        yield f"pays     {result.pays}"
    if result.height:
        yield f"height   {format_count(result.height)}"
        yield f"reward   {format_btc(result.reward)} BTC, with all fees"
        yield f"coinbase up to {result.coinbase_bytes} bytes, with --share"
        if about := test_coins_note(result.chain):
            yield f"note     {about}"
    for warning in result.warnings:
        yield f"warning  {warning}"
    for problem in result.problems:
        yield f"problem  {problem}"
    if not result.problems:
        but = ", but read the warnings above" if result.warnings else ""
        yield f"verdict  the block is valid: a pool can use this node{but}"
