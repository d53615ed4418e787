"""What the copies of a class may take of the disk and the memory, and what works in a copy."""

import asyncio
import gzip
import io
import os
import sys
import tarfile
import tracemalloc
import zipfile
from contextlib import closing

import pytest

from nonsuch.extras.homework.marking import safe_copy
from nonsuch.extras.homework.marking.archives import Unreadable
from nonsuch.support.system.files import remove_foreign_folder
from tests.extras.homework.course_systems import zipped
from tests.extras.homework.test_downloads import MINER, chosen, handed_in, in_copies

MIB = 2**20


def header(kind, size, form=tarfile.GNU_FORMAT):
    info = tarfile.TarInfo("x")
    info.type, info.size = kind, size
    return info.tobuf(form)


def pax(records, kind=tarfile.XHDTYPE):
    return header(kind, len(records)) + records + bytes(-len(records) % 512)


def old_sparse():
    """A header which says that more of its map follows."""
    block = bytearray(header(tarfile.GNUTYPE_SPARSE, 0))
    block[482], block[148:156] = 1, b" " * 8
    block[148:155] = b"%06o\0" % sum(block)
    return bytes(block)


FILE = header(tarfile.REGTYPE, 0)
LONG = "has a header of more than 32 KiB"
BOMBS = {
    **{
        kind.decode(): (header(kind, 900 * MIB), b"a", LONG)
        for kind in (b"L", b"K", b"x", b"g", b"X")
    },
    "after a file": (FILE + header(b"L", 900 * MIB), b"a", LONG),
    "chain": (b"", header(b"L", 0), LONG),
    "sparse": (old_sparse(), b"00000000001\0" * 42 + b"\1" * 8, LONG),
    "sparse 1.0": (
        pax(b"22 GNU.sparse.major=1\n22 GNU.sparse.minor=0\n") + FILE + b"999999999\n",
        b"1\n",
        LONG,
    ),
    "holes": (
        pax(b"22 GNU.sparse.map=0,0\n33 GNU.sparse.realsize=999999999\n") + FILE,
        b"\0",
        "has more than 8 MiB",
    ),
    "skipped": (header(b"?", 900 * MIB), b"a", "has more than 8 MiB"),
    "negative": (header(b"L", -1024), b"a", "negative size|cannot be read"),
    "backwards": (FILE + header(b"?", -512), b"a", "overlap|cannot be read|damaged header"),
    "damaged": (FILE, b"a", "has a damaged header"),
    "digits": (pax(b"1" * 30_000) + FILE, b"\0", "256 or more digits"),
    "global": (pax(b"30009 a=" + b"b" * 30_000 + b"\n", b"g"), FILE, "too many large headers"),
}


def refusal(folder, data):
    """The reason, and the most memory that it has taken."""
    (archive := folder / "archive").write_bytes(data)
    tracemalloc.start()
    try:
        with pytest.raises(Unreadable) as refused:
            safe_copy.Copier(safe_copy.CopyLimits(files=100, mebibytes=8)).unpack(
                archive, folder / "out"
            )
        return refused, tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize("name", BOMBS)
