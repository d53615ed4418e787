"""Commands as lines that people paste into a shell, and the words of a line that they have typed.

A line for Windows has double quotes, which cmd, PowerShell 5.1 and PowerShell 7 all understand. Two
kinds of words have no common form. One with `$` or a backtick gets single quotes, for PowerShell.
One that is empty or has `"` suits cmd and PowerShell 7.3, since older versions drop these.
"""

from __future__ import annotations

import re
import shlex
import sys
from collections.abc import Iterable, Sequence

join_posix = shlex.join
split_posix = shlex.split

_CALL = "& "
"""PowerShell needs this before a program in quotes. cmd refuses it: no form suits both."""

# The patterns stay texts: only Windows needs most of them, and each start would compile them.
_PLAIN = r"(?!@|-[^-].*[.:])[\w@+=:./\\-]+"
"""A word that needs no quotes on Windows. PowerShell would divide `-Dname.x` at the dot."""

_NEEDS_SINGLE_QUOTES = r'[$`\u201c-\u201e]|\\"'
"""PowerShell takes typographic quotation marks for plain ones."""

_NOT_PORTABLE = r'[$`\u201c-\u201e"\\!]'

_WORD = r"""'((?:[^']|'')*)'(?!\S)|(?!')((?:\\[\\"]|"(?:\\.|[^"\\])*"|[^\s"])++)(?!\S)|\S"""
_DOUBLED = r"(['\u2018-\u201b])\1"
_QUOTES = r'(\\*)("+)'


def quote(word: str) -> str:
    """One argument of a command, for the shells of this system."""
    return join([word])


def join(words: Iterable[str]) -> str:
    """Arguments of a command, for the shells of this system."""
    if sys.platform == "win32":
        return join_windows(words)
    else:
        return join_posix(words)


def join_command(words: Sequence[str]) -> str:
    """A program and its arguments, for the shells of this system."""
    if sys.platform == "win32":
        return command_windows(words)
    else:
        return join_posix(words)


def join_portable(words: Iterable[str]) -> str:
    """Arguments for the shells of all systems. A word without such a form is for this system."""
    return " ".join(quote(w) if re.search(_NOT_PORTABLE, w) else _quote_word(w) for w in words)


def split(line: str) -> list[str]:
    """The words of a command. Raises `ValueError` if a quotation does not end."""
    if sys.platform == "win32":
        return split_windows(line)
    else:
        return split_posix(line)


def typed_path(word: str) -> str:
    r"""The path that was meant. Raises `ValueError` if the shell has joined other arguments to it.

    On Windows, `"C:\my files\"` arrives as `C:\my files"`, followed by the rest of the line.
    PowerShell 5.1 adds such a backslash when it completes the name of a folder.
    """
    if sys.platform == "win32":
        word = word.removesuffix('"')
        if '"' in word:
            raise ValueError("leave out the backslash before its closing quotation mark")
        if re.match(r"~[^/\\]", word):  # Python would guess the folder of a user with this name.
            return f".\\{word}"
    return word


def join_windows(words: Iterable[str]) -> str:
    """`join` on Windows."""
    return " ".join(map(_quote_word, words))


def command_windows(words: Sequence[str]) -> str:
    """`join_command` on Windows."""
    return ("" if re.fullmatch(_PLAIN, words[0]) else _CALL) + join_windows(words)


def split_windows(line: str) -> list[str]:
    """`split` on Windows: backslashes are part of a word, except before a double quote.

    A whole word may also be in single quotes, since PowerShell 5.1 loses inner double quotes.
    """
    words = []
    for match in re.finditer(_WORD, line.strip().removeprefix(_CALL)):
        if match.lastindex is None:
            raise ValueError("No closing quotation")
        words.append(_unquote_word(match[2]) if match[2] else re.sub(_DOUBLED, r"\1", match[1]))
    return words


def _quote_word(word: str) -> str:
    r"""By Microsoft's "Parsing C command-line arguments". With `\"`, cmd would see a quote end."""
    if re.fullmatch(_PLAIN, word):
        return word
    if re.search(_NEEDS_SINGLE_QUOTES, word):
        return "'{}'".format(re.sub(r"['\u2018-\u201b]", r"\g<0>\g<0>", word))
    # PowerShell 7 passes on both of the last backslashes, which does not change a path.
    return '"{}"'.format(re.sub(r"\\+\Z", r"\g<0>\g<0>", word).replace('"', '""'))


def _unquote_word(word: str) -> str:
    """The reverse of `_quote_word`, for a word that may have several parts in quotes."""
    is_inside = False

    def unescape(match: re.Match[str]) -> str:
        nonlocal is_inside
        backslashes, is_escaped = divmod(len(match[1]), 2)
        quotes = len(match[2]) - is_escaped
        if quotes and not is_inside:
            is_inside, quotes = True, quotes - 1
        is_inside ^= quotes % 2 == 1
        return "\\" * backslashes + '"' * (is_escaped + quotes // 2)

    return re.sub(_QUOTES, unescape, word)
