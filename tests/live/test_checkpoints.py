"""`checkpoint=`: a search that is stopped and continued has the answer of an unbroken one."""

import hashlib
import itertools
import json
import shutil
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import nonsuch
from nonsuch import Halt, Hex, LocalError, NoProof, Puzzle, SearchStopped
from nonsuch.live.checkpoints import Checkpoint, read_search
from nonsuch.live.journal import Journal
from nonsuch.live.journal.file import write_new
from nonsuch.live.journal.lines import JournalEntry
from nonsuch.search import checkpointing, searcher
from nonsuch.search.engines import distributed_search, pieces
from tests.cli.conftest import run_here

DATA = Path(__file__).parents[1] / "data" / "journals"


@pytest.fixture(autouse=True)
def _frequent(monkeypatch):
    """Many reports and saves, also in a search of some milliseconds."""
    monkeypatch.setattr(checkpointing, "SAVE_SECONDS", 0)
    monkeypatch.setattr(checkpointing, "RUN_NONCES_MAX", 7)
    monkeypatch.setattr(searcher, "STRIPE_SECONDS", 0.001)
    monkeypatch.setattr(pieces, "FIRST_NONCES", 5000)
    monkeypatch.setattr(pieces, "PIECE_SECONDS", 0.001)
    for module in (searcher, distributed_search):
        monkeypatch.setattr(module, "PROGRESS_SECONDS", 0.001)


@pytest.fixture
def file(tmp_path):
    return tmp_path / "saved.search"


def stop_after(nonce, file, *asked, **options):
    """Search until a halt that comes behind this nonce, and return its exception."""
    halt = Halt()

    def progress(now):
        if now.next_nonce > nonce:
            halt.set()

    with pytest.raises(SearchStopped) as raised:
        nonsuch.solve(*asked, **options, checkpoint=file, halt=halt, progress=progress)
    return raised.value


