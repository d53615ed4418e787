"""A recording is what was observed; one that was cut or damaged is what can still be read."""

from __future__ import annotations

import asyncio
import gzip
import sys
import zipfile
import zlib
from collections.abc import Callable
from pathlib import Path

import msgspec
import pytest

from nonsuch.errors import LocalError
from nonsuch.web import recording as module
from nonsuch.web.observations import Observation
from nonsuch.web.recording import FORMAT, Recorder, Recording, RecordingHeader, read_recording
from tests.live.disks import create_with_room, is_private

HEADER = RecordingHeader(FORMAT, 1, "pool", "a pool", 100.0)


def observations(count: int) -> list[Observation]:
    return [
        Observation(100.0 + number / 10, "a", "worked", {"number": number, "text": "x" * 20})
        for number in range(count)
    ]


def all_of(recording: Recording) -> list[Observation]:
    return [recording[number] for number in range(len(recording))]


async def recorded(path: Path, some: list[Observation]) -> None:
    recorder = Recorder(path, "pool", "a pool", 100.0)
    for observation in some:
        recorder.add(observation)
    await recorder.close()


async def recorded_in_parts(path: Path, *parts: list[Observation]) -> list[int]:
    """Where the header ends, and each part."""
    recorder = Recorder(path, "pool", "a pool", 100.0)
    ends = [recorder._file.tell()]
    for part in parts:
        for observation in part:
            recorder.add(observation)
        await all_written(recorder)
        ends.append(recorder._file.tell())
    await recorder.close()
    return ends


async def all_written(recorder: Recorder) -> None:
    """Wait until the recorder has written its lines. It sends no signal then."""
    while recorder._lines or recorder._writing is not None:  # noqa: ASYNC110
        await asyncio.sleep(0)


def written(path: Path, *lines: bytes) -> Path:
    """A file of these lines, as gzip has it."""
    path.write_bytes(gzip.compress(b"".join(line + b"\n" for line in lines)))
    return path


def read_or_refused(path: Path) -> Recording | None:
    try:
        return read_recording(path)
    except LocalError:
        return None


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "folder" / "run.nonsuch"


async def test_what_was_observed_is_read_back(path: Path) -> None:
    some = observations(1000)
    await recorded(path, some)
    recording = read_recording(path)
    assert all_of(recording) == some
    assert (recording.header, recording.damage) == (HEADER, "")
    assert (recording.begin, recording.end) == (100.0, some[-1].at)


async def test_an_empty_recording_is_one(path: Path) -> None:
    await recorded(path, [])
    recording = read_recording(path)
    assert (len(recording), recording.begin, recording.end) == (0, 100.0, 100.0)


