"""Files and lists of other nodes, as people save and type them."""

from __future__ import annotations

from pathlib import Path

import pytest

from nonsuch.cli import neighbours
from nonsuch.cli.neighbours import read_addresses
from nonsuch.errors import LocalError
from nonsuch.faces.com402 import Miner

PLAIN = "2\nB 6001\nC 192.0.2.7:6002\n"
HOSTS = "lab:6001\n192.0.2.7:6002\n[fd00::7]:6003\n127.0.0.1:6004\n"


def read_neighbours(path):
    return neighbours.read_neighbours(path, 6000)


@pytest.mark.parametrize(
    "content",
    [
        PLAIN.encode(),
        PLAIN.encode("utf-8-sig"),
        PLAIN.encode("utf-16"),
        PLAIN.replace("\n", "\r\n").encode(),
        PLAIN.replace(" ", "\t").encode(),
        PLAIN.replace("\n", " \n\n").encode(),
    ],
    ids=["plain", "mark", "utf-16", "windows", "tabs", "blank lines"],
)
def test_one_file_means_the_same_however_it_was_saved(content, tmp_path):
    config = tmp_path / "a.config"
    config.write_bytes(content)
    assert [(each.name, str(each.address)) for each in read_neighbours(config)] == [
        ("B", "127.0.0.1:6001"),
        ("C", "192.0.2.7:6002"),
    ]


def test_a_line_may_be_a_plain_address(tmp_path):
    (config := tmp_path / "a.config").write_text("2\n192.0.2.7:6002\nB@lab:6001\n")
    found = [(each.name, str(each.address)) for each in read_neighbours(config)]
    assert found == [("", "192.0.2.7:6002"), ("B", "lab:6001")]


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("", "has no address: write one HOST:PORT in each line"),
        ("# lab:6001", "has no address"),
        ("\nlab:6001 lab:6002", "line 2 must be HOST:PORT, 'ID PORT' or"),
        ("lab:6001 6002", "line 1 must be HOST:PORT"),
        ("192.0.2.7 192.0.2.8", "line 1 must be HOST:PORT"),
        ("lab home", "line 1 must be HOST:PORT"),
        ("lab:6001\nlab:70000", "line 2: the address of a neighbour is HOST:PORT"),
        ("lab,6001", "line 1 must be HOST:PORT"),
        ("2\nB 6001", "line 1: the number of neighbours is 2, but the file names 1"),
        ("65", "line 1: the number of neighbours is 65, but the file names 0"),
        ("1\n\nB", "line 3 must be HOST:PORT, 'ID PORT' or 'ID HOST:PORT', not 'B'"),
        ("lab;6001", "line 1 must be HOST:PORT"),
        ("host,port\n192.0.2.7,6001", "not 'host,port'; put # before a title"),
        ("6002,192.0.2.7,6001", "line 1 must be HOST:PORT"),
        ("192.0.2.7,6001,192.0.2.8,6002", "line 1 must be HOST:PORT"),
        ("; lab:6001", "line 1 must be HOST:PORT"),
        ("-- lab:6001", "line 1 must be HOST:PORT"),
        ("1\nB host:port", "line 2: the address of B is HOST:PORT"),
        ("1\nB 6001" + "\n" * 2**16, "more than 65536 bytes"),
    ],
)
def test_an_error_names_the_line_and_what_to_write(text, words, tmp_path):
    config = tmp_path / "a.config"
    config.write_text(text)
    with pytest.raises(LocalError) as error:
        read_neighbours(config)
    assert words in str(error.value)


@pytest.mark.parametrize(
    ("typed", "place"),
    [("B@6001", "127.0.0.1:6001"), ("B@192.0.2.7:1", "192.0.2.7:1"), ("B@[::1]:7", "[::1]:7")],
)
def test_a_single_neighbour_needs_no_file(typed, place):
    assert [(each.name, str(each.address)) for each in read_neighbours(Path(typed))] == [
        ("B", place)
    ]


@pytest.mark.parametrize(
    ("typed", "expected"),
    [
        ("B@6001,C@6002", [("B", 6001), ("C", 6002)]),
        ("B@[::1]:6001, C@localhost:6002,", [("B", 6001), ("C", 6002)]),
        ("Lee,Ann@6001", [("Lee,Ann", 6001)]),
    ],
)
def test_a_list_loses_no_neighbour(typed, expected):
    assert [(name, address.port) for name, address in read_neighbours(Path(typed))] == expected


@pytest.mark.parametrize(
    ("typed", "address"),
    [
        ("6001", "127.0.0.1:6001"),
        ("lab.example:6001", "lab.example:6001"),
        ("192.0.2.7", "192.0.2.7:6000"),
        ("localhost", "localhost:6000"),
        ("[fd00::a]:6001", "[fd00::a]:6001"),
        ("fd00::a", "[fd00::a]:6000"),
    ],
)
def test_a_neighbour_needs_no_id(typed, address):
    assert [(name, str(at)) for name, at in read_neighbours(Path(typed))] == [("", address)]
    assert [name for name, _ in read_neighbours(Path(f"{typed},C@6002,6003"))] == ["", "C", ""]


