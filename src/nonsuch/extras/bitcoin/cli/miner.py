"""`nonsuch bitcoin miner`: search for any pool that speaks Stratum v1 or V2."""

from __future__ import annotations

import re
import secrets
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from functools import partial
from typing import Annotated

from nonsuch import __version__, reporting
from nonsuch.cli import options, serving
from nonsuch.cli.access import client_tls, parse_address
from nonsuch.cli.node_options import EngineOptions, WatchOptions
from nonsuch.cli.options import argument, flag, option
from nonsuch.cli.serving import Service, new_rng
from nonsuch.errors import LocalError, check_text
from nonsuch.extras.bitcoin.difficulty import format_difficulty
from nonsuch.extras.bitcoin.miner.link import Login
from nonsuch.extras.bitcoin.miner.miner import StratumMiner
from nonsuch.extras.bitcoin.miner.share_counts import MinerStatistics
from nonsuch.extras.bitcoin.pool.payout import validate_user
from nonsuch.extras.bitcoin.stratum import MinerWire
from nonsuch.extras.bitcoin.stratum2.keys import MISSING, SCHEME, PoolAddress, read_key
from nonsuch.live.search_effects import send_capacity
from nonsuch.live.tcp import Address
from nonsuch.node import Wire
from nonsuch.protocols import service_detection
from nonsuch.search.cpu.backends import shares_words
from nonsuch.search.engines.factory import GPU
from nonsuch.support.text.addresses import HostPort
from nonsuch.support.text.formatting import format_count, format_rate

_SCHEMES = {"stratum+tcp": False, "stratum+tcps": True, "stratum+ssl": True, "stratum+tls": True}
"""How pools write their addresses, and which of these mean TLS."""

_MEANT_AS_STRATUM2 = re.compile(r"^\s*[\w+-]*2[\w+-]*://|/9\w{50}")
"""Another scheme with a 2, or a key. The usual advice, to type the host, would drop the key."""

_STRATUM2_USELESS = {
    "password": "Stratum V2 has none; some pools take a difficulty in the user, as in NAME+512",
    **dict.fromkeys(("tls", "tls_ca"), "Stratum V2 has an encryption of its own"),
}


class PoolUnchecked(reporting.Fact, frozen=True):
    """The address has no key, so the miner trusts any pool that answers there."""

    why: str = "the address has no key, so another computer could pose as the pool"
    then: str = "add /KEY to the address"


def miner(
    context: options.Context,
    pool: Annotated[
        str,
        argument("POOL", "Address of the pool: HOST, HOST:PORT or stratum2+tcp://HOST:PORT/KEY"),
    ],
    user: Annotated[str, option("NAME", "User at the pool, often a Bitcoin address")],
    password: Annotated[str, option("TEXT", "Password at the pool, or its options")] = "x",
    difficulty: Annotated[
        float | None, option("NUMBER", "Share difficulty to ask for", usual="the pool's choice")
    ] = None,
    no_version_rolling: Annotated[
        bool, flag("Shares without changed version bits (BIP 310)", "--no-version-rolling")
    ] = False,
    *,
    searching: EngineOptions,
    tls: options.Tls = False,
    tls_ca: options.TlsAuthority = None,
    watching: Annotated[WatchOptions, "every job and share"],
) -> int:
    """The miner searches the jobs of any pool that speaks Stratum, until Ctrl-C.

    An address that begins with stratum2+tcp:// means Stratum V2, which needs the extra `stratum2`.
    If the miner cannot reach the pool, it tries again until it can. The exit code is 2 if the pool
    refuses the user, or does not have the key.

    Example: nonsuch bitcoin miner 192.0.2.7:3333 --user ADDRESS.laptop
    """
    stratum2 = _parse_stratum2_url(pool)
    address, is_secure = (stratum2.host_port, False) if stratum2 else _parse_pool_address(pool)
    wire: Callable[[], Wire] = partial(MinerWire, address.host)
    refused = f"the pool at {address} refuses the user {user!r}; check --user and --password"
    if stratum2:
        options.refuse_useless(context, _STRATUM2_USELESS)
        wire, refused = _encrypted_wire_factory(stratum2), f"cannot mine at {address}"
    check_text(user, "--user")
    validate_user(user)
    check_text(password, "--password")
    # Only some processors gain by it. This one stands for those of a cluster too.
    has_gpu = searching.engine == GPU or searching.device is not None
    rolls = not (no_version_rolling or has_gpu) and shares_words()
    login = Login(user, password, difficulty, f"nonsuch/{__version__}", rolls)
    core = StratumMiner(login, new_rng(), stratum2, serving.origin_seconds())
    secure = client_tls(tls=tls or is_secure, authority=tls_ca)
    ports = _Ports(Address(*address, wire, secure, needed=True))
    log = watching.logger()
    if stratum2 and not stratum2.key:
        log(PoolUnchecked())
    with searching.opened() as engine:
        return Service(
            core,
            log,
            partial(send_capacity, engine=engine, emit=log),
            serving.send_time,
            watching=watching,
            statistics=core.statistics,
            line=lambda now: _status_line(core.statistics(now), address),
            dial=ports,
            engine=engine,
        ).run(refused=refused)


def _parse_stratum2_url(text: str) -> PoolAddress | None:
    """The address of a pool that speaks Stratum V2; None if the text has another scheme."""
    scheme, _, rest = text.strip().partition("://")
    if scheme.lower() != SCHEME:
        if _MEANT_AS_STRATUM2.search(text):
            raise LocalError(f"POOL seems to be for Stratum V2: type {SCHEME}://HOST:PORT/KEY")
        return None
    host_port, _, key = rest.rstrip("/").partition("/")
    address = parse_address(host_port, "POOL", service_detection.STRATUM.port)
    return PoolAddress(*address, read_key(key) if key else b"")


def _encrypted_wire_factory(pool: PoolAddress) -> Callable[[], Wire]:
    try:
        from nonsuch.extras.bitcoin.stratum2.wires import EncryptedMinerWire
    except ImportError:
        raise LocalError(f"this miner cannot speak Stratum V2: {MISSING}") from None
    return partial(EncryptedMinerWire, pool.key, secrets.token_bytes)


def _parse_pool_address(text: str) -> tuple[HostPort, bool]:
    """A pool's address, with or without `stratum+tcp://`, and whether it asks for TLS."""
    scheme, _, rest = text.strip().partition("://")
    has_scheme = scheme in _SCHEMES
    host_port = rest.rstrip("/") if has_scheme else text
    address = parse_address(host_port, "POOL", service_detection.STRATUM.port)
    return address, has_scheme and _SCHEMES[scheme]


class _Ports(Mapping[str, Address]):
    """The pool's address by the name "", and other ports of its host by their numbers."""

    def __init__(self, address: Address) -> None:
        self._address = address

    def __getitem__(self, port: str) -> Address:
        if not port:
            return self._address
        return replace(self._address, port=int(port), needed=False)

    def __iter__(self) -> Iterator[str]:
        return iter(("",))

    def __len__(self) -> int:
        return 1


def _status_line(now: MinerStatistics, address: HostPort) -> str:
    if not now.pool:
        return f"waiting for the pool at {address}"
    if not now.difficulty:
        return f"waiting for a job from {address}"
    parts = [format_rate(now.rate), f"{format_count(now.accepted)} accepted"]
    if refused := now.stale + sum(now.refused.values()):
        parts.append(f"{format_count(refused)} refused")
    parts.append(f"difficulty {format_difficulty(now.difficulty)}")
    if now.best:
        parts.append(f"best {format_difficulty(now.best)}")
    return " · ".join(parts)