def test_a_tar_archive_with_huge_headers_is_refused_with_a_reason(tmp_path, name):
    beginning, filling, reason = BOMBS[name]
    data = gzip.compress(beginning) + gzip.compress(filling * (MIB // len(filling))) * 900
    refused, memory = refusal(tmp_path, data)
    assert refused.match(reason)
    assert memory < 8 * MIB


def test_a_zip_archive_with_a_huge_directory_is_refused_unread(tmp_path):
    refused, memory = refusal(tmp_path, zipped({f"{n:0200}": "" for n in range(5000)}))
    assert refused.match("has more than 100 files")
    assert memory < MIB


@pytest.mark.parametrize("method", [zipfile.ZIP_BZIP2, zipfile.ZIP_LZMA])
def test_rare_methods_of_zip_give_the_right_file(tmp_path, method):
    content = os.urandom(20_000)
    with zipfile.ZipFile(tmp_path / "a.zip", "w", method) as archive:
        archive.writestr("a" * 50, content)
        archive.writestr("b" * 50, content)
    safe_copy.Copier(safe_copy.SUBMISSION_MAX).unpack(tmp_path / "a.zip", tmp_path / "out")
    assert [each.read_bytes() for each in (tmp_path / "out").iterdir()] == [content] * 2


@pytest.mark.parametrize("compression", ["", "gz", "bz2", "xz"])
@pytest.mark.parametrize("form", [tarfile.GNU_FORMAT, tarfile.PAX_FORMAT])
def test_usual_long_names_are_unpacked(tmp_path, compression, form):
    names = ["BZh", "a" * 60 + "/" + "b" * 60]
    with tarfile.open(tmp_path / "a", f"w:{compression}", format=form) as archive:
        for name in names:
            (info := tarfile.TarInfo(name)).size = 513
            archive.addfile(info, io.BytesIO(b"1" * 513))
    safe_copy.Copier(safe_copy.SUBMISSION_MAX).unpack(tmp_path / "a", tmp_path / "out")
    assert [(tmp_path / "out" / name).read_bytes() for name in names] == [b"1" * 513] * 2


def test_an_error_without_a_text_still_gives_a_reason(tmp_path):
    with pytest.raises(Unreadable, match=r"\(MemoryError\)"), safe_copy.as_copy_errors(tmp_path):
        raise MemoryError


def test_folders_that_an_archive_does_not_list_count_too(tmp_path):
    refused, _ = refusal(tmp_path, zipped({f"{n}/a/a/a/x": "" for n in range(30)}))
    assert refused.match("has more than 100 files")


@pytest.fixture
def _small_class(monkeypatch):
    monkeypatch.setattr(safe_copy, "CLASS_MAX", safe_copy.CopyLimits(files=500, mebibytes=4))
    monkeypatch.setattr(safe_copy, "SUBMISSION_MAX", safe_copy.CopyLimits(files=50, mebibytes=1))


def size_of(folder):
    return sum(each.stat().st_size for each in folder.rglob("*") if each.is_file())


@pytest.mark.usefixtures("_small_class")
def test_large_uploads_take_turns_within_the_room_of_a_class(tmp_path):
    upload = zipped({"inner.zip": zipped({MINER: b"1", "zeros": bytes(MIB - 9000)})})
    files = {f"{number}.zip": upload for number in range(9)}
    files["bomb.zip"] = zipped({"zeros": bytes(2 * MIB)})
    found, workspace = handed_in(tmp_path, files)
    work, running, sizes = tmp_path / "work", [], []
    assert size_of(work) < MIB / 10

    async def run(submission, three_run):
        async with workspace.copy_of(submission) as copy:
            running.append(copy)
            if len(running) == 3:
                three_run.set()
            await three_run.wait()
            # The thread of the copies sees none that is half removed.
            sizes.append(await workspace._run_in_thread(lambda: size_of(work)))
            return copy.choice.file.read_bytes()

    async def run_all():
        three_run = asyncio.Event()
        return await asyncio.gather(*(run(each, three_run) for each in found if each.choice))

    with closing(workspace):
        assert asyncio.run(run_all()) == [b"1"] * 9
    assert 2.5 * MIB < max(sizes) <= 4 * MIB
    assert [each.name for each in work.iterdir()] == ["download"]


@pytest.mark.usefixtures("_small_class")
@pytest.mark.parametrize("wrapper", ["", "week/"])
def test_a_bomb_in_the_download_itself_costs_only_its_own_mark(tmp_path, wrapper):
    files = {"a/zeros": bytes(3 * MIB - 9000), "b/" + "x/" * 41 + MINER: b"1", "c" * 300: b""}
    files |= {f"a/{MINER}": b"1", f"d/{MINER}": b"1", "d/zeros": bytes(MIB // 2)}
    a, b, c, d = chosen(tmp_path, {wrapper + name: files[name] for name in files}).values()
    assert a == "does not fit into the 500 files and 4 MiB for a class"
    assert (b, d) == ("has more than 40 levels of nested folders", MINER)
    assert c.startswith("cannot be read (")
    assert size_of(tmp_path / "work") < MIB


@pytest.mark.posix
def test_what_has_worked_in_the_folder_works_in_its_copy(tmp_path):
    own = tmp_path / "week" / "a"
    (own / ".venv" / "bin").mkdir(parents=True)
    (own / ".venv" / "bin" / "python").symlink_to(sys.executable)
    (own / "inner").symlink_to(own / "node_modules" / "x")
    (own / "common").symlink_to("../common")
    (own / "tool").touch(0o755)
    names = [f"a/{MINER}", "a/node_modules/x/index.js", "common/key", "genesis.json"]

    def look(copy):
        folder = copy.choice.folder
        paths = [folder / each for each in ("inner/index.js", "common/key", "../genesis.json")]
        assert all(each.resolve().is_relative_to(tmp_path / "work") for each in paths)
        assert (folder / ".venv/bin/python").samefile(sys.executable)
        assert os.access(folder / "tool", os.X_OK)
        return folder.name, [each.read_bytes() for each in paths]

    _, seen = in_copies(look, tmp_path, dict.fromkeys(names, b"1"), is_zip=False)
    assert seen[0] == ("a", [b"1"] * 3)


@pytest.mark.posix
def test_a_copy_is_removed_whatever_its_program_has_made_of_it(tmp_path, monkeypatch):
    (kept := tmp_path / "kept").mkdir()
    (kept / "file").touch()
    (copy := tmp_path / "copy").mkdir()
    monkeypatch.chdir(copy)
    for _ in range(1100):
        os.mkdir("deep")  # noqa: PTH102
        os.chdir("deep")
    os.symlink(kept, "link")  # noqa: PTH211
    os.chdir(tmp_path)
    (copy / "deep").chmod(0)
    remove_foreign_folder(copy)
    assert sorted(tmp_path.rglob("*")) == [kept, kept / "file"]
