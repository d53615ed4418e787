"""What a question needs beside `work/questions.py`: a clock, chance, and a log for its warnings.

`question_of` reads the arguments of Python's functions, as `cli/puzzles.py` reads options. Some
calls that a command would refuse have a true result, on which programs rely: they get a warning.
"""

from __future__ import annotations

import base64
import logging
import os
import time

from nonsuch.errors import LocalError, shown, whole_number
from nonsuch.search.notices import log_once
from nonsuch.work import hashcash
from nonsuch.work.hashes import OwnFunction
from nonsuch.work.puzzle import Puzzle
from nonsuch.work.questions import Question, Subject
from nonsuch.work.target import Target, check_target

RANDOM_SIZE = 12
"""Bytes of a stamp's random field, as the program `hashcash` has them."""

_log = logging.getLogger(__name__)


def begun(subject: Subject) -> Subject:
    """The subject of a new search: a stamp gets the date and the random field that it lacks."""
    if not subject.is_stamp:
        return subject
    random = base64.b64encode(os.urandom(RANDOM_SIZE)).decode()
    stamp = hashcash.unfinished(subject.message, time.strftime("%y%m%d", time.gmtime()), random)
    return subject._replace(message=str(stamp).encode())


def subject_of(
    given: Puzzle | bytes | str, preset: str, function: str | OwnFunction | None
) -> Subject:
    """The subject of a call."""
    if isinstance(given, Puzzle) and preset != "plain":
        _warn(f"preset={preset!r:.40} has no effect on a Puzzle: remove it, or pass the message")
    subject = Subject.of(given, preset, function)
    stamp = hashcash.unfinished(subject.message, "", "") if subject.is_stamp else None
    if stamp is not None and stamp.date and not stamp.random:
        _warn("the stamp has a date, so its random field stays empty; nonsuch.stamp fills it in")
        return subject
    return begun(subject)


def question_of(
    subject: Subject,
    target: Target | None,
    start: int | None,
    stop: int | None,
    *,
    is_checked: bool = True,
) -> Question:
    """The question of a call: the first proof, or without a target the lowest hash.

    If it `is_checked`, a search that would never end raises `LocalError`.
    """
    if target is not None:
        check_target(target)
    start = None if start is None else _nonce(start, "start")
    question = subject.ask(target, start, None if stop is None else _nonce(stop, "stop"))
    if is_checked and question.nonces:  # "No proof" is the true answer for an empty range.
        question.check()
    for text in question.warnings():
        _warn(text)
    return question


def lowest_question(subject: Subject, upto: int) -> Question:
    """Which nonce up to `upto` has the lowest hash?"""
    question = question_of(subject, None, None, stop_after(upto))
    question.check()
    return question


def first_question(
    subject: Subject, target: Target | None, start: int | None, stop: int | None
) -> Question:
    """Which is the first nonce that meets the target, or without one that of the preset?"""
    target = subject.target if target is None else target
    check_target(target)
    return question_of(subject, target, start, stop)


def stop_after(upto: int) -> int:
    """The `stop` of a range whose last nonce is `upto`."""
    upto = _nonce(upto, "upto")
    if upto < 0:
        raise LocalError(f"the upper end of the range is a nonce, 0 or more; {shown(upto)} is not")
    return upto + 1


def _nonce(value: object, what: str) -> int:
    """An end of a range; `1e6` is one too."""
    if isinstance(value, Target):
        raise LocalError(f"{what} must be a nonce, not a target: write first(message, target)")
    return whole_number(value, what, may_round=True)


def _warn(text: str) -> None:
    """Once, because a program may make the same call in a loop."""
    log_once(_log.warning, text)
