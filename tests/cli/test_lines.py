"""Lines that come while something runs."""

from __future__ import annotations

import asyncio
import codecs
import os
from pathlib import Path

import pytest

from nonsuch import LocalError
from nonsuch.cli.input_lines import LINE_BYTES_MAX, read_lines


async def all_lines(descriptor: int) -> list[bytes]:
    return [line async for line in read_lines(descriptor)]


async def test_lines_of_a_file_without_their_ends(tmp_path: Path) -> None:
    file = tmp_path / "lines"
    file.write_bytes(b"one\ntwo\r\n\nlast without an end")
    descriptor = os.open(file, os.O_RDONLY)
    assert await all_lines(descriptor) == [b"one", b"two", b"", b"last without an end"]


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-32"])
async def test_lines_of_a_file_with_a_byte_order_mark_are_those_of_a_clean_one(
    tmp_path: Path, encoding: str
) -> None:
    file, lines = tmp_path / "lines", ["ein Käse", "", "zwei 🧀"]
    file.write_bytes("\r\n".join(lines).encode(encoding))
    assert await all_lines(os.open(file, os.O_RDONLY)) == [line.encode() for line in lines]


async def test_lines_in_no_declared_encoding_are_the_bytes_that_came(tmp_path: Path) -> None:
    file = tmp_path / "lines"
    for content in (b"K\xe4se\n\x00\xff", b"\xff", b"\xff\n\xfe", b"\xef\xbb", b""):
        file.write_bytes(content)
        assert b"\n".join(await all_lines(os.open(file, os.O_RDONLY))) == content


async def test_a_pipe_in_utf_16_is_read_as_it_comes() -> None:
    reading, writing = os.pipe()
    lines = read_lines(reading)
    text = codecs.BOM_UTF16_LE + "first 🧀\nsecond\n".encode("utf-16-le")
    for number in range(len(text) - 14):
        os.write(writing, text[number : number + 1])
    assert await anext(lines) == "first 🧀".encode()
    os.write(writing, text[-14:-1])
    os.close(writing)
    with pytest.raises(LocalError, match="UTF-16 but is not: truncated data; save it as UTF-8"):
        await anext(lines)


async def test_a_line_comes_as_soon_as_it_is_there_and_in_pieces() -> None:
    reading, writing = os.pipe()
    lines = read_lines(reading)
    os.write(writing, b"fir")
    os.write(writing, b"st\nsec")
    assert await anext(lines) == b"first"
    os.write(writing, b"ond\n")
    assert await anext(lines) == b"second"
    os.close(writing)
    assert [line async for line in lines] == []


async def test_a_line_without_end_does_not_fill_the_memory() -> None:
    reading, writing = os.pipe()
    collected = asyncio.ensure_future(all_lines(reading))
    data = b"x" * (3 * LINE_BYTES_MAX + 5)
    await asyncio.to_thread(os.write, writing, data)
    os.close(writing)
    pieces = await collected
    assert b"".join(pieces) == data
    assert max(map(len, pieces)) <= 2 * LINE_BYTES_MAX


@pytest.mark.posix  # Pipes always block on Windows before Python 3.12.
async def test_more_lines_than_anybody_wants_wait_where_they_are() -> None:
    reading, writing = os.pipe()
    os.set_blocking(writing, False)
    lines = read_lines(reading)
    count = 0
    try:
        while True:
            # A pipe holds some 64 KiB; behind it, only so many lines are read ahead.
            os.write(writing, b"%07d\n" % count)
            count += 1
    except BlockingIOError:
        pass
    got = [await anext(lines) for _ in range(1000)]
    assert got == [b"%07d" % number for number in range(1000)]
    os.close(writing)
