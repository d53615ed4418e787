"""Which students of a list have handed in a submission, by its name.

    course systems   a name and a number, see `submission_names.py`
    repositories     gossip-miner-annab
    Gradescope       submission_3001, with its students in submission_metadata.yml
    people           1001234, anna.berg@example.org, Berg_Anna_hw3

A wrong mark is worse than a missing one. So a name counts only if the other words of the folder
cannot be part of another name, and a folder that fits two students belongs to neither.
"""

from __future__ import annotations

import re
import unicodedata
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from itertools import combinations
from pathlib import Path
from typing import NamedTuple

from nonsuch.extras.class_lists.cells import digits_in, is_mark, plain
from nonsuch.extras.class_lists.class_list import ClassList
from nonsuch.extras.class_lists.course_systems import System, groups_of, numbers_of, system_of
from nonsuch.extras.class_lists.headers import phrases
from nonsuch.extras.class_lists.identity import Identity
from nonsuch.extras.class_lists.matching import Matcher, surest
from nonsuch.extras.class_lists.rows import ListRow
from nonsuch.extras.class_lists.table_layout import NUMBER_DIGITS_MIN
from nonsuch.extras.homework.marking.download import METADATA
from nonsuch.extras.homework.marking.main_file import SOURCE
from nonsuch.extras.homework.marking.safe_copy import ARCHIVE
from nonsuch.extras.homework.marking.submission_names import Label
from nonsuch.extras.homework.marking.submissions import Submission
from nonsuch.support.text.encodings import read_text

METADATA_BYTES_MAX = 2**28
"""The file has the output of each attempt of each student."""

RUN_WORDS_MAX = 12
"""Words of a name or a mail address."""

SHARED_PART = 0.75
"""A word in this part of all folders names the task."""

NAME_LETTERS_MIN = 3
"""A shorter part of a name is in many words by chance."""

_GRADESCOPE = re.compile(r"submission_\d+")
_SUBMITTERS = re.compile(
    r"^(\S+):\n(?: .*\n|\n)*?  :submitters:\n((?:  [- ] .*\n?)+)", re.MULTILINE
)
_FIELD = re.compile(r"^  [- ] :(name|sid|email): ['\"]?(.*?)['\"]?$", re.MULTILINE)

_USUAL = phrases(
    "homework, hw, assignment, lab, project, task, exercise, submission, solution, final, late,"
    " copy, new, main, master, pool, gossip, miner, Abgabe, Aufgabe, py, js, java, zip, tar, gz,"
    " tgz, rar"
)
_UMLAUTS = str.maketrans({"ä": "ae", "ö": "oe", "ü": "ue"})


class Authors(NamedTuple):
    """The students of a submission. `doubt` is for the lecturer."""

    students: Sequence[ListRow] = ()
    doubt: str = ""


