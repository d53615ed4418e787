"""The mistakes in the entries of a checked program: in their keys, hashes and times."""

from __future__ import annotations

import json
import math
import re
from collections.abc import Sequence
from statistics import median
from typing import NamedTuple

from nonsuch.checking import Advice, Wrong
from nonsuch.checking.links import shown
from nonsuch.networks.race.ledger import Entry, mistake_in_claim
from nonsuch.support.basics.numerals import real_numeral
from nonsuch.support.text.formatting import plural
from nonsuch.work.presets import race
from nonsuch.work.target import Target

RACES = 5
"""Races in a row. By luck, all their hashes have a further zero once in a million checks."""

ZONE_SECONDS = 900
"""All time zones differ by multiples of this."""

CLOCK_SECONDS = 2.0
"""How far the program's time of day may be from the checker's."""

TICKS_SECONDS = 0.032
"""Two ticks of the coarsest clock, that of Windows."""

EARLY_SECONDS = 0.25
"""Half of the shortest pause between two races in a row."""

LONG_NONCE_MIN = 20_000
"""A search up to a smaller nonce may be too short for a program's clock."""

COUNTED_NONCE_MAX, HASHES_SECOND_MAX = 500_000, 2e9
"""A search for a smaller nonce has begun at 0, and no processor does it faster."""

_TIME_OF_DAY = re.compile(r"(?<!\d)\d\d?:(\d\d?):(\d\d?)(?:[.,:](\d+))?(?!\d)")
_NUMBER = re.compile(r"(?i)(-?\d{1,20}(?:[.,]\d+)?(?:e[-+]?\d\d?)?) ?(?:s|secs?|seconds)?")
_USUAL_TIME = re.compile(r"\d{4}-\d\d-\d\d[ T]\d\d:\d\d")
_EXAMPLE = "2026-11-21 18:40:14.059100"

Fields = dict[str, object]


class FinishedRace(NamedTuple):
    """A `text`, sent at the Unix time `sent_at`. The first of its `entries` came in `seconds`."""

    text: str
    entries: list[Fields]
    sent_at: float
    seconds: float

    @property
    def entry(self) -> Fields:
        """The entry of the winner."""
        return self.entries[0]

    def wrong(self, fault: str, *, goes_on: bool = True) -> Wrong:
        """A finding with this race as its evidence."""
        return Wrong(fault, sent=rf"{self.text}\n", came=as_json(self.entry), goes_on=goes_on)


class _Times(NamedTuple):
    """The times of an entry. `start` and `end` are seconds after its text was sent."""

    race: FinishedRace
    start: float
    end: float
    taken: float

    @property
    def span(self) -> float:
        return self.end - self.start

    @property
    def is_during_race(self) -> bool:
        last = self.race.seconds + CLOCK_SECONDS
        return all(-CLOCK_SECONDS <= at <= last for at in (self.start, self.end))

    @property
    def has_possible_duration(self) -> bool:
        return 0 <= self.taken <= self.race.seconds + TICKS_SECONDS

    @property
    def nonce(self) -> int:
        return nonce if isinstance(nonce := self.race.entry["nonce"], int) else 0

    @property
    def is_long(self) -> bool:
        return self.nonce >= LONG_NONCE_MIN


def as_json(value: object) -> str:
    """A part of a ledger, for people."""
    text = json.dumps(value, ensure_ascii=False)
    return shown(text if text.isprintable() else json.dumps(value))


def check_proofs(races: Sequence[FinishedRace], target: Target) -> None:
    """Judge all but the times. Without a sign of a search, no later step gives points."""
    for ended in races:
        if fault := fault_in_proof(ended.entry, ended.text, target):
            raise ended.wrong(fault, goes_on=_do_all_show_work(races))


def fault_in_proof(entry: Fields, text: str, target: Target) -> str:
    """What is wrong with the entry of this text, apart from its times; empty if nothing is."""
    return _fault_in_fields(entry, text) or _fault_in_hash(entry, target)


