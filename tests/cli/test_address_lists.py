"""A list with commas is read as a list, or refused; it never passes for one address."""

import pytest

from nonsuch.cli.access import without_key
from nonsuch.cli.dashboards import PageOptions
from nonsuch.cli.parameter_types import parameters_of
from nonsuch.errors import LocalError
from nonsuch.support.text.addresses import parse_url
from tests.helpers.ports import free_ports


@pytest.mark.parametrize("command", ["ask 1,2 pb", "agent 1,2", "pool --host 127.0.0.1,::1"])
def test_an_argument_for_one_address_refuses_a_list(run, command):
    assert "must be one address, without commas" in run(*command.split()).errors


@pytest.mark.parametrize(
    "typed",
    ["a@7270,b@7271", "a@lab:1, b@home", "k@lab,k@home", "7270,k@7271", "lab?key=a,home?key=b"],
)
def test_the_first_pool_of_a_list_is_not_taken_for_a_key(typed):
    with pytest.raises(LocalError, match="type only one address"):
        without_key(typed)


@pytest.mark.parametrize("typed", ["a@lab:1,b@home:2", "http://lab/hook,http://home/hook"])
def test_a_list_of_urls_is_refused(typed):
    with pytest.raises(LocalError, match="type only one address"):
        parse_url(typed, {"http": 80}, "invalid")


def test_keys_and_paths_may_have_commas():
    assert without_key("p@ss,word@lab") == ("lab", "p@ss,word")
    assert parse_url("http://ann:12,3@lab/a,b?tags=c,d", {"http": 80}, "invalid").path == "/a,b"


def test_a_dashboard_takes_a_list_of_aliases():
    (alias,) = (each for each in parameters_of(PageOptions) if each.name == "alias")
    assert alias.read(("a,b", "c")) == ["a", "b", "c"]


def test_race_send_tries_each_node_of_a_list(run):
    first, second = free_ports(2)
    errors = run("race", "send", "text", f"{first},{second}").errors
    assert f"127.0.0.1:{first}" in errors
    assert f"127.0.0.1:{second}" in errors
