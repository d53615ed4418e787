"""Which file of a download is checked, and what archives can do."""

import asyncio
import io
import os
import random
import tarfile
from contextlib import closing
from importlib import resources

import pytest

from nonsuch import LocalError
from nonsuch.extras.homework.marking import safe_copy
from nonsuch.extras.homework.marking.download import open_download
from nonsuch.extras.homework.marking.submissions import submissions_in
from nonsuch.extras.homework.marking.workspace import Workspace
from tests.extras.homework.course_systems import zipped

MINER = "pool_miner.py"
STARTER = (resources.files("nonsuch") / "samples" / MINER).read_bytes()
SAVED = b"\xef\xbb\xbf# Anna Berg\r\n" + b"\r\n".join(STARTER.splitlines())


def handed_in(folder, files, *command, is_zip=True):
    (work := folder / "work").mkdir()
    download = folder / "week"
    for name, content in ({"": zipped(files)} if is_zip else files).items():
        (download / name).parent.mkdir(parents=True, exist_ok=True)
        (download / name).write_bytes(content)
    download, command = open_download(download, work), command or ("python3", MINER)
    found = submissions_in(download, command, [])
    return found, Workspace(download, found, command, [])


def found_in(*arguments, **options):
    return handed_in(*arguments, **options)[0]


def in_copies(look, *arguments, **options):
    """Each submission, and what `look` sees in the copy that would run."""
    found, workspace = handed_in(*arguments, **options)

    async def seen(submission):
        async with workspace.copy_of(submission) as copy:
            return look(copy)

    async def all_seen():
        return [await seen(each) if each.choice else None for each in found]

    with closing(workspace):
        return found, asyncio.run(all_seen())


def chosen(*arguments, **options):
    """For each submission its file and the rivals, or else the problem."""
    return {
        e.name: e.problem.partition(":")[0] or " or ".join([e.file, *e.choice.rivals])
        for e in found_in(*arguments, **options)
    }


def tarred(files):
    """A text in place of bytes makes a link."""
    with tarfile.open(fileobj=(data := io.BytesIO()), mode="w:gz") as archive:
        for name, content in files.items():
            info = tarfile.TarInfo(name)
            if isinstance(content, str):
                info.type, info.linkname = tarfile.SYMTYPE, content
            else:
                info.size = len(content)
            archive.addfile(info, io.BytesIO(content) if info.size else None)
    return data.getvalue()


CHOICES = {
    "pool_miner.py": {MINER: b"1", f"copy/{MINER}": b"1", f"__MACOSX/{MINER}": b"2"},
    "pool_miner (1).py": {"pool_miner (1).py": b"1", MINER: STARTER},
    "Pool_Miner.py": {"Pool_Miner.py": b"1", "test_pool_miner.py": b"2", "helper.py": b"3"},
    "solution/pool_miner.py": {MINER: SAVED, f"solution/{MINER}": b"1"},
    "hw3.py": {MINER: STARTER, "hw3.py": b"1", ".venv/a.py": b"2"},
    "a.zip/b.tgz/pool_miner.py": {"a.zip": zipped({"b.tgz": tarred({MINER: b"1"})})},
    "a.zip/hw/pool_miner.py": {"a.zip": zipped({f"hw\\{MINER}": b"1"}), MINER: STARTER},
    "pool_miner.py or old/pool_miner.py": {MINER: b"1", f"old/{MINER}": b"2"},
    "pool_miner.py or b/pool_miner.py": {MINER: b"1", f"b/{MINER}": b"1", "b/hash.py": b"2"},
    "pool_miner.py or pool_miner (1).py": {MINER: b"1", "pool_miner (1).py": b"2"},
    "pool_miner.py or Miner.java": {MINER: STARTER, "Miner.java": b"1"},
    "pool_miner.py or a.rar": {MINER: STARTER, "a.rar": b"Rar!"},
    "pool_miner.py or hw3.py": {MINER: STARTER + b"begun", "hw3.py": STARTER + b"finished"},
    "m/pool_miner.py": {f"m/{MINER}": b"import pool_miner_io", "m/pool_miner_io.py": b"2"},
    "work.py": {"work.py": b"1", "test_hash.py": b"2", "hash_test.py": b"3"},
    "latest.py": {MINER: b"", "latest.py": b"1"},
    "pool_miner.py.txt": {"pool_miner.py.txt": b"1", "pool_miner.txt": b"2"},
    "a.py or b.py": {"a.py": b"1", "b.py": b"2"},
    "has a.zip, which is not a complete zip or tar archive": {"a.zip": b""},
    "has no pool_miner.py": {"report.pdf": b""},
    "is empty": {".DS_Store": b""},
}