def check_difficulty(races: Sequence[FinishedRace], target: Target) -> None:
    """A program must also accept a hash that has no more zeros than necessary."""
    needed = 65 - len(f"{target.value + 1:x}")
    fewest = min(_leading_zeros(str(ended.entry["hash"])) for ended in races)
    if len(races) >= RACES and fewest > needed:
        raise races[0].wrong(
            f"All {len(races)} hashes begin with {fewest} or more zeros, but {needed} are enough."
            " Lower your difficulty, or give the check its --target."
        )


def check_times(races: Sequence[FinishedRace]) -> None:
    """Any time zone and most formats count, and so does a clock with milliseconds only."""
    times = [_entry_times(ended) for ended in races]
    if len(races) >= RACES:
        for key in ("start_time", "end_time"):
            _check_clock_advances(races, key)
    # A single race is no evidence, since the system may set its clock at any time.
    if not any(timing.is_during_race for timing in times):
        raise races[0].wrong("Your start_time and end_time are not the time of day of the search.")
    if any(timing.span < 0 for timing in times) and not any(timing.span > 0 for timing in times):
        raise races[0].wrong("Your end_time is before your start_time.")
    if len(times) >= RACES and _are_starts_too_early(times):
        raise races[-1].wrong(
            "Your start_time is earlier than the transaction. Read the clock when the search"
            " begins, not before the node waits for a client."
        )
    if flawed := _false_durations(times):
        raise flawed[0].race.wrong(
            f"Your time_taken is {flawed[0].taken:g}, and your end_time is {flawed[0].span:.6f} s"
            " after your start_time. Measure all three around the search, in seconds, and do not"
            " round them."
        )


def advise_on_form(first: FinishedRace) -> None:
    """Raise `Advice` if a valid entry differs from those of other programs."""
    if first.entry["transaction_data"] != first.text:
        raise Advice(
            "Your transaction keeps the line feed that `echo` adds. Remove it, so that a text has"
            " the same hash with every client.",
            sent=rf"{first.text}\n",
            came=as_json(first.entry),
        )
    if not _USUAL_TIME.match(str(first.entry["start_time"])):
        raise Advice(f"Other programs write times like {_EXAMPLE}.", came=as_json(first.entry))


def _do_all_show_work(races: Sequence[FinishedRace]) -> bool:
    """Whether each entry has a new hash that begins with a zero, or the nonce of such a hash."""
    hashes = {tuple(re.findall(r"\b0[0-9a-fA-F]{63}\b", str(ended.entry))) for ended in races}
    return len(hashes - {()}) == len(races) or all(map(_has_zero_hash_nonce, races))


def _has_zero_hash_nonce(ended: FinishedRace) -> bool:
    puzzle, nonce = race(ended.text), ended.entry.get("nonce")
    if not isinstance(nonce, int) or not 0 <= nonce < puzzle.nonce.count:
        return False
    return puzzle.prove(nonce).hexdigest.startswith("0")


def _fault_in_fields(entry: Fields, text: str) -> str:
    if lacking := [key for key in Entry.__struct_fields__ if key not in entry]:
        return f"Your entry lacks {plural(len(lacking), 'key')} of the task: {', '.join(lacking)}."
    if entry["transaction_data"] not in (text, f"{text}\n"):
        return "Your transaction_data is not the text. Decode what you read, and add nothing to it."
    if type(entry["node"]) not in (str, int) or entry["node"] == "":
        return f"Your node is {as_json(entry['node'])}. Write the winner's name, such as Node1."
    return ""


def _fault_in_hash(entry: Fields, target: Target) -> str:
    text, nonce, digits = str(entry["transaction_data"]), entry["nonce"], str(entry["hash"]).lower()
    puzzle = race(text)
    if type(nonce) is not int or not 0 <= nonce < puzzle.nonce.count:
        return f"Your nonce is {as_json(nonce)}. The task writes a whole number, from 0."
    proof = puzzle.prove(nonce)
    if proof.hexdigest != digits:
        if digits in (race(form).prove(nonce).hexdigest for form in (text.strip(), f"{text}\n")):
            return (
                "Your transaction_data and the text that you hash differ by a line feed, so the"
                " hash does not fit the entry. Use the same text for both."
            )
        if mistake := mistake_in_claim(text.encode(), nonce, digits):
            return f"Your hash is right only {mistake}"
        return (
            f"Your hash is not that of your nonce, {proof.hexdigest}. The task hashes the"
            " transaction and the nonce's decimal digits, and writes 64 hex digits."
        )
    if not target.admits(proof.rank):
        return (
            f"Your hash begins with {plural(_leading_zeros(digits), 'zero')}, and must not be above"
            f" {target}. Each step of the difficulty asks for two zeros."
        )
    return ""


