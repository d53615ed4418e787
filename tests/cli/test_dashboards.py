"""Where a dashboard says that it is: an address that those who can reach it can use."""

from __future__ import annotations

import ipaddress
import re
import shlex

import click
import pytest

from nonsuch.cli import join_instructions
from nonsuch.cli.commands import app
from nonsuch.cli.dashboards import DashboardServer
from nonsuch.cli.parameter_types import fill_optional_values
from nonsuch.live.tcp import Address
from nonsuch.networks.pool.web.browser_miners import PoolMining
from nonsuch.networks.pool.wire import PoolWire
from nonsuch.support.system import quoting
from nonsuch.web.access_settings import Access
from nonsuch.web.feed import Feed
from nonsuch.web.fleet import Fleet
from nonsuch.web.mining import Mining
from nonsuch.web.picture import Picture
from nonsuch.web.rows import About

ABOUT = About("pool", title="a pool")


async def told(access: Access, mining: Mining | None = None) -> list[str]:
    """What a dashboard says when it begins."""
    lines: list[str] = []
    dashboards = DashboardServer(access, 0, lines.append)
    served = await dashboards.open(Feed(Picture(ABOUT)), Fleet(ABOUT), mining)
    dashboards.announce(served)
    await served.close()
    return lines


@pytest.mark.parametrize("host", ["0.0.0.0", ""])
async def test_one_for_all_machines_names_an_address_and_answers_there(host: str) -> None:
    access = Access(host, token="open sesame")
    first, *_, last = await told(access)
    found = re.fullmatch(r"dashboard  http://(.+):\d+/", first)
    assert found is not None
    assert not ipaddress.ip_address(found[1]).is_unspecified
    assert access.has_name(found[1])
    assert "?token=" in last


async def test_one_for_this_machine_says_how_to_let_others_in() -> None:
    address, remark = await told(Access())
    assert re.fullmatch(r"dashboard  http://127\.0\.0\.1:\d+/", address)
    assert "only this machine can open it; --host 0.0.0.0 --token-file FILE lets" in remark


@pytest.mark.parametrize(
    ("params", "options"),
    [
        ({"host": "127.0.0.1"}, "--host 0.0.0.0 --token-file FILE"),
        ({"host": "0.0.0.0"}, "--token-file FILE"),  # the node itself is open: a coordinator
        ({"address": "0.0.0.0:5000"}, "--token-file FILE"),  # a gossip miner
    ],
)
async def test_only_the_options_that_are_missing_are_named(
    params: dict[str, str], options: str
) -> None:
    context = click.Context(app())
    context.params = dict(params)
    with context:
        _address, remark = await told(Access())
    assert remark.strip() == f"only this machine can open it; {options} lets others in"


@pytest.mark.parametrize(
    ("typed", "command"),
    [
        ("up --control -t 2 --no-traffic --host localhost", "--threads 2 --control --no-traffic"),
        (
            "up --sim --speed 1e2 --alias 'my pc' --alias b",
            "--sim --speed 100.0 --alias 'my pc' --alias b",
        ),
        ("up --token-file 'my token'", "--token-file 'my token'"),
        ("pool --dashboard --insecure", "--dashboard"),
        ("pool --dashboard 80 --token-file a", "--token-file a --dashboard 80"),
    ],
)
def test_the_command_that_lets_others_in_has_all_options_of_this_one(
    typed: str, command: str
) -> None:
    name, *arguments = shlex.split(typed)
    group = app()
    assert isinstance(group, click.Group)
    above = click.Context(group, info_name="nonsuch")
    found = group.get_command(above, name)
    assert found is not None
    context = found.make_context(name, fill_optional_values(arguments), parent=above)
    opened = f"nonsuch {name} {quoting.join(shlex.split(command))} --host 0.0.0.0"
    if name == "up" or "--token-file" in typed:
        assert join_instructions.public_command(context, makes_token=name == "up") == opened
    else:
        line = join_instructions.public_command(context, makes_token=False)
        assert line == f"nonsuch token pool.token\n{opened} --token-file pool.token"


async def test_one_behind_a_proxy_is_open_to_others_already() -> None:
    _address, remark = await told(Access(names=("pool.example",), token="open sesame"))
    assert "?token=" in remark


async def test_the_link_for_other_devices_is_told_if_they_can_open_it() -> None:
    """No device calls here, so the pool need not run."""
    pool = Address("127.0.0.1", 1, lambda: PoolWire(accepts_puzzles=True))
    access = Access("0.0.0.0", token="open sesame")
    lines = await told(access, PoolMining(pool))
    (link,) = [line for line in lines if line.startswith("mining ")]
    assert re.fullmatch(rf"mining     http://\S+:\d+/mine\?key={access.mining_key}", link)
    assert not [line for line in await told(Access(), PoolMining(pool)) if "/mine" in line]
    assert not [line for line in await told(access) if "/mine" in line]
