"""`nonsuch bitcoin audit`: compare the blocks of a pool that miners share with its journal."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Annotated

from nonsuch import LocalError
from nonsuch.cli import EXIT_NO, options
from nonsuch.cli.serving import journal_path
from nonsuch.cli.terminal import output, printable
from nonsuch.extras.bitcoin.address import format_address
from nonsuch.extras.bitcoin.bitcoind.interface import NodeUnusable
from nonsuch.extras.bitcoin.bitcoind.rpc_client import RpcNode
from nonsuch.extras.bitcoin.bitcoind.transactions import read_block
from nonsuch.extras.bitcoin.cli.node_access import CookieFile, NodeUrl, PasswordFile, node_at
from nonsuch.extras.bitcoin.cli.pool import journal_names
from nonsuch.extras.bitcoin.pool import share_audit
from nonsuch.extras.bitcoin.pool.records import BlockKept, decode_record
from nonsuch.extras.bitcoin.template import format_btc, test_coins_note
from nonsuch.live.journal.backups import records_of
from nonsuch.protocols import service_detection
from nonsuch.support.system.event_loop import run_in_loop
from nonsuch.support.text.formatting import format_count

PARENT = slice(4, 36)
"""Where a header has the hash of the previous block."""


def audit(
    node: NodeUrl,
    cookie: CookieFile = None,
    password_file: PasswordFile = None,
    port: Annotated[int, options.port("Port of the pool")] = service_detection.STRATUM.port,
    journal: Annotated[
        str | None, options.option("PATH", "Journal of the pool", usual="that of --port")
    ] = None,
) -> int:
    """Check that each block of a pool with --share has paid what its journal says.

    The command reads the blocks from the node. For each address, it prints the fraction of the work
    and the payment. The pool can keep running. The exit code is 1 if a block has a problem.

    Example: nonsuch bitcoin audit --node http://127.0.0.1:8332 --cookie .cookie
    """
    return run_in_loop(_audit_blocks(node_at(node, cookie, password_file), journal, port))


async def _audit_blocks(node: RpcNode, journal: str | None, port: int) -> int:
    await node.open()
    path = journal_path(journal, *journal_names(node.chain), port)
    if path is None:
        raise LocalError("an audit needs the journal of the pool: name its file, not 'off'")
    if not path.exists():
        raise LocalError(f"there is no journal {path}: name that of the pool (--journal PATH)")
    records = tuple(map(decode_record, records_of(path)))  # The pool may be writing it.
    blocks = share_audit.shared_blocks(records)
    for lost in share_audit.unexplained_blocks(records):
        output.print(printable(_block_heading(lost)))
        output.print(
            "verdict  unknown: the pool was killed before its journal had the work for this block"
        )
    if not blocks:
        output.print(printable(f"{path}: no block that miners share"))
    elif about := test_coins_note(node.chain):
        output.print(printable(f"note     {about}"))
    has_problem = False
    for shared in blocks:
        is_paid = await node.has(shared.block.hash)
        problems = await _block_problems(node, shared) if is_paid else ()
        has_problem = has_problem or bool(problems)
        for line in _payment_lines(shared, node.chain):
            output.print(printable(line))
        for problem in problems:
            output.print(printable(f"problem  {problem}"))
        if not problems:
            verdict = "paid as the journal says" if is_paid else "not in the chain: pays nothing"
            output.print(f"verdict  {verdict}")
    return EXIT_NO if has_problem else 0


async def _block_problems(node: RpcNode, shared: share_audit.SharedBlock) -> tuple[str, ...]:
    try:
        data = await node.block(shared.block.hash)
    except NodeUnusable as error:
        return (f"the node does not give the block; a pruned node has no old ones ({error})",)
    outputs = ((output.value, output.script) for output in read_block(data)[0].outputs)
    return shared.problems(data[PARENT], outputs)


def _block_heading(block: BlockKept) -> str:
    return f"block    {format_count(block.height)}  {block.hash}"


def _payment_lines(shared: share_audit.SharedBlock, chain: str) -> Iterator[str]:
    yield _block_heading(shared.block)
    for pay in shared.payments:
        why = "" if pay.paid == pay.earned else f"  (earned {format_btc(pay.earned)}; lots drawn)"
        address = format_address(pay.script, chain) or f"script {pay.script.hex()}"
        yield f"{pay.part:8.3%}  {format_btc(pay.paid)} BTC  {address}{why}"
    if shared.may_lack_addresses:
        yield (
            "note     an earlier version made this block: it counted only the"
            f" {share_audit.EARLIER_ADDRESSES_MAX} addresses with the most work"
        )