class AuthorFinder:
    """Finds the students of the submissions in a `root` folder. Raises `LocalError`."""

    def __init__(self, listed: ClassList, root: Path, submissions: Sequence[Submission]) -> None:
        self._by_folder = _read_submitters(root / METADATA)
        self._system, self._numbers = system_of(listed), numbers_of(listed)
        self._by_number = {number: student for student, number in self._numbers.items() if number}
        self._is_other_worksheet = self._system is System.MOODLE and not any(
            submission.label.number in self._by_number for submission in submissions
        )
        self._groups = Matcher(groups_of(listed), lambda group: _spellings_of_name(group[0]))
        by_word = defaultdict[str, set[ListRow]](set)
        for student in listed.students:
            for word in _words_in(student.identity.name):
                by_word[plain(word)].add(student)

        def keys(student: ListRow) -> set[str]:
            user = student.identity.mail.partition("@")[0]
            # The address anna@ does not make the folder of each Anna hers.
            is_own = by_word.get(plain(user), set()) <= {student}
            texts = (*_identifying_texts(student), user * is_own)
            return {key for text in texts for key in _spellings(text)}

        self._matcher = Matcher(listed.students, keys)
        self._by_short_name = Matcher(listed.students, _without_middle_names)
        names = [submission.label.who for submission in submissions if not submission.is_stray]
        counts = Counter(word for name in names for word in set(map(plain, _words_in(name))))
        count_min = max(SHARED_PART * len(names), 2)
        shared = {word for word, count in counts.items() if count >= count_min}
        self._of_task = {word for word in shared - by_word.keys() if counts[word] > 2}
        """Words of most folders, such as a year. They are no student's, even if an ID is equal."""
        of_folder = map(plain, _words_in(root.resolve().name))
        self._harmless = {*_USUAL, *shared, *of_folder} - {*by_word}
        # All repositories may begin with `pool-`, although a student is called Pool.
        self._harmless |= {word for word in shared if counts[word] == len(names) > 2}

    def of(self, submission: Submission) -> Authors:
        """The students of a submission."""
        if submission.name in self._by_folder:
            results = [self._match_identity(who) for who in self._by_folder[submission.name]]
            students = dict.fromkeys(student for owned in results for student in owned.students)
            doubts = (f"has a submitter that {owned.doubt}" for owned in results if owned.doubt)
            return Authors(list(students), next(doubts, ""))
        if _GRADESCOPE.fullmatch(submission.name):
            return Authors(doubt=f"matches no student without Gradescope's {METADATA}")
        label = submission.label
        if label.number and label.system is self._system and self._numbers:
            return self._match_canvas_group(label) or self._match_number(label)
        owned = self._match_name(label.who, is_user=not label.system)
        if owned.students:
            return owned
        return self._match_group(label) or self._match_short_name(label) or owned

    def _match_short_name(self, label: Label) -> Authors | None:
        """A school's list has middle names, which its course system leaves out."""
        students = self._by_short_name.candidates(_spellings(label.who))
        if not label.system or len(students) != 1 or self._students_in(_words_in(label.who)):
            return None
        return Authors(students, f"counts for {_name_list(students)}, whose name is longer")

    def _match_identity(self, who: Identity) -> Authors:
        like = self._matcher.candidates(key for text in who.keys for key in _spellings(text))
        best = surest(like, lambda row: who.sureness(row.identity))
        if len(best) == 1 and who.has_word_of(best[0].identity):
            return Authors(best)
        return self._match_name(" ".join(who.keys))

    def _match_group(self, label: Label) -> Authors | None:
        if label.system is System.MOODLE and not label.number:
            return None  # Moodle puts all students without a group into a default group.
        if label.system:  # Brightspace adds the member who has handed in.
            is_added = label.system is System.BRIGHTSPACE
            texts = [label.who, label.who.rpartition(" - ")[0] * is_added]
        else:
            words = [*map(plain, _words_in(SOURCE.sub("", ARCHIVE.sub("", label.who))))]
            ends = (words[at:] for at in range(len(words)) if {*words[:at]} <= self._harmless)
            texts = [text for text in map("".join, ends) if not text.isdecimal()]
        groups = self._groups.candidates(filter(None, map(plain, texts)))
        if len(groups) > 1:
            return Authors(doubt=f"matches the groups {groups[0][0]} and {groups[1][0]}")
        return Authors(groups[0][1]) if groups else None

    def _match_canvas_group(self, label: Label) -> Authors | None:
        """In Canvas the number is a member's. If the list disagrees, its groups may be outdated."""
        group, holder = self._match_group(label), self._by_number.get(label.number)
        members = group.students if group and label.system is System.CANVAS else ()
        if members and holder and holder not in members:
            doubt = f"has the number of {_name_list([holder])}, who is not in this group"
            return Authors(doubt=doubt)
        return group

    def _match_number(self, label: Label) -> Authors:
        """The number may be that of a group, so it counts only if the name fits too."""
        if self._is_other_worksheet:
            students, doubt = self._match_name(label.who)
            return Authors(students, doubt or "has another number in this worksheet")
        named = self._students_in(_words_in(label.who))
        holder = self._by_number.get(label.number)

        def sureness(student: ListRow) -> int:
            name = student.identity.name
            return Identity(name, label.number).sureness(Identity(name, self._numbers[student]))

        if holder is None:
            students, doubt = self._match_name(label.who)
            if doubt or surest(students, sureness):
                return Authors(students, doubt)
            return Authors(doubt=f"has the name of {_name_list(students)}, but another number")
        is_anonymous = plain(label.prefix) == plain(holder.cells[0])
        if is_anonymous or surest(named, sureness) == [holder]:
            return Authors([holder])
        who = _name_list([holder])
        # In Canvas the number is always a student's, whose name may have changed.
        words = map(plain, _words_in(holder.identity.name))
        parts = tuple(word for word in words if len(word) >= NAME_LETTERS_MIN)
        has_part = plain(label.who).startswith(parts) or plain(label.who).endswith(parts)
        if label.system is System.CANVAS and has_part and not named:
            return Authors([holder], f"has the number and a part of the name of {who}")
        # Its gradebook has no groups. The number must not be another student's ID as well.
        is_group = label.system is System.CANVAS and label.who[-1].isdecimal() and not named
        if is_group and set(self._students_in([label.number])) <= {holder}:
            doubt = f"is a group's, but without a column Group counts only for {who}"
            return Authors([holder], doubt)
        return Authors(doubt=f"has the number of {who}, but another name")

    def _match_name(self, text: str, *, is_user: bool = False) -> Authors:
        """With `is_user`, the text may have a user name, which then beats a similar name."""
        words = _words_in(text)
        covered = self._students_in(words)
        named, doubt = sorted(covered, key=lambda row: row.row), ""
        if is_user and named[1:] and all(covered[row] == covered[named[0]] for row in named):
            exact = [row for row in named if _has_id(text, row)]
            if len(exact) == 1:
                named.remove(exact[0])
                similar = _name_list(named)
                doubt = f"has the user name of {_name_list(exact)}, and is similar to {similar}"
                named = exact
        if len(named) != 1:
            return Authors(doubt=f"matches {_name_list(named) or 'no student of the list'}")
        has_mail = named[0].identity.mail in text.casefold().split()
        if not has_mail and not self._is_sure_match(named[0], words, covered[named[0]]):
            return Authors(doubt=f"matches {_name_list(named)} only in part")
        return Authors(named, doubt)

    def _students_in(self, words: Sequence[str]) -> dict[ListRow, set[int]]:
        """For each student, the indices of the words that spell a name, an ID or an address.

        A student is left out if another one has the same indices and more.
        """
        covered = defaultdict[ListRow, set[int]](set)
        for start in range(len(words)):
            for end in range(start + 1, min(start + RUN_WORDS_MAX, len(words)) + 1):
                run = words[start:end]
                text = "".join(run)
                # The number in `Anna Berg (2)` is no ID, and neither is a date with hyphens.
                is_odd = text.isdecimal() and (len(text) < NUMBER_DIGITS_MIN or len(run) > 1)
                if (is_odd and run != words) or set(map(plain, run)) <= self._of_task:
                    continue
                for student in self._matcher.candidates(_spellings(text)):
                    covered[student].update(range(start, end))
        parts = set(map(frozenset, covered.values()))
        return {row: own for row, own in covered.items() if not any(own < part for part in parts)}

    def _is_sure_match(self, student: ListRow, words: Sequence[str], indices: set[int]) -> bool:
        """Whether the words have a student number, or nothing that may name another student."""
        ids = student.identity.ids
        numbers = {plain(id_) for id_ in ids if digits_in(id_) >= NUMBER_DIGITS_MIN}
        if any(plain(words[at]).lstrip("0") in numbers for at in indices):
            return True
        lengths = set(map(digits_in, numbers))
        rest = (plain(word) for at, word in enumerate(words) if at not in indices)
        return all(
            word in self._harmless or 0 < digits_in(word) not in lengths or _is_task_word(word)
            for word in rest
        )


