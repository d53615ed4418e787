"""What readers without the token learn of a contest: the class on its projector, and on phones.

They get a picture of their own, made only of the facts that `public_facts` returns. It has short
names, and says of no student that they are absent, have left, or have made a mistake.
"""

from __future__ import annotations

import re
import unicodedata
from collections import Counter
from collections.abc import Iterator
from functools import lru_cache
from typing import NamedTuple

from msgspec.structs import replace

from nonsuch.extras.contest import facts
from nonsuch.extras.contest.people import People
from nonsuch.extras.contest.records import BUILT_IN, PROVIDED
from nonsuch.extras.contest.statistics import ContestStatistics, PersonStatistics
from nonsuch.extras.contest.web.lecturer_controls import ChainSeen, LostSeen, RefusalsSeen

LETTERS_MAX = 3
"""Letters of a surname that may tell two students apart. After that, a number does."""

REFUSALS_MAX = 6
"""The last refusals that have room beside the table."""


class Alias(NamedTuple):
    """The key of a person's row on the projector, and the name there."""

    key: str
    name: str


HIDDEN = Alias("•••", "•••")
"""A muted person."""


def public_facts(people: People, fact: object) -> Iterator[object]:
    """What everybody may know of this fact: nothing, unless its kind is named here."""
    match fact:
        case facts.TaskBegan() | facts.TaskPaused() | facts.ContestFinished():
            yield fact
        case facts.ChainReplaced():
            alias = aliases(people).get(fact.word, HIDDEN)
            yield replace(fact, word=alias.key, name=alias.name)
        case ChainSeen() | LostSeen():
            by_word = aliases(people)
            blocks = (replace(b, finder=by_word.get(b.finder, HIDDEN).key) for b in fact.blocks)
            yield replace(fact, blocks=tuple(blocks))
        case ContestStatistics():
            by_word = aliases(people)
            shown = [person for person in fact.people if person.word in by_word]
            came = (person for person in shown if person.presence != "absent")
            yield replace(fact, people=tuple(_mask_status(row, by_word[row.word]) for row in came))
            yield _last_refusals(shown)
        case _:
            pass


def _mask_status(person: PersonStatistics, alias: Alias) -> PersonStatistics:
    """A student who has left, is silent or was refused looks like one who only listens."""
    return replace(
        person,
        name=alias.name,
        word=alias.key,
        kind=person.kind if person.kind in (*PROVIDED, BUILT_IN) else "",  # A player may send any.
        presence=person.presence if person.presence in ("mining", "done") else "connected",
        refusal="",
        refusal_at=0.0,
    )


def _last_refusals(people: list[PersonStatistics]) -> RefusalsSeen:
    newest = sorted(people, key=lambda person: -person.refusal_at)
    texts = dict.fromkeys(row.refusal for row in newest if row.refusal and row.kind != BUILT_IN)
    return RefusalsSeen(tuple(texts)[:REFUSALS_MAX])


def aliases(people: People) -> dict[str, Alias]:
    """Those of all people who are not muted, by their names in blocks.

    A student's name in blocks may be the full name, so the key is made of the short one. Its blank
    keeps it apart from all names in blocks.
    """
    listed = (player for player in people if player.is_listed)
    students = {player.word: player.person.name for player in listed if not player.person.kind}
    short = dict(zip(students, short_names(tuple(students.values())), strict=True))
    return {
        word: Alias(f"student {short[word]}", short[word])
        if word in short
        else Alias(word, player.person.name)
        for word, player in people.by_word.items()
        if not player.muted
    }


@lru_cache(maxsize=1)
def short_names(names: tuple[str, ...]) -> tuple[str, ...]:
    """`Anna B.` for `Anna Berg`. Equal ones get more letters, or else a number."""
    forms = [_name_abbreviations(name) for name in names]
    counts = Counter(form for choices in forms for form in set(choices))
    numbers: Counter[str] = Counter()
    short = []
    for choices in forms:
        form = next((form for form in choices if counts[form] == 1), "")
        if not form:
            numbers[choices[0]] += 1
        short.append(form or f"{choices[0]} ({numbers[choices[0]]})")
    return tuple(short)


def _name_abbreviations(name: str) -> list[str]:
    """The short forms of a name, the shortest first. None spells a surname of several letters."""
    plain = re.sub(r"\(.*\)|@\S*", "", unicodedata.normalize("NFC", name))
    surname, _, first_names = plain.partition(",")
    words = re.findall(r"[^\s._,]+", f"{first_names} {surname}") or ["?"]
    if len(words) > 1:
        first, last = f"{words[0]} ", words[-1]
    elif unicodedata.east_asian_width(words[0][0]) == "W":  # A full name has no blank there.
        first, last = "", words[0]
    else:
        return words
    most = max(1, min(LETTERS_MAX, len(last) - 1))
    return [f"{first}{last[:letters]}." for letters in range(1, most + 1)]