async def test_what_was_written_can_be_read_while_it_goes_on(
    path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # As after a kill -9 now: nothing has been closed.
    monkeypatch.setattr(module, "WRITE_SECONDS", 0.0)
    some = observations(50)
    recorder = Recorder(path, "pool", "a pool", 100.0)
    for observation in some:
        recorder.add(observation)
        await asyncio.sleep(0)
    await all_written(recorder)
    recording = read_recording(path)
    assert all_of(recording) == some
    assert recording.damage.endswith("ends too early; the 50 observations before are used")
    await recorder.close()
    assert read_recording(path).damage == ""


async def test_a_file_that_is_there_is_not_written_over(path: Path) -> None:
    await recorded(path, observations(3))
    with pytest.raises(LocalError, match="exists already"):
        Recorder(path, "pool", "a pool", 100.0)
    assert len(read_recording(path)) == 3


async def test_a_recording_is_for_its_owner_alone(tmp_path: Path) -> None:
    path = tmp_path / "new" / "run"
    await recorded(path, observations(3))
    assert is_private(path.parent)
    assert is_private(path)


async def test_a_recording_where_nothing_can_be_written(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    with pytest.raises(LocalError, match="cannot record to"):
        Recorder(tmp_path / "file" / "run", "pool", "a pool", 100.0)


async def test_a_recording_has_a_longest_length(
    path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module, "BYTES_MAX", 5_000)
    told: list[str] = []
    recorder = Recorder(path, "pool", "a pool", 100.0, failed=told.append)
    for observation in observations(1000):
        recorder.add(observation)
    await recorder.close()
    assert told == [f"the recording {path} has ended: it has reached its largest size"]


async def test_a_disk_that_does_not_answer_ends_a_recording(
    path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module, "LINES_WAITING_MAX", 100)
    told: list[str] = []
    recorder = Recorder(path, "pool", "a pool", 100.0, failed=told.append)
    for observation in observations(1000):
        recorder.add(observation)
    assert told == [f"the recording {path} has ended: the disk is too slow"]
    await recorder.close()


@pytest.mark.parametrize(
    "theirs", [pytest.param(None, marks=pytest.mark.posix), b"another recording"]
)
async def test_a_recording_that_is_deleted_or_overwritten_ends_with_a_sentence(path, theirs):
    told = []
    recorder = Recorder(path, "pool", "a pool", 100.0, failed=told.append)
    if theirs is None:
        path.unlink()
    else:
        path.write_bytes(theirs)
    for observation in observations(3):
        recorder.add(observation)
    await recorder.close()
    assert "another program has deleted, replaced or changed the file" in told[0]
    assert theirs is None or path.read_bytes() == theirs


async def test_a_full_disk_ends_a_recording(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """At its beginning, in its middle, and with the last lines."""
    monkeypatch.setattr(module, "create_private", create_with_room(0))
    with pytest.raises(LocalError, match=r"cannot record to .*: No space left on device"):
        Recorder(path, "pool", "a pool", 100.0)
    monkeypatch.setattr(module, "create_private", create_with_room(500))
    for place, seconds, said in (
        (path, 0.0, "has ended: No space"),
        (path.with_suffix(".2"), 60.0, "was not written: No space"),
    ):
        monkeypatch.setattr(module, "WRITE_SECONDS", seconds)
        told: asyncio.Queue[str] = asyncio.Queue()
        recorder = Recorder(place, "pool", "a pool", 100.0, failed=told.put_nowait)
        for observation in observations(1000):
            recorder.add(observation)
        if not seconds:
            assert said in await told.get()
        await recorder.close()
        if seconds:
            assert said in await told.get()
        assert told.empty()
        assert read_recording(place).damage


def test_a_recording_that_is_cut_has_all_whole_parts(
    path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module, "WRITE_SECONDS", 0.0)
    some = observations(30)
    ends = asyncio.run(recorded_in_parts(path, some[:10], some[10:20], some[20:]))
    data = path.read_bytes()
    for length in sorted({*range(0, len(data), 7), *ends, *(end - 1 for end in ends)}):
        path.write_bytes(data[:length])
        recording = read_or_refused(path)
        assert recording is not None or length < ends[0]
        if recording is not None:
            assert all_of(recording) == some[: 10 * sum(end <= length for end in ends[1:])]
            assert "ends too early" in recording.damage


def test_a_changed_byte_costs_what_was_written_with_it(
    path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module, "WRITE_SECONDS", 0.0)
    some = observations(30)
    ends = asyncio.run(recorded_in_parts(path, some[:10], some[10:20], some[20:]))
    data = path.read_bytes()
    for place in range(ends[0], ends[-1], 7):
        path.write_bytes(data[:place] + bytes([data[place] ^ 0x55]) + data[place + 1 :])
        recording = read_recording(path)
        # Some bytes of a member's head have no meaning for its text, such as the time.
        if recording.damage:
            assert all_of(recording) == some[: 10 * sum(end <= place for end in ends[1:])]
            assert "damaged part" in recording.damage or "ends too early" in recording.damage
        else:
            assert all_of(recording) == some


def test_a_changed_byte_in_an_earlier_release_costs_what_follows_it(path: Path) -> None:
    """It wrote one stream with a checksum at its end, and flushed it every second."""
    some = observations(30)
    packer = zlib.compressobj(wbits=16 + zlib.MAX_WBITS)
    data, ends = b"", []
    for lines in ([HEADER], some[:10], some[10:20], some[20:]):
        data += packer.compress(b"".join(msgspec.json.encode(line) + b"\n" for line in lines))
        data += packer.flush(zlib.Z_SYNC_FLUSH)
        ends.append(len(data))
    path.parent.mkdir()
    path.write_bytes(data + packer.flush())
    assert (all_of(read_recording(path)), read_recording(path).damage) == (some, "")
    for place in range(ends[0], ends[-1], 7):
        path.write_bytes(data[:place] + bytes([data[place] ^ 0x55]) + data[place + 1 :])
        recording = read_recording(path)
        count = 10 * sum(end <= place for end in ends[1:])
        assert all_of(recording)[:count] == some[:count]
        assert recording.damage


def test_lines_that_are_no_observations_are_left_out(path: Path) -> None:
    path.parent.mkdir()
    good = [msgspec.json.encode(each) for each in observations(2)]
    bad = [
        b"",
        b" \r",
        b"[" * 5000,
        b'{"at": 1e999, "node": "", "fact": ""}',
        b'{"at": 1}',
        b"\xff",
    ]
    recording = read_recording(written(path, msgspec.json.encode(HEADER), good[0], *bad, good[1]))
    assert all_of(recording) == observations(2)
    assert recording.damage == f"{path}: 4 of its lines are not observations; the other 2 are used"


def test_times_that_go_back_are_held(path: Path) -> None:
    path.parent.mkdir()
    times = (105.0, 104.9, 106.0)
    lines = [msgspec.json.encode(Observation(at, "a", "x")) for at in times]
    recording = read_recording(written(path, msgspec.json.encode(HEADER), *lines))
    assert list(recording.times) == [105.0, 105.0, 106.0]


@pytest.mark.parametrize(
    "data",
    [
        b"",
        b"Your transaction data",
        gzip.compress(b""),
        gzip.compress(b"hello\n"),
        gzip.compress(b'{"format": "another", "version": 1}\n'),
        gzip.compress(msgspec.json.encode({**msgspec.to_builtins(HEADER), "format": "x"}) + b"\n"),
        gzip.compress(b"[" * 100_000 + b"\n"),
    ],
    ids=range(7),
)
def test_a_file_that_is_no_recording_is_refused(tmp_path: Path, data: bytes) -> None:
    path = tmp_path / "file"
    path.write_bytes(data)
    with pytest.raises(LocalError, match="is not a recording of nonsuch"):
        read_recording(path)


def test_a_recording_of_a_plug_in_that_is_missing_names_it(tmp_path: Path) -> None:
    header = msgspec.json.encode(msgspec.structs.replace(HEADER, network="tiny"))
    (tmp_path / "file").write_bytes(gzip.compress(header + b"\n"))
    with pytest.raises(LocalError, match="shows the network 'tiny': install its plug-in"):
        read_recording(tmp_path / "file")


def test_a_zip_archive_is_named(tmp_path: Path) -> None:
    path = tmp_path / "recording.zip"
    with zipfile.ZipFile(path, "w") as archive:
        archive.writestr("recording", "{}")
    with pytest.raises(LocalError, match="it is a zip archive, so unpack it first"):
        read_recording(path)


def test_a_recording_of_a_newer_kind_is_refused(tmp_path: Path) -> None:
    header = msgspec.structs.replace(HEADER, version=2)
    with pytest.raises(LocalError, match="a newer version"):
        read_recording(written(tmp_path / "file", msgspec.json.encode(header)))


@pytest.mark.parametrize(
    "saved",
    [
        lambda text: text.encode(),
        lambda text: text.rstrip("\n").encode(),
        lambda text: text.replace("\n", "\r\n").encode("utf-8-sig"),
        lambda text: text.encode("utf-16"),
        lambda text: gzip.compress(text[:1000].encode()) + gzip.compress(text[1000:].encode()),
    ],
    ids=["unpacked", "without the last line feed", "Windows", "PowerShell", "two parts"],
)
def test_a_recording_opens_however_it_was_saved(path: Path, saved: Callable[[str], bytes]) -> None:
    some = observations(2000)
    asyncio.run(recorded(path, some))
    text = gzip.decompress(path.read_bytes()).decode()
    path.write_bytes(saved(text))
    recording = read_recording(path)
    assert (all_of(recording), recording.damage) == (some, "")


def test_a_file_that_is_not_there_is_refused(tmp_path: Path) -> None:
    with pytest.raises(LocalError, match="No such file"):
        read_recording(tmp_path / "file")
    with pytest.raises(LocalError, match="Permission" if sys.platform == "win32" else "directory"):
        read_recording(tmp_path)


def test_a_bomb_is_read_up_to_its_bound(tmp_path: Path) -> None:
    path = tmp_path / "bomb"
    line = msgspec.json.encode(observations(1)[0]) + b"\n"
    path.write_bytes(gzip.compress(msgspec.json.encode(HEADER) + b"\n" + line * 100_000))
    recording = read_recording(path, bytes_max=100_000)
    assert 0 < len(recording) * len(line) < 100_000
    assert "larger than the limit" in recording.damage
    # And a line without an end.
    packer = zlib.compressobj(wbits=16 + zlib.MAX_WBITS)
    packed = packer.compress(msgspec.json.encode(HEADER) + b"\n" + b"x" * 10_000_000)
    path.write_bytes(packed + packer.flush())
    assert "a line that is too long" in read_recording(path).damage
