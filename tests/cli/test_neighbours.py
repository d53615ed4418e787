"""A peer's configuration file, as people save it."""

from __future__ import annotations

import pytest

from nonsuch.errors import LocalError
from nonsuch.networks.peer.cli.neighbours import read_neighbours

PLAIN = "2\nB 6001\nC 192.0.2.7:6002\n"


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
    assert [(each.name, str(each.place)) for each in read_neighbours(config)] == [
        ("B", "127.0.0.1:6001"),
        ("C", "192.0.2.7:6002"),
    ]


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("", "is empty: write the number of neighbours"),
        ("\nB 6001", "line 2 must be the number of neighbours, not 'B 6001'"),
        ("2\nB 6001", "line 1: the number of neighbours is 2, but the file names 1"),
        ("65", "line 1: a peer has at most 64 neighbours, not 65"),
        ("1\n\nB", "line 3 must be 'ID PORT' or 'ID HOST:PORT', not 'B'"),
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
