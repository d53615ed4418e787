"""The file of a saved search: a journal of a "search", with three kinds of records in JSON.

    add      "search"    {"type":"search","version":1,"key":"5f0c…","stamp":"","command":{…}}
    add      "proofs"    {"type":"proofs","run":"77278 419321 5"}
    replace  "progress"  {"type":"progress","next_nonce":600000,"found":3,"best":496599,…}

The `key` stands for the question. A `run` has the nonce of a proof, and the distance to each
following one. Proofs and progress are in one commit, so they always fit together.
`search/checkpointing.py` says when they are written.
"""

from __future__ import annotations

import contextlib
import hashlib
import itertools
import os
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

import msgspec

from nonsuch.errors import LocalError, as_local_error
from nonsuch.live.journal import Journal, JournalInUse
from nonsuch.live.journal.file import write_new
from nonsuch.live.journal.lines import BEGINNING, Damaged, Reader, Unreadable
from nonsuch.node import Persist
from nonsuch.search.proof_series import SavedProgress, Series
from nonsuch.support.system.files import remove
from nonsuch.support.system.locks import claimed, open_locked
from nonsuch.support.system.quoting import quote
from nonsuch.work.nonce import digits_of
from nonsuch.work.puzzle import Proof
from nonsuch.work.questions import Question
from nonsuch.work.templates import form_of

VERSION = 1
OWNER = "search"


class Command(msgspec.Struct, frozen=True):
    """The question as `nonsuch solve` has got it, so that `--resume` needs no other option."""

    message: bytes
    preset: str
    function: str | None
    wanted: dict[str, bool | int | float | str]
    start: str | None
    upto: str | None
    count: int | None


class _Version(msgspec.Struct):
    version: int


class Search(msgspec.Struct, frozen=True, tag="search"):
    """The first record. `stamp` is a Hashcash stamp up to its counter; Python has no `command`."""

    version: int
    key: str
    stamp: str = ""
    command: Command | None = None


class _Proofs(msgspec.Struct, frozen=True, tag="proofs"):
    run: str


class Position(msgspec.Struct, frozen=True, tag="progress"):
    """How far a search is: see `SavedProgress`."""

    next_nonce: int
    found: int
    best: int | None
    seconds: float


_decode_record = msgspec.json.Decoder(Search | _Proofs | Position).decode


class SavedSearch(NamedTuple):
    """What the file of a saved search has."""

    search: Search
    runs: list[str]
    position: Position | None