def _is_task_word(word: str) -> bool:
    """Whether this is a word such as `homework3`."""
    return word[-1:].isdecimal() and word.rstrip("0123456789") in _USUAL


def _words_in(text: str) -> list[str]:
    signs = unicodedata.normalize("NFC", text)
    spaced = "".join(sign if sign.isalnum() or is_mark(sign) else " " for sign in signs)
    return re.sub(r"(?<=[a-z])(?=[A-Z])", " ", spaced).split()


def _spellings(text: str) -> set[str]:
    """`muller` and `mueller` for `Müller`. Zeros at the beginning do not count, as in an ID."""
    replaced = unicodedata.normalize("NFC", text).lower().translate(_UMLAUTS)
    return {plain(form).lstrip("0") for form in (text, replaced)} - {""}


def _identifying_texts(student: ListRow) -> Iterator[str]:
    """The IDs, the address, and the name with each of its parts first."""
    yield from (*student.identity.ids, student.identity.mail)
    parts = student.identity.name.split()
    yield from ("".join(parts[first:] + parts[:first]) for first in range(len(parts)))


def _without_middle_names(student: ListRow) -> Iterator[str]:
    """The first name before or after later words: any of them may be the last name."""
    first, *rest = student.identity.name.split()
    for start, end in combinations(range(len(rest) + 1), 2):
        last = "".join(rest[start:end])
        yield from _spellings(first + last) | _spellings(last + first)


def _spellings_of_name(name: str) -> list[str]:
    key = plain(name)
    return [key, f"group{key}", f"team{key}"]


def _has_id(text: str, student: ListRow) -> bool:
    """Whether the text has an ID or a user name with exactly its signs."""
    forms = (rf"(?<![^\W_]){re.escape(id_)}(?![^\W_])" for id_ in student.identity.ids)
    return any(re.search(form, text.casefold()) for form in forms)


def _name_list(students: Sequence[ListRow]) -> str:
    return " and ".join(f"{student.identity.name} (row {student.row})" for student in students[:3])


def _read_submitters(path: Path) -> dict[str, list[Identity]]:
    """The students of each folder.

    Gradescope writes these lines in one fixed form, and the rest of the file is large.
    """
    text = read_text(path, METADATA_BYTES_MAX) if path.exists() else ""
    return {
        folder: [_parse_submitter(lines) for lines in re.split(r"\n(?=  - )", students)]
        for folder, students in _SUBMITTERS.findall(text)
    }


def _parse_submitter(lines: str) -> Identity:
    fields = defaultdict(str, _FIELD.findall(lines))
    return Identity.of(fields["name"], fields["sid"], fields["email"])
