"""Lines that come while something runs."""

from __future__ import annotations

import asyncio
import codecs
import os
from pathlib import Path

import pytest

from nonsuch import LocalError
from nonsuch.cli.input_lines import LINE_BYTES_MAX, read_lines, read_texts


async def all_lines(descriptor: int) -> list[bytes]:
    return [line async for line in read_lines(descriptor)]


async def test_lines_of_a_file_without_their_ends(tmp_path: Path) -> None:
    file = tmp_path / "lines"
    file.write_bytes(b"one\ntwo\r\n\nlast without an end")
    descriptor = os.open(file, os.O_RDONLY)
    assert await all_lines(descriptor) == [b"one", b"two", b"", b"last without an end"]


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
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
    (line,) = await collected
    assert LINE_BYTES_MAX < len(line) <= 2 * LINE_BYTES_MAX + 1


@pytest.mark.posix  # Its pipe must not block, which is not tried on Windows.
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


async def test_a_carriage_return_ends_a_line_at_once_and_takes_its_line_feed() -> None:
    reading, writing = os.pipe()
    lines = read_lines(reading)
    for piece, line in ((b"one\r", b"one"), (b"\ntwo\r", b"two"), (b"three\n", b"three")):
        os.write(writing, piece)
        assert await anext(lines) == line
    os.close(writing)
    assert [line async for line in lines] == []


async def texts_of(folder, content, file="-", **options):
    """The lines that are read, and the reasons for the others."""
    (path := folder / "lines").write_bytes(content)
    reasons: list[str] = []
    with path.open("rb") as opened:
        texts = read_texts(opened.fileno(), reasons.append, file, **options)
        return [text async for text in texts], reasons


async def data_of(folder, content, file="-"):
    texts, reasons = await texts_of(folder, content, file, keeps_bytes=True)
    assert reasons == []
    return [text.encode(errors="surrogateescape") for text in texts]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("end", ["\n", "\r\n", "\r", "\r\r\n"])
async def test_texts_do_not_depend_on_how_they_were_saved(tmp_path, encoding, end, caplog):
    lines = ["José", " two\twords ", "a\u2028b\x85c"]
    content = (end.join(lines) + end).encode(encoding)
    assert await texts_of(tmp_path, content) == (lines, [])
    assert await data_of(tmp_path, content) == [line.encode() for line in lines]
    assert caplog.messages == []


@pytest.mark.parametrize("end", [b"\n", b"\r\n"])
@pytest.mark.parametrize(
    "lines",
    [
        pytest.param([b"Jos\xe9", b"Ann", b"\xa0", b"K\xc3\xa4se \xff"], id="Latin-1"),
        pytest.param([b"\x80", b"\xff\xfea\x00", b"\xef\xbb\xbf\xff"], id="like marks"),
        pytest.param([b"a\x00b\x00\r\x00", b"\x00"], id="UTF-16 without a mark"),
        pytest.param([b"PK\x03\x04\x14\0", b"\xed\xa0\x80"], id="like a workbook"),
        pytest.param([bytes(range(254, 10, -1))] * 600, id="CR in lines that cross two reads"),
    ],
)
async def test_lines_that_are_not_text_can_keep_their_bytes(tmp_path, caplog, lines, end):
    assert await data_of(tmp_path, end.join(lines)) == lines
    (warning,) = caplog.messages
    assert warning.startswith("line 1 of standard input is not UTF-8 text")


async def test_the_mark_of_a_second_file_in_a_pipe_is_no_part_of_its_line(tmp_path):
    content = "one\n".encode("utf-8-sig") + "two\n".encode("utf-8-sig")
    assert await texts_of(tmp_path, content) == (["one", "two"], [])


async def test_a_line_in_another_encoding_is_refused_with_its_number_and_advice(tmp_path):
    texts, (reason,) = await texts_of(tmp_path, "Ann\r\n \t\r\nJosé\r\nBen".encode("cp1252"))
    assert texts == ["Ann", "Ben"]
    assert reason.startswith("line 3 of standard input is not UTF-8 text: byte 3 is 0xe9")
    assert reason.endswith("Windows-1252): save it as UTF-8")


async def test_a_line_is_not_read_in_the_systems_code_page(tmp_path, monkeypatch):
    monkeypatch.setattr("locale.getencoding", lambda: "cp1252")
    assert (await texts_of(tmp_path, b"Jos\xe9", "names.txt"))[0] == []
    assert await data_of(tmp_path, b"Jos\xe9", "names.txt") == [b"Jos\xe9"]


@pytest.mark.parametrize(
    ("content", "words"),
    [
        ("one\r\ntwo\r\n".encode("utf-16-le"), "UTF-16 without a byte-order mark"),
        ("one\ntwo\n".encode("utf-16-be"), "UTF-16 without a byte-order mark"),
        ("one\ntwo\n".encode("utf-32"), "UTF-32"),
        (b"PK\x03\x04\x14\0\6\0\nxl/workbook.xml\n\xff", "is a workbook or document"),
    ],
)
async def test_no_part_of_a_file_that_is_not_text_is_read(tmp_path, content, words):
    texts, (reason,) = await texts_of(tmp_path, content)
    assert texts == []
    assert words in reason


@pytest.mark.parametrize("size", [LINE_BYTES_MAX + 1, 2 * LINE_BYTES_MAX + 5])
async def test_the_end_of_a_line_that_is_too_long_is_not_another_line(tmp_path, size):
    texts, reasons = await texts_of(tmp_path, b"x" * size + b"\nnext\n")
    assert texts == ["next"]
    assert reasons == [f"line 1 of standard input has more than {LINE_BYTES_MAX} bytes: shorten it"]