def key_of(question: Question, count: int, stamp: bytes = b"") -> str:
    """A text that is equal for two calls that ask the same, in this release and in later ones.

    A stamp gets a new random field in each call, so for a stamp the caller's own text counts.
    """
    subject, puzzle, target, nonces = question
    encoding = puzzle.nonce
    # The program's own encoding or function has no name that would change with its code.
    samples = [encoding.encode(nonce) for nonce in (0, encoding.count // 3, encoding.count - 1)]
    function = puzzle.hash if isinstance(puzzle.hash, str) else puzzle.function.digest(b"").hex()
    numbers = (
        *(encoding.count, puzzle.rank_bits, puzzle.origin, int(puzzle.backwards)),
        *(-1 if target is None else target.value, nonces.start, nonces.stop, count),
    )
    order = puzzle.order + "-highest" * puzzle.highest
    words = " ".join([function, form_of(encoding), order, *map(str, numbers)]).encode()
    parts = (stamp if subject.is_stamp else puzzle.prefix, puzzle.suffix, *samples, words)
    return hashlib.sha256(b"".join(hashlib.sha256(part).digest() for part in parts)).hexdigest()


def with_saved_range(question: Question, count: int, stamp: bytes, path: Path) -> Question:
    """A question for any proof, with the range that it has in this file, if it is there.

    `fastest` has chosen other ranges in 0.5.0: from 0 or the first nonce of a length, to the end.
    """
    encoding, saved = question.puzzle.nonce, read_search(path)
    if saved is None or (digits := digits_of(encoding)) is None:
        return question
    earlier = (question._replace(nonces=range(n, encoding.count)) for n in (0, *digits.stops))
    return next((one for one in earlier if key_of(one, count, stamp) == saved.search.key), question)


def read_search(path: Path) -> SavedSearch | None:
    """Read a file without a lock or a change; None if it has no search yet.

    Raises `LocalError` for any other file than a saved search.
    """
    cannot = f"cannot continue the search in {path}"
    with as_local_error(cannot, path):
        if not path.exists():
            return None
        if not path.is_file():
            raise LocalError(f"{cannot}: it is not a regular file; name another file")
        if not path.stat().st_size:
            return None
        with path.open("rb") as file:
            try:
                reader = Reader(file)
            except Damaged:
                file.seek(0)
                if file.read(len(BEGINNING)) == BEGINNING:
                    raise _damage_error(path, "its first line has changed") from None
                raise LocalError(f"{cannot}: it is not a saved search; name another file") from None
            except Unreadable as error:
                raise LocalError(f"{cannot}: {error}") from None
            if reader.owner != OWNER:
                whose = f"a {reader.owner or 'node'}"
                raise LocalError(f"{cannot}: it is the journal of {whose}; name another file")
            if damage := reader.read(stops_at_damage=True):
                mend = f"nonsuch journal mend {quote(str(path))}"
                advice = f"keep what stands before the damage ({mend}), or "
                raise _damage_error(path, damage, advice)
            records = [record for _, _, record in reader.kept()]
    return _parse_saved_search(path, records)


def _parse_saved_search(path: Path, records: Sequence[bytes]) -> SavedSearch | None:
    if not records:
        return None
    try:
        version = msgspec.json.decode(records[0], type=_Version).version
        search, *others = map(_decode_record, records) if version == VERSION else (None,)
    except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
        raise _damage_error(path, error) from None
    if not isinstance(search, Search):
        raise LocalError(
            f"cannot continue the search in {path}: its format has version {version}, and this"
            f" nonsuch reads version {VERSION}; update this one"
        )
    runs = [record.run for record in others if isinstance(record, _Proofs)]
    position = next((record for record in others if isinstance(record, Position)), None)
    if sum(run.count(" ") + 1 for run in runs) != (0 if position is None else position.found):
        raise _damage_error(path, "proofs are missing")
    return SavedSearch(search, runs, position)


def _damage_error(path: Path, why: object, advice: str = "") -> LocalError:
    return LocalError(
        f"the saved search {path} is damaged: {why}; {advice}delete the file and search again"
    )


class Checkpoint:
    """The open and locked file of one search, a `Store`. If the file is missing, it is made.

    Search for its `question`, which has the date and the random field of a saved stamp. Raises
    `LocalError` if the file is in use, is damaged, has another search, or cannot be written.
    """

    def __init__(
        self, path: Path, question: Question, key: str, command: Command | None = None
    ) -> None:
        self.path = path
        self.question = question
        self.saved: SavedProgress | None = None
        self._real_path = Path(os.path.realpath(path))
        read_search(path)  # A journal would repair or convert some files that are not ours.
        self._journal = _open_journal(path)
        try:
            contents = _parse_saved_search(path, [*map(_as_bytes, self._journal.read())])
            if contents is None:
                stamp = question.puzzle.prefix.decode() if question.subject.is_stamp else ""
                self._journal.commit([Persist("search", Search(VERSION, key, stamp, command))])
            else:
                self._restore_progress(contents, key)
        except BaseException:
            self.close(keeps=True)
            raise

    def _restore_progress(self, contents: SavedSearch, key: str) -> None:
        search, runs, position = contents
        if search.key != key:
            raise LocalError(
                f"{self.path} has the search for another question: give the same message and"
                " options as before, or name another file"
            )
        _, puzzle, _, nonces = self.question
        if search.stamp:
            puzzle = replace(puzzle, prefix=search.stamp.encode())
            self.question = self.question._replace(puzzle=puzzle)
        if position is None:
            return
        is_best_inside = position.best is None or position.best in nonces
        if not (nonces.start <= position.next_nonce <= nonces.stop and is_best_inside):
            raise _damage_error(self.path, "a nonce lies outside its range")
        best = None if position.best is None else puzzle.prove(position.best)
        proofs = self._verified_proofs(runs, position.next_nonce)
        self.saved = SavedProgress(
            position.next_nonce, position.found, proofs, best, position.seconds
        )

    def _verified_proofs(self, runs: list[str], stop: int) -> Iterator[Proof]:
        _, puzzle, target, nonces = self.question
        start = nonces.start
        for run in runs:
            if not all(map(str.isdecimal, distances := run.split(" "))):
                raise _damage_error(self.path, "a proof is not a number")
            for nonce in itertools.accumulate(map(int, distances)):
                proof = puzzle.prove(nonce) if start <= nonce < stop else None
                if proof is None or (target is not None and not target.admits(proof.rank)):
                    raise _damage_error(self.path, f"nonce {nonce} is not its next proof")
                start = nonce + 1
                yield proof

    def write(self, series: Series, runs: Sequence[str]) -> None:
        """See `Store`."""
        best = None if series.best is None else series.best.nonce
        position = Position(series.next_nonce, series.found, best, round(series.seconds, 3))
        proofs = (Persist("proofs", _Proofs(run)) for run in runs)
        self._journal.commit([*proofs, Persist("progress", position, replaces=True)])

    def close(self, *, keeps: bool) -> None:
        """See `Store`. A file that cannot be closed or removed must not cost the answer."""
        with contextlib.suppress(LocalError):
            self._journal.close()
        if not keeps:
            with contextlib.suppress(OSError):
                remove(self._real_path)


def _open_journal(path: Path) -> Journal:
    """An empty file, such as one of `tempfile`, is a new one: a journal would warn of it."""
    with contextlib.suppress(OSError):  # The journal says why.
        if not path.stat().st_size:
            with claimed(Path(os.path.realpath(path))), open_locked(path) as file:
                if not os.fstat(file.fileno()).st_size:
                    write_new(file, OWNER, ())
    try:
        return Journal(path, msgspec.json.encode, bytes, OWNER)
    except JournalInUse:
        raise LocalError(
            f"another process continues the search in {path}: wait for its answer, or stop it"
        ) from None


def _as_bytes(record: object) -> bytes:
    assert isinstance(record, bytes), "the journal decodes with `bytes`"
    return record