@pytest.mark.parametrize("typed", ["B@lab,C@6002", "6001,lab", "lab"])
def test_the_name_of_a_host_needs_a_port(typed):
    with pytest.raises(LocalError, match=r"HOST:\]?PORT"):
        read_neighbours(Path(typed))


@pytest.mark.parametrize(
    ("name", "warns"),
    [("lab.example", True), ("node.1", False), ("7", False), ("1001", False)],
)
def test_an_id_that_is_like_a_host_stays_an_id(name, warns, tmp_path, capsys):
    config = tmp_path / "a.config"
    config.write_text(f"1\n{name} 6001")
    assert read_neighbours(config) == [(name, ("127.0.0.1", 6001))]
    assert (f"write 'ID {name}:6001'" in capsys.readouterr().err) == warns


def test_a_file_whose_name_is_like_an_address_stays_a_file(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in ("B@6001", "6001"):
        Path(name).write_text("0")
        assert read_neighbours(Path(name)) == []
    with pytest.raises(LocalError, match=r"cannot read B@home\.txt"):
        read_neighbours(Path("B@home.txt"))


@pytest.mark.parametrize(
    "content",
    [
        HOSTS.encode(),
        HOSTS.encode("utf-16"),
        f"# the lab\n\n{HOSTS}".replace("\n", "\r\n").encode("utf-8-sig"),
        f"# the lab\n4 # nodes\n{HOSTS}".encode(),
        HOSTS.replace("\n", "\t# Ann, Ben\n").encode(),
        HOSTS.replace("\n", "#Ann\n").encode(),
        f"// lab:1\n//lab:2\n{HOSTS}".replace("\n", " // Ann\n").encode(),
        HOSTS.replace("\n", ",\n").encode(),
        HOSTS.replace("\n", ", ").encode(),
        ("4\n" + HOSTS.replace("\n", ", ")).encode(),
        HOSTS.replace("127.0.0.1:", "").encode(),
    ],
)
def test_all_commands_read_the_same_plain_list(content, tmp_path):
    (file := tmp_path / "hosts").write_bytes(content)
    assert [str(node.address) for node in read_neighbours(file)] == HOSTS.split()
    assert [str(address) for address in read_addresses([str(file)], "NODE", 1)] == HOSTS.split()


def test_without_a_count_a_name_before_a_port_may_be_a_host(tmp_path, capsys):
    (file := tmp_path / "hosts").write_text("node#1 6001\nC lab:6002\n")
    assert read_neighbours(file) == [("node#1", ("127.0.0.1", 6001)), ("C", ("lab", 6002))]
    assert capsys.readouterr().err.count("for another machine") == 1


def test_a_file_is_not_a_host_but_a_folder_or_an_address_is(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("hosts").write_text("5001\nlab\nlab:5000\n")
    Path("5002").write_text("a log")
    Path("miner").mkdir()
    found = [str(address) for address in read_addresses(["hosts", "5002", "miner"], "NODE", 5000)]
    assert found == ["127.0.0.1:5001", "lab:5000", "127.0.0.1:5002", "miner:5000"]


@pytest.mark.parametrize("name", ["peers.txt", "PEERS.CSV", "lab/peers"])
def test_a_missing_file_is_not_a_host(name, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with pytest.raises(LocalError, match="cannot read"):
        Miner("127.0.0.1", miners=name)


@pytest.mark.parametrize("command", ["gossip 127.0.0.1", "race send text", "peer A 0"])
def test_each_command_with_a_list_reads_a_file(command, run, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("hosts").write_text("# the lab\n127.0.0.1:70000\n")
    assert "hosts, line 2: the address" in run(*command.split(), "hosts").errors


@pytest.mark.parametrize("count", ["", "1\n"])
@pytest.mark.parametrize("separator", [",", ";", "\t", " ", ", ", '","'])
@pytest.mark.parametrize("name", ["", "B", "7"])
@pytest.mark.parametrize("host", ["192.0.2.7", "localhost", "fd00::7", "[fd00::7]"])
def test_a_host_and_its_port_may_be_two_fields(host, name, separator, count, tmp_path):
    (file := tmp_path / "hosts").write_text(
        count + separator.join([name, host, "6001"][not name :])
    )
    assert read_neighbours(file) == [(name, (host.strip("[]"), 6001))]
    assert read_addresses([str(file)], "NODE", 1) == [(host.strip("[]"), 6001)]


@pytest.mark.parametrize("count", ["", "1\n"])
@pytest.mark.parametrize("name", ["B", "1", "1001", "20261234", "Lee,Ann"])
@pytest.mark.parametrize("address", ["6001", "127.0.0.1:6001"])
def test_each_form_of_the_manual_takes_each_id(address, name, count, tmp_path):
    (file := tmp_path / "hosts").write_text(f"{count}{name} {address}")
    assert read_neighbours(file) == [(name, ("127.0.0.1", 6001))]
    assert read_neighbours(Path(f"{name}@{address}")) == [(name, ("127.0.0.1", 6001))]


@pytest.mark.parametrize(
    "command", ["gossip 5000 {},6001", "race send x {} 6001", "peer A 0 {},6001"]
)
def test_a_typed_host_before_a_port_is_refused(command, run):
    errors = run(*command.format("127.0.0.2").split()).errors
    assert "type 127.0.0.2:6001 for one node" in " ".join(errors.split())