@pytest.mark.parametrize(
    "options",
    [
        {"upto": 1_500_000},
        {"start": 600_000, "upto": 1_500_000, "preset": "liteminer"},
        {"zeros": 5, "start": 77_279},
        {"zeros": 4, "count": 20},
        {"zeros": 2, "count": 2000},
        {"zeros": 3, "count": 10**6, "upto": 700_000},
    ],
    ids=str,
)
def test_the_state_at_each_report_leads_to_the_unbroken_answer(options, file, tmp_path):
    """A copy of the file is what a kill at that moment would leave."""
    message, copies = "Your transaction data", []

    def copy(_now):
        copies.append(file.read_bytes())

    unbroken = nonsuch.solve(message, **options)
    assert nonsuch.solve(message, **options, checkpoint=file, progress=copy) == unbroken
    assert not file.exists()
    with ThreadPoolExecutor(2) as executor:
        ways = itertools.cycle([{"threads": 1}, {"engine": executor}, {"threads": 3}])
        for content, way in zip([*copies[:: len(copies) // 4 + 1], copies[-1]], ways, strict=False):
            file.write_bytes(content)
            saved, seen = read_search(file).position, []
            again = nonsuch.solve(message, **options, **way, checkpoint=file, progress=seen.append)
            assert again == unbroken
            assert all(now.next_nonce >= saved.next_nonce for now in seen), "it begins again"
    assert saved.next_nonce > options.get("start", 0)
    assert [*tmp_path.iterdir()] == []


def test_a_search_is_stopped_several_times(file):
    asked = {"zeros": 2, "count": 900}
    unbroken = nonsuch.solve("x", **asked)
    for nonce in (1000, 30_000, 90_000):
        stopped = stop_after(nonce, file, "x", **asked)
        assert stopped.proofs == [proof for proof in unbroken if proof.nonce < stopped.next_nonce]
        assert read_search(file).position.next_nonce == stopped.next_nonce
    assert nonsuch.solve("x", **asked, checkpoint=file) == unbroken


def test_a_stop_while_the_saved_proofs_are_read_loses_nothing(file):
    stop_after(30_000, file, "x", zeros=2, count=900)
    before = file.read_bytes()
    with pytest.raises(SearchStopped) as raised:
        nonsuch.solve("x", zeros=2, count=900, checkpoint=file, timeout=0)
    (proof,) = raised.value.proofs
    assert (raised.value.next_nonce, file.read_bytes()) == (proof.nonce + 1, before)


@pytest.mark.parametrize("step", ["add", "_pack_nonces"])
def test_ctrl_c_in_the_middle_of_a_step_loses_no_proof(file, monkeypatch, step):
    calls, real = itertools.count(), getattr(checkpointing.Checkpointer, step)

    def interrupted(*arguments):
        if next(calls) == 9:
            raise KeyboardInterrupt
        real(*arguments)

    monkeypatch.setattr(checkpointing.Checkpointer, step, interrupted)
    with pytest.raises(KeyboardInterrupt):
        nonsuch.solve("x", zeros=1, count=500, checkpoint=file)
    assert read_search(file).position.found
    unbroken = nonsuch.solve("x", zeros=1, count=500)
    assert nonsuch.solve("x", zeros=1, count=500, checkpoint=file) == unbroken


def test_a_stamp_keeps_its_random_field(file):
    asked = {"preset": "hashcash", "zero_bits": 8, "count": 400}
    before = stop_after(5000, file, "anna", **asked).proofs
    with pytest.raises(LocalError, match="another question"):
        nonsuch.solve("bob", **asked, checkpoint=file)
    stamps = nonsuch.solve("anna", **asked, checkpoint=file)
    assert stamps[: len(before)] == before != []
    assert stamps == nonsuch.solve(stamps[0].puzzle, zero_bits=8, count=400)


def test_nonces_above_64_bits_are_saved(file):
    class Long:
        count = 2**100

        def encode(self, nonce):
            return nonce.to_bytes(13)

    puzzle, asked = Puzzle("x", Long()), {"zeros": 1, "count": 300, "start": 2**90}
    stop_after(2**90 + 500, file, puzzle, **asked)
    assert nonsuch.solve(puzzle, **asked, checkpoint=file) == nonsuch.solve(puzzle, **asked)


def test_no_file_stays_after_no_proof_or_an_invalid_argument(file, caplog):
    file.touch()
    with pytest.raises(NoProof):
        nonsuch.solve("x", 99, zeros=9, checkpoint=file)
    assert (file.exists(), caplog.messages) == (False, [])
    with pytest.raises(LocalError, match="threads must"):
        nonsuch.solve("x", 99, threads=-1, checkpoint=file)
    assert not file.exists()


@pytest.mark.parametrize(
    "other",
    [
        {"subject": "y"},
        {"subject": Puzzle("x", suffix="y")},
        {"subject": Puzzle("x", Hex())},
        {"subject": Puzzle("x", order="little")},
        {"zeros": 3},
        {"zeros": None, "begins": "01"},
        {"zeros": None, "ends": "00"},
        {"count": 901},
        {"start": 1},
        {"upto": 10**9},
        {"hash": "sha256d"},
    ],
    ids=str,
)
def test_the_file_of_another_question_is_refused_and_kept(file, other):
    asked = {"subject": "x", "zeros": 2, "count": 900}
    stop_after(1000, file, **asked)
    before = file.read_bytes()
    with pytest.raises(LocalError, match="has the search for another question"):
        nonsuch.solve(**asked | other, checkpoint=file)
    assert file.read_bytes() == before


def test_functions_of_the_program_are_known_by_their_hashes(file):
    def salted(salt):
        return lambda data: hashlib.md5(salt + data).digest()

    asked = {"zeros": 1, "count": 200, "threads": 1}
    stop_after(100, file, "x", hash=salted(b"a"), **asked)
    with pytest.raises(LocalError, match="another question"):
        nonsuch.solve("x", hash=salted(b"b"), **asked, checkpoint=file)
    assert len(nonsuch.solve("x", hash=salted(b"a"), **asked, checkpoint=file)) == 200


def test_a_second_search_on_one_file_is_refused(file):
    def second(_now):
        with pytest.raises(LocalError, match="another process continues the search"):
            nonsuch.solve("x", 99, checkpoint=file)
        refusals.append(file.exists())

    refusals = []
    nonsuch.solve("x", 99, checkpoint=file, progress=second)
    assert refusals == [True]


def test_a_failed_save_warns_once_and_the_next_one_has_its_proofs(file, monkeypatch, caplog):
    calls, real = itertools.count(), Checkpoint.write

    def sometimes(*arguments):
        if 2 <= next(calls) <= 4:
            raise LocalError("the disk is full")
        real(*arguments)

    monkeypatch.setattr(Checkpoint, "write", sometimes)
    stop_after(300_000, file, "x", zeros=2, count=3000)
    assert caplog.messages == ["the progress of this search is not saved: the disk is full"]
    unbroken = nonsuch.solve("x", zeros=2, count=3000)
    assert nonsuch.solve("x", zeros=2, count=3000, checkpoint=file) == unbroken


# The file of version 1, which `nonsuch solve hello --zeros 2 --count 12` has left.

ASKED = {"subject": "hello", "zeros": 2, "count": 12}
STORED = DATA / "search-1.search"


def test_the_stored_file_continues_in_python_and_in_the_command(file):
    unbroken, seen = nonsuch.solve(**ASKED), []
    saved = read_search(STORED).position
    assert 0 < saved.found < len(unbroken)
    shutil.copy(STORED, file)
    assert nonsuch.solve(**ASKED, checkpoint=file, progress=seen.append) == unbroken
    assert seen[0].hashes >= saved.next_nonce
    shutil.copy(STORED, file)
    report = json.loads(run_here("solve", "--resume", str(file), "--json").output)
    assert [proof["nonce"] for proof in report["proofs"]] == [proof.nonce for proof in unbroken]


def test_a_stop_at_the_last_saved_proof_keeps_the_nonces_behind_it(file, monkeypatch):
    shutil.copy(STORED, file)
    halt, proofs, saved = Halt(), itertools.count(1), read_search(STORED).position
    monkeypatch.setattr(
        checkpointing.Checkpointer, "add", lambda *_: next(proofs) < saved.found or halt.set()
    )
    with pytest.raises(SearchStopped):
        nonsuch.solve(**ASKED, checkpoint=file, halt=halt)
    assert read_search(file).position == saved


@pytest.mark.slow
def test_a_cut_or_changed_file_gives_the_right_answer_or_a_refusal(file):
    whole, unbroken, refused = STORED.read_bytes(), nonsuch.solve(**ASKED), 0
    cut = [whole[:length] for length in range(0, len(whole), 9)]
    changed = [whole[:n] + bytes([whole[n] ^ 1]) + whole[n + 1 :] for n in range(len(whole))]
    for content in cut + changed:
        file.write_bytes(content)
        try:
            assert nonsuch.solve(**ASKED, checkpoint=file) == unbroken
        except LocalError:
            assert file.read_bytes() == content
            refused += 1
    assert refused >= len(changed) - 1, "only the last line feed may change"


def rewritten(file, old, new):
    """The stored file with another text and fitting checksums."""
    records = [line.split(b"\t")[2:] for line in STORED.read_bytes().splitlines()[1:]]
    assert any(old in record for _, record in records)
    with file.open("wb") as stream:
        entries = [
            JournalEntry(name, record.replace(old, new), name == b'"progress"')
            for name, record in records
        ]
        write_new(stream, "search", entries[:1])
    journal = Journal(file, bytes, bytes)
    journal._file.append(entries[1:])
    journal.close()


@pytest.mark.parametrize(
    ("old", "new", "words"),
    [
        (b'"version":1', b'"version":2', "has version 2, and this nonsuch reads version 1"),
        (b'"found":', b'"found":1', "proofs are missing"),
        (b'"found":', b'"lost":', "is damaged: Object missing"),
        (b'"next_nonce":', b'"next_nonce":-', "outside its range"),
        (b'"run":"', b'"run":"1', "is not its next proof"),
        (b'"run":"', b'"run":"x', "not a number"),
    ],
)
def test_records_that_do_not_fit_are_refused(file, old, new, words):
    rewritten(file, old, new)
    with pytest.raises(LocalError, match=words):
        nonsuch.solve(**ASKED, checkpoint=file)
    assert file.exists()


@pytest.mark.parametrize(
    ("content", "words"),
    [
        (b"my thesis", "it is not a saved search"),
        (b"no", "it is not a saved search"),
        ((DATA / "pool-1.journal").read_bytes(), "it is not a saved search"),
        (b'nonsuch journal 3 "pool" @@@@@@@@\n', "its first line has changed"),
        (None, "it is the journal of a pool"),
    ],
    ids=["text", "short", "sqlite", "damaged", "pool"],
)
def test_a_foreign_file_is_refused_and_not_changed(file, content, words):
    if content is None:
        Journal(file, bytes, bytes, "pool").close()
    else:
        file.write_bytes(content)
    before = file.read_bytes()
    with pytest.raises(LocalError, match=words):
        nonsuch.solve(**ASKED, checkpoint=file)
    assert file.read_bytes() == before
    for wrong in (file.parent, file / "below"):
        with pytest.raises(LocalError, match=r"not a regular file|Not a directory|cannot use"):
            nonsuch.solve(**ASKED, checkpoint=wrong)