def _leading_zeros(digits: str) -> int:
    return len(digits) - len(digits.lstrip("0"))


def _parse_seconds(ended: FinishedRace, key: str) -> float:
    """A number, or the seconds of a time of day since its full hour."""
    text = str(ended.entry[key])
    if match := _TIME_OF_DAY.search(text):
        return 60 * int(match[1]) + float(f"{match[2]}.{match[3] or 0}")
    match = _NUMBER.fullmatch(text)
    if match and (seconds := real_numeral(match[1], decimal_comma=True)) is not None:
        return seconds
    wanted = "a number of seconds" if key == "time_taken" else f"a time like {_EXAMPLE}"
    raise ended.wrong(f"Your {key} is {as_json(ended.entry[key])}. Write {wanted}.")


def _parse_timestamp(ended: FinishedRace, key: str) -> float:
    """The same, but a Unix time may also count milliseconds, microseconds or nanoseconds."""
    value = _parse_seconds(ended, key)
    return min(
        (value / unit for unit in (1, 1e3, 1e6, 1e9)), key=lambda at: abs(at - ended.sent_at)
    )


def _check_clock_advances(races: Sequence[FinishedRace], key: str) -> None:
    moments = {_parse_timestamp(ended, key) for ended in races}
    fractions = {round(moment % 1, 6) for moment in moments}
    # A clock with whole seconds may show the same true time in all races.
    if len(moments) == 1 and (fractions != {0} or not _entry_times(races[0]).is_during_race):
        raise races[0].wrong(f"Your {key} is the same in each race. Read the clock each time.")
    if len(fractions) == 1:
        raise races[0].wrong(f"Your {key} counts whole seconds. Add microseconds: {_EXAMPLE}.")


def _entry_times(ended: FinishedRace) -> _Times:
    moments = (_parse_timestamp(ended, key) for key in ("start_time", "end_time"))
    start, end = (math.remainder(at - ended.sent_at, ZONE_SECONDS) for at in moments)
    return _Times(ended, start, end, _parse_seconds(ended, "time_taken"))


def _are_starts_too_early(times: list[_Times]) -> bool:
    """An end_time is not later than its entry, which shows how far the program's clock is ahead."""
    ahead = median(timing.end - timing.race.seconds for timing in times)
    return median(timing.start for timing in times) < ahead - EARLY_SECONDS


def _false_durations(times: list[_Times]) -> list[_Times]:
    """The races whose time_taken cannot be true. A pause beside the search may count or not."""
    impossible = [timing for timing in times if not timing.has_possible_duration]
    if 2 * len(impossible) > len(times):
        return impossible
    in_milliseconds = [time for time in times if 800 * time.span < time.taken < 1010 * time.span]
    if len(in_milliseconds) >= RACES - 1:
        return in_milliseconds
    counted = [timing for timing in times if timing.is_long and timing.nonce < COUNTED_NONCE_MAX]
    if len(counted) > 1 and all(0 < run.taken < run.nonce / HASHES_SECOND_MAX for run in counted):
        return counted
    long = [timing for timing in times if timing.is_long and timing.taken > TICKS_SECONDS]
    if len(long) > 1 and all(timing.span < timing.taken / 100 for timing in long):
        return long
    is_unmeasured = len(times) >= RACES and len({timing.taken % 1 for timing in times}) == 1
    clear = [timing for timing in times if timing.is_long or timing.taken > TICKS_SECONDS]
    return [run for run in clear if is_unmeasured and abs(run.taken - run.span) > TICKS_SECONDS]