@pytest.mark.parametrize("is_zip", [True, False])
def test_the_work_is_found_and_no_guess_is_silent(tmp_path, is_zip):
    files = {
        f"{'wrapper/' * is_zip}{at:02}/{name}": content
        for at, own in enumerate(CHOICES.values())
        for name, content in own.items()
    }
    assert list(chosen(tmp_path, files, is_zip=is_zip).values()) == list(CHOICES)
    assert is_zip or sum(each.is_file() for each in (tmp_path / "week").rglob("*")) == len(files)


def test_loose_files_of_one_student_come_together(tmp_path):
    files = {
        "berganna_LATE_5010_770010_pool_miner-1.py": b"1",
        "berganna_LATE_5010_770011_hashes-2.py": b"2",
        "Tom Kay_412_assignsubmission_file_pool_miner.py": b"1",
        "Tom Kay_412_assignsubmission_file_hashes.py": b"2",
        "Tom Kay_412_assignsubmission_onlinetext_onlinetext.html": b"",
        "1-9 - Wei Li - Oct 5, 2026 905 AM - pool_miner.py": b"1",
        "1-9 - Wei Li - Oct 5, 2026 905 AM - hashes.py": b"2",
        "index.html": b"",
    }

    def contents(copy):
        return [(copy.choice.folder / e).read_bytes() for e in (copy.command[1], "hashes.py")]

    found, seen = in_copies(contents, tmp_path, files)
    assert [(e.label.who, e.label.is_late, len(e.choice.notes)) for e in found] == [
        ("Wei Li", False, 0),
        ("berganna", True, 2),
        ("Tom Kay", False, 0),
    ]
    assert seen == [[b"1", b"2"]] * 3


def test_two_folders_stay_two_submissions(tmp_path):
    names = ["pow_3_1001_anna", "pow_3_1002_ben"]
    assert chosen(tmp_path, {f"{each}/{MINER}": each for each in names}) == dict.fromkeys(
        names, MINER
    )


def test_the_last_attempt_with_the_program_counts(tmp_path):
    times = ["Sep 30, 2026 1159 PM", "Oct 5, 2026 1230 PM", "Oct 5, 2026 105 PM"]
    files = {f"1-9 - Wei Li - {each}/{MINER}": each for each in times}
    files["1-9 - Wei Li - Oct 6, 2026 900 AM/report.pdf"] = ""
    files[f"2-9 - Wei Li - 9 October, 2026 23_59/{MINER}"] = "1"
    files["2-9 - Wei Li - 10 October, 2026 00_01/hashes.py"] = "2"
    assert chosen(tmp_path, files) == {
        "1-9 - Wei Li - Oct 5, 2026 105 PM": MINER,
        "2-9 - Wei Li - 9 October, 2026 23_59": f"{MINER} or 2-9 - Wei Li - 10 October, 2026 00_01",
    }


def test_an_archive_writes_nothing_outside_its_folder(tmp_path):
    names = ["../a", "../../b", str(tmp_path / "c"), "..\\d", "link/e", "C:f", "nul"]
    files = dict.fromkeys(names, b"1")
    (inner := tmp_path / "1" / "2").mkdir(parents=True)
    for name, data in {"zip": zipped(files), "tar": tarred({"link": "..", **files})}.items():
        (archive := tmp_path / "archive").write_bytes(data)
        safe_copy.Copier(safe_copy.SUBMISSION_MAX).unpack(archive, inner / name)
        assert sum(each.is_file() for each in (inner / name).rglob("*")) == len(names)


