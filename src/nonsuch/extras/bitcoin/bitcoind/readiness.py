"""Whether a pool can work with a Bitcoin node.

Otherwise a pool learns that its blocks are invalid when a miner has found one. So this module
builds the next block as a pool does, and has the node judge it.
"""

from __future__ import annotations

from msgspec import Struct
from msgspec.structs import replace

from nonsuch.errors import LocalError, NonsuchError
from nonsuch.extras.bitcoin.bitcoind.interface import METHODS, NEEDED, USEFUL
from nonsuch.extras.bitcoin.bitcoind.rpc_client import RpcNode
from nonsuch.extras.bitcoin.block import VERSION_MASK, MiningJob, offered_version
from nonsuch.extras.bitcoin.pool.jobs import COINBASE_BYTES, MARK_BYTES, SHARED, Work
from nonsuch.extras.bitcoin.pool.settings import TAG_BYTES_MAX, PoolSettings
from nonsuch.extras.bitcoin.template import Template

TRIES = 3
"""The chain may grow between a template and the verdict. The block is then too old."""

TOO_OLD = "inconclusive-not-best-prevblk"
"""Bitcoin Core's answer to such a block (src/rpc/mining.cpp)."""

_CROWD = {b"\x76\xa9\x14" + bytes([byte]) * 20 + b"\x88\xac": 1.0 for byte in range(20)}
"""More addresses than a coinbase has room for. Their kind (P2PKH) also counts as a signature."""


class Readiness(Struct, frozen=True):
    """The block that was judged. `problems` would stop a pool; each says what to do.

    `coinbase_bytes` is the size of its largest coinbase. `warnings` name the checks that were not
    possible, and what a pool would do less well.
    """

    chain: str = ""
    pays: str = ""
    height: int = 0
    reward: int = 0
    problems: tuple[str, ...] = ()
    coinbase_bytes: int = 0
    warnings: tuple[str, ...] = ()


async def check_node(node: RpcNode, address: str) -> Readiness:
    """Have a node judge a block of a pool whose owner has this address."""
    problems: list[str] = []
    try:
        settings = PoolSettings(chain=node.chain, address=address)
        pays = settings.payee.address
    except LocalError as error:
        problems.append(str(error))
        settings, pays = PoolSettings(chain="regtest"), ""  # The rest can be tried without it.
    largest, why = await _test_proposals(node, settings)
    others, warnings = await _check_rights_and_chainwork(node)
    result = Readiness(
        node.chain, pays, problems=tuple(filter(None, (*problems, why, *others))), warnings=warnings
    )
    if largest is None:
        return result
    template, size = largest.template, largest.coinbase.size
    return replace(result, height=template.height, reward=template.reward, coinbase_bytes=size)


async def _check_rights_and_chainwork(node: RpcNode) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Problems and warnings about the user's rights, and about the chain's proof of work."""
    problems: list[str] = []
    warnings: list[str] = []
    unchecked = "the rights of this user, and the node's proof of work"
    try:
        forbidden = [name for name in METHODS if not await node.allows(name)]
        for method in forbidden:
            loss = USEFUL.get(method, "the pool wins no block")
            (problems if method in NEEDED else warnings).append(
                f"this user may not call {method}, so {loss}: add it to the node's rpcwhitelist"
            )
        unchecked = "whether the node leaves Bitcoin's proof of work"
        if "getdeploymentinfo" not in forbidden:
            problems.append(await node.other_work_fault())
    except NonsuchError as error:
        warnings.append(f"doctor cannot check {unchecked}: {error}")
    return tuple(problems), tuple(warnings)


async def _test_proposals(node: RpcNode, settings: PoolSettings) -> tuple[MiningJob | None, str]:
    """The next block with its largest coinbase, and why a pool cannot mine it; empty if it can."""
    largest: MiningJob | None = None
    answer: str | None = None
    try:
        for _ in range(TRIES):
            template = await node.template()
            solo, largest = _solo_job(template, settings), _largest_coinbase_job(template)
            answer = await node.propose(_block_hex(solo)) or await node.propose(_block_hex(largest))
            if answer != TOO_OLD:
                break
    except NonsuchError as error:
        return largest, str(error)
    if answer is None:
        return largest, ""
    return largest, (
        f"the node refuses a block as the pool would build it ({answer}): try again, and if that"
        " does not help, update the node and this program"
    )


def _sample_work(template: Template, tag: bytes) -> Work:
    return Work(0, template, template.timestamp, tag, bytes(MARK_BYTES), _CROWD)


def _solo_job(template: Template, settings: PoolSettings) -> MiningJob:
    """The job of a miner that names no address. Raises `LocalError` if a pool would."""
    work = _sample_work(template, settings.tag_bytes)
    work.check_room()
    return work.job(settings.payee.script)


def _largest_coinbase_job(template: Template) -> MiningJob:
    """A job that many addresses share. Its tag fills the room that their outputs leave."""
    job = _sample_work(template, b"/").job(SHARED.script)
    left = min(job.bytes_left, COINBASE_BYTES[SHARED.script] - job.coinbase.size)
    return _sample_work(template, b"/" * min(1 + left, TAG_BYTES_MAX)).job(SHARED.script)


def _block_hex(job: MiningJob) -> str:
    """The block of a job, without proof of work."""
    template, extranonces = job.template, bytes(job.coinbase.extranonce_bytes)
    version = offered_version(template.version, VERSION_MASK)
    return job.block(job.header(extranonces, template.timestamp, 0, version), extranonces)
