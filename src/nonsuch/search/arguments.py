"""What a question needs beside `work/questions.py`: a clock, chance, and a log for its warnings.

`question_from` reads the options of a Python function, as `cli/puzzle_options.py` reads those of a
command. `question_of` is for the functions that take a `Target` and a `stop`. Some calls that a
command would refuse have a true result, on which programs rely: they get a warning.
"""

from __future__ import annotations

import binascii
import os
import time
from typing import TypedDict

from nonsuch.errors import LocalError, shown
from nonsuch.search.target_options import TargetOptions, Wording
from nonsuch.support.basics.once_log import log_once
from nonsuch.support.basics.plain_numbers import whole_number
from nonsuch.work import hashcash
from nonsuch.work.hashes import OwnFunction
from nonsuch.work.puzzle import Puzzle, as_bytes
from nonsuch.work.questions import TEMPLATE, Question, Subject
from nonsuch.work.target import Target, check_target

RANDOM_SIZE = 12
"""Bytes of a stamp's random field, as the program `hashcash` has them."""


def _warn(text: str) -> None:
    """Once, because a program may make the same call in a loop."""
    import logging

    log_once(logging.getLogger(__name__).warning, text)


ARGUMENTS = Wording(str, "=", _warn)
"""The wording of Python's functions."""


class OptionsBesideUpto(TypedDict, total=False):
    """`QuestionOptions` for a function that also takes `upto` by position."""

    start: int | None
    zeros: int | None
    zero_bits: int | None
    bits: int | str | None
    target: Target | int | str | None
    difficulty: float | None
    begins: str | None
    ends: str | None
    least: int | str | None
    equals: str | None
    highest: bool
    fastest: bool
    template: bytes | str | None
    preset: str
    hash: str | OwnFunction | None


class QuestionOptions(OptionsBesideUpto, total=False):
    """The options that say what is asked, named as those of `nonsuch solve`."""

    upto: int | None


def question_from(
    subject: Puzzle | bytes | str | None, options: QuestionOptions, *, count: int | None = None
) -> Question:
    """The first proof of a target; with only `upto`, the lowest hash. A template needs no subject.

    If the call has a `count` of proofs, it needs a target, also with `upto`. Raises `TypeError` for
    an unknown option, and `LocalError` for an invalid value.
    """
    if not options.keys() <= QuestionOptions.__optional_keys__:
        unknown = min(options.keys() - QuestionOptions.__optional_keys__)
        names = ", ".join(QuestionOptions.__annotations__)
        raise TypeError(f"unexpected keyword argument {unknown!r}; a question has {names}")
    start, upto = options.get("start"), options.get("upto")
    question = target_options_of(options).ask(
        _subject_of_options(subject, options),
        None if start is None else _validate_nonce(start, "start"),
        None if upto is None else stop_after(upto),
        ARGUMENTS,
        count=count,
    )
    for text in question.warnings():
        _warn(text)
    return question


def target_options_of(options: QuestionOptions) -> TargetOptions:
    """Those of the options that say which hashes count."""
    return TargetOptions._make(map(options.get, TargetOptions._fields))


def _subject_of_options(message: Puzzle | bytes | str | None, options: QuestionOptions) -> Subject:
    template, preset = options.get("template"), options.get("preset", "plain")
    if template is None:
        if message is None:
            raise LocalError("no message: pass a text, bytes, a Puzzle or template=")
        return subject_of(message, preset, options.get("hash"))
    if message is not None:
        raise LocalError("pass a message or template=, not both; a template has all the text")
    if preset != "plain":
        raise LocalError(f"template= takes plain text: remove preset={preset!r:.40}")
    return Subject(TEMPLATE, as_bytes(template, "a template"), options.get("hash"))


def with_stamp_fields(subject: Subject) -> Subject:
    """The subject of a new search: a stamp gets the date and the random field that it lacks."""
    if not subject.is_stamp:
        return subject
    random = binascii.b2a_base64(os.urandom(RANDOM_SIZE), newline=False).decode()
    date = time.strftime("%y%m%d", time.gmtime())
    stamp = hashcash.unfinished_stamp(subject.message, date, random)
    return subject._replace(message=str(stamp).encode())


def subject_of(
    message: Puzzle | bytes | str, preset: str, function: str | OwnFunction | None
) -> Subject:
    """The subject of a call."""
    if isinstance(message, Puzzle) and preset != "plain":
        _warn(f"preset={preset!r:.40} has no effect on a Puzzle: remove it, or pass the message")
    subject = Subject.of(message, preset, function)
    if not subject.is_stamp:
        return subject
    stamp = hashcash.unfinished_stamp(subject.message, "", "")
    if stamp.date and not stamp.random:
        _warn("the stamp has a date, so its random field stays empty; nonsuch.stamp fills it in")
        return subject
    return with_stamp_fields(subject)


def question_of(
    subject: Subject,
    target: Target | None,
    start: int | None,
    stop: int | None,
    *,
    is_checked: bool = True,
    seeks_proof: bool = True,
) -> Question:
    """The question of a call: the first proof, or without a target the lowest hash.

    If it `is_checked`, a search that would never end raises `LocalError`.
    """
    if target is not None:
        check_target(target)
    start = None if start is None else _validate_nonce(start, "start")
    question = subject.ask(target, start, None if stop is None else _validate_nonce(stop, "stop"))
    if is_checked and question.nonces:  # "No proof" is the true answer for an empty range.
        question.check()
    for text in question.warnings(seeks_proof=seeks_proof):
        _warn(text)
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
    upto = _validate_nonce(upto, "upto")
    if upto < 0:
        raise LocalError(f"the upper end of the range is a nonce, 0 or more; {shown(upto)} is not")
    return upto + 1


def _validate_nonce(value: object, what: str) -> int:
    """An end of a range; `1e6` is one too."""
    if isinstance(value, Target):
        raise LocalError(f"{what} must be a nonce, not a target: write first(message, target)")
    return whole_number(value, what, may_round=True)