def test_an_archive_beyond_a_limit_costs_only_its_own_mark(tmp_path, monkeypatch):
    monkeypatch.setattr(safe_copy, "SUBMISSION_MAX", safe_copy.CopyLimits(files=20, mebibytes=1))
    nested = zipped({MINER: b"1"})
    for _ in range(3):
        nested = zipped({"n.zip": nested})
    files = {
        "a.zip": zipped({MINER: b"1", "zeros": bytes(2**20)}),
        "b.tgz": tarred(dict.fromkeys(map(str, range(21)), b"")),
        "c.zip": zipped({"a/" * 41 + MINER: b"1"}),
        "d.zip": nested,
        "e.py": b"1",
        "f.pdf": b"",
    }
    assert [each.rpartition("which ")[2] for each in chosen(tmp_path, files).values()] == [
        "has more than 1 MiB",
        "has more than 20 files",
        "has more than 40 levels of nested folders",
        "is nested in 3 other archives",
        "e.py",
        "is a file",
    ]


def test_a_damaged_archive_gives_the_right_file_or_none(tmp_path):
    files, chance = {}, random.Random(1)
    for number in range(100):
        data = bytearray(zipped({MINER: b"work"}))
        data[chance.randrange(len(data))] = chance.randrange(256)
        files[f"{number}.zip"] = bytes(data)
    _, seen = in_copies(lambda copy: copy.choice.file.read_bytes(), tmp_path, files)
    assert set(seen) == {None, b"work"}


@pytest.mark.linux
def test_a_program_becomes_executable_and_its_folder_need_not_be_utf8(tmp_path):
    files = {os.fsdecode(b"M\xfcller/hw/bin/miner"): b"1", "z/Makefile": b""}
    (first, second), seen = in_copies(
        lambda copy: os.access(copy.choice.folder / "bin/miner", os.X_OK),
        *(tmp_path, files, "bin/miner"),
        is_zip=False,
    )
    assert (first.name, first.file) == ("M\ufffdller", "hw/bin/miner")
    assert seen == [True, None]
    assert second.problem.startswith("has no bin/miner")


@pytest.mark.posix
def test_a_link_to_another_student_is_no_work(tmp_path):
    (tmp_path / "week" / "b").mkdir(parents=True)
    (tmp_path / "week" / "b" / MINER).symlink_to(f"../a/{MINER}")
    assert chosen(tmp_path, {f"a/{MINER}": b"1"}, is_zip=False) == {"a": MINER, "b": "is empty"}


def test_zero_points_are_no_mark_if_a_script_may_have_missed_the_program(tmp_path):
    files = dict.fromkeys([f"a/{MINER}", f"b/hw/{MINER}", "b/README.md", "run.sh"], b"1")
    found = found_in(tmp_path, files, "sh", "../run.sh", is_zip=False)
    assert {each.name: each.choice.needs_points for each in found} == {"a": False, "b": True}


def test_a_script_beside_the_submissions_is_no_submission(tmp_path):
    found = found_in(tmp_path, {f"a/{MINER}": b"1", "clone.sh": b"1"})
    assert [each.name for each in found if not each.is_stray] == ["a"]


def test_a_command_without_a_file_runs_inside_a_wrapper(tmp_path):
    names = ["a/hw/Makefile", "b/Makefile", "b/src/x", "c/miner/x", "d/report.pdf", "e/new/m.py"]
    files = dict.fromkeys([*names, "a/hw/m.c"], b"") | {f"e/{MINER}": STARTER}
    files["a/hw.zip"] = files["d/hw.zip"] = zipped({"hw/Makefile": b"", "hw/m.c": b""})
    assert chosen(tmp_path, files, "make", "miner") == {
        "a": "hw",
        "b": ".",
        "c": ".",
        "d": "hw.zip/hw",
        "e": ". or new/m.py",
    }


@pytest.mark.parametrize(
    ("files", "words"),
    [
        ({".DS_Store": b""}, "has 0 submissions"),
        ({"a/miner.c": b""}, "no submission can be checked; a has no minr.py"),
        ({"a/miner.py": b""}, "a has no minr.py: correct the command"),
    ],
)
def test_a_folder_without_the_program_is_refused(tmp_path, files, words):
    with pytest.raises(LocalError, match=words):
        found_in(tmp_path, files, "python3", "-u", "minr.py", is_zip=False)
