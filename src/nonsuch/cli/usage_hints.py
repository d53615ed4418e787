"""What people type before they read the help.

If it can mean only one thing, the command takes it: `up race`. Otherwise the error names the
options that may be meant.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Mapping, Sequence

from nonsuch import LocalError
from nonsuch.support.basics.numerals import whole_numeral
from nonsuch.support.text.program_name import option_of
from nonsuch.work.hashes import hash_function
from nonsuch.work.presets import PRESETS

_QUOTES = 'put the message in quotes, such as "Your transaction data"'

_TAKE_NUMBERS = ("zeros", "upto", "nodes", "seeds", "port")
"""The parameters that a number without an option is most often meant for."""

_OPTIONS = (
    (
        "trailing|suffix",
        "ends",
        "for the end of a hash, write --ends 00000; it takes hex digits of four bits each, so the"
        " number of trailing zero bits must be a multiple of four",
    ),
    ("prefix|starts", "begins", "for the beginning of a hash, write --begins 00ff"),
    ("^--(large|big|great)", "highest", "for the largest hash of a range, write --highest"),
    ("^--(small|lowest)", "highest", "--upto N alone finds the lowest hash of the nonces 0 to N"),
    ("^-[zd]$", "zeros", "write --zeros 5 for a hash that begins with five zeros"),
    ("^--(algo|function|sha|md5)", "function", "choose the hash function with --hash md5"),
    ("^--(algo|function|sha|md5)", "hashes", "choose the hash function with --hash md5"),
    ("^--(message|text|data|input)$", "message", "write the message without an option"),
    ("^--nonce$", "start", "`verify` checks a nonce, and --start N begins the search at one"),
)
"""A pattern of unknown options, a parameter that the command must have, and the advice."""

_COMMANDS = {
    "mine": "`solve` finds a nonce on this machine, and `miner` works for a pool",
    "hash": "`verify MESSAGE NONCE` shows a hash",
}

_AS_OPTIONS = ("help", "version")


def is_number(word: str) -> bool:
    """Whether a word is a whole number."""
    return whole_numeral(word) is not None


def _is_hash_function(word: str) -> bool:
    try:
        hash_function(word)
    except LocalError:
        return False
    return True


_WITHOUT_OPTION: Mapping[str, Mapping[str, Callable[[str], bool]]] = {
    "verify": {"nonce": is_number},
    "up": {"network": lambda word: not is_number(word)},
    "simulate": {"network": lambda word: not is_number(word)},
    "bench": {"preset": PRESETS.__contains__, "function": _is_hash_function},
    "info": {"function": _is_hash_function},
}
"""For each command, the parameters whose option may be left out, and their words."""


def meant_parameter(command: str, words: Sequence[str], free: Collection[str]) -> str | None:
    """The parameter that gets the words left over, among those that are `free` of a value."""
    fitting = (
        name
        for name, fits in _WITHOUT_OPTION.get(command, {}).items()
        if len(words) == 1 and name in free and fits(words[0])
    )
    return next(fitting, None)


def with_dashes(arguments: Sequence[str], commands: Collection[str]) -> list[str]:
    """`help solve` is `solve --help`, and `version` is `--version`, unless it is a command."""
    if not arguments or arguments[0] not in _AS_OPTIONS or arguments[0] in commands:
        return [*arguments]
    return [*arguments[1:], f"--{arguments[0]}"]


def advice_on_words(words: Sequence[str], values: Mapping[str, object]) -> str:
    """What to do with words that are left over; empty if only the help can say that."""
    host = values.get("pool") or values.get("address")
    port = values.get("message") or words[0]
    if isinstance(host, str) and ":" not in host and re.fullmatch("[0-9]{4,5}", f"{port}"):
        return f"write the address as one word, {host[:80]}:{port}"
    if values.get("config"):
        return "separate the neighbours with commas, as in 6001,6002"
    quotes = [_QUOTES] * ("message" in values)
    if len(words) > 1 or not is_number(words[0]) or "nonce" in values:
        return "".join(quotes)
    examples = [f"{option_of(name)} {words[0]}" for name in _TAKE_NUMBERS if name in values]
    number = [f"a number needs an option, such as {' or '.join(examples)}"] * bool(examples)
    return "; or ".join(number + quotes)


def advice_on_option(option: str, parameters: Collection[str | None]) -> str:
    """What to write instead of an unknown option; empty if a similar name is the best guess."""
    fitting = (
        advice for form, name, advice in _OPTIONS if name in parameters and re.search(form, option)
    )
    return next(fitting, "")


def advice_on_command(word: str, parameters: Collection[str | None]) -> str:
    """The same for an unknown command, below one that has these parameters."""
    if "port" in parameters and re.fullmatch(r"(\S*:)?[0-9]+", word):
        return "write the address to listen on as --host HOST and --port PORT"
    return _COMMANDS.get(word, "")
