"""The wire of a contest: lines of text that a first-year student can type, or the same as JSON.

    > HELLO 4711                           {"hello": "4711"}
    < OK task 2 anna                       {"ok": true, "task": 2, "name": "anna"}
    < WORK 00000a3f…c2 24                  {"work": "00000a3f…c2", "bits": 24}
    > BLOCK 00000a3f…c2 anna 81723311      {"block": "00000a3f…c2 anna 81723311"}
    < OK 58                                {"ok": true, "number": 58}
    < NO work: 19 zero bits, 24 needed     {"ok": false, "rule": "work", "why": "19 zero bits, …"}

*However the bytes are split, `feed` returns messages, waits for the end of a line, or raises
`RemoteProtocolError`.* It raises only if the caller does not send text: a browser, TLS, or a node
of another network. Any other mistake becomes an `Unreadable` message, and the next line is read.
The contest answers in the form of the last line: text or JSON, with LF or CRLF.

Programs send lines in many ways, and all of these are accepted: LF, CRLF, CR NUL or CR as the end,
the zero byte of a C string, a byte-order mark, small letters in commands, backspace, and what
Telnet programs negotiate.
"""

from __future__ import annotations

import math
import re
from typing import get_args

import msgspec

from nonsuch.errors import RemoteProtocolError
from nonsuch.extras.contest import messages
from nonsuch.extras.contest.messages import (
    Accepted,
    Ask,
    Block,
    End,
    Hello,
    Question,
    Refused,
    Table,
    TaskChanged,
    Unfinished,
    Unreadable,
    Welcome,
    Work,
)
from nonsuch.protocols.service_detection import CONTEST

LINE_BYTES_MAX = 1000
"""Longest line of a player. A block has some hundred bytes."""

SKIPPED_BYTES_MAX = 2**20
"""How much of a longer line is read up to its end. Then the connection ends."""

SHOWN_CHARACTERS = 40
"""How much of a wrong text an answer repeats."""

ANSWER_BYTES_MAX = 2**20
"""Longest line of a contest, for programs of ours: the scores of a thousand people."""

END_SECONDS = 2.0
"""How long a program's line may lack its end until the program gets a hint."""

TYPING_SECONDS = 30.0
"""The same after a single key: a person may be looking for the code."""

KEY_BYTES_MAX = 4
"""The longest character of UTF-8."""

QUESTIONS: tuple[Question, ...] = get_args(Question)
_ASKS: dict[str, Ask] = {question: Ask(question) for question in QUESTIONS}
COMMANDS = "HELLO, BLOCK, WORK, SCORE, CHAIN, HELP and BYE"

_MARK = b"\xef\xbb\xbf"
_TELNET = re.compile(rb"\xff(?:[\xfb-\xfe].|\xfa.*?\xff\xf0|[^\xff])", re.DOTALL)
"""Negotiations of Telnet (RFC 854)."""

_END = re.compile(rb"([\r\n])")
_ERASE = re.compile("[\b\x7f]")
_UTF_16 = re.compile("[^\0]\0[^\0]\0")

_UNDECIDED = re.compile(rb"\0[^\0]?")
_WRITE_UTF = re.compile(rb"\0[^\0][ -~]")
_NO_TEXT = re.compile(rb"\0(?![^\0]\0)|\x16|[A-Z]{3,7} [^\s\0]+ HTTP/1\.")
"""First bytes. After a zero, the next two tell UTF-16 from Java's length and from a frame."""

_GLUED = re.compile("hello|block", re.IGNORECASE)
_FIRST = re.compile(r"(?:[0-9a-fA-F]{16,}|text\d+)\b")
"""The first word of a block: a hash, or a text of the task *find*."""


class _JsonLine(msgspec.Struct):
    """A line of JSON from a player. It has one of the first fields."""

    hello: str | int | None = None
    block: str | None = None
    work: object = None
    score: object = None
    chain: object = None
    help: object = None
    bye: object = None
    agent: str = ""


_read_json = msgspec.json.Decoder(_JsonLine).decode
_write_json = msgspec.json.encode


def shown(text: str) -> str:
    """A text of a player for an answer: short, and without control characters."""
    printable = "".join(char if char.isprintable() else "?" for char in text[:SHOWN_CHARACTERS])
    return f"{printable}…" if len(text) > SHOWN_CHARACTERS else printable


class LineWire:
    """The contest's end of a connection."""

    __slots__ = (
        "_buffer",
        "_has_begun",
        "_is_unfinished",
        "_line_end",
        "_skipped",
        "_uses_json",
        "_uses_write_utf",
    )

    name = "contest"
    service = CONTEST

    def __init__(self) -> None:
        self._buffer = b""
        self._skipped = 0
        self._line_end = b"\n"
        self._has_begun = self._is_unfinished = False
        self._uses_json = self._uses_write_utf = False

    def feed(self, data: bytes) -> list[object]:
        """Take received bytes; return the messages of the lines that are complete.

        `Unfinished` follows them if a line lacks its end, and when that is over.
        """
        self._buffer += data
        if not self._has_begun and not self._may_be_text():
            return []
        *pieces, rest = _END.split(self._buffer)
        parsed: list[object] = []
        for piece, end in zip(pieces[::2], pieces[1::2], strict=True):
            line = _clean_typed_line(self._drop_if_too_long(piece, parsed))
            self._skipped = 0
            if line.strip():
                # The LF of a CRLF may come later. It then ends an empty line.
                self._line_end = b"\r\n" if end == b"\r" else b"\n"
                parsed.append(self._parse_line(line))
        self._buffer = self._drop_if_too_long(rest, parsed)
        return parsed + self._partial_line_timeout(data)

    def end(self) -> list[object]:
        """The player sends no more: its last line may lack an end."""
        last = self.feed(b"\n") if self._buffer else []
        return [*last, End()]

    def _may_be_text(self) -> bool:
        """Whether the first bytes can be read already. Raises if they are no lines of text."""
        first = self._buffer[: LINE_BYTES_MAX + 1]
        if _UNDECIDED.fullmatch(first):
            return False
        if _WRITE_UTF.match(first):
            self._uses_write_utf = True
            raise RemoteProtocolError(
                "Java's writeUTF sends a length, and no line; use println of a"
                " PrintWriter(stream, true), and readLine of a BufferedReader"
            )
        if _NO_TEXT.match(first):
            # The driver names the caller's protocol in its answer, if it knows it.
            raise RemoteProtocolError("send lines of text, for example HELP")
        self._has_begun = len(first) > LINE_BYTES_MAX or any(byte in first for byte in b"\0\r\n")
        return True

    def _drop_if_too_long(self, line: bytes, parsed: list[object]) -> bytes:
        """A line or its beginning; nothing if it is too long, which is refused once."""
        if not self._skipped:
            line = line.lstrip(b"\0")  # They have followed the line before it.
            if len(line) <= LINE_BYTES_MAX:
                return line
            parsed.append(Unreadable("line", f"the line has more than {LINE_BYTES_MAX} bytes"))
        self._skipped += len(line)
        if self._skipped > SKIPPED_BYTES_MAX:
            raise RemoteProtocolError(f"a line of more than {SKIPPED_BYTES_MAX} bytes")
        return b""

    def _partial_line_timeout(self, data: bytes) -> list[object]:
        """How long the contest should wait for the end of a line, after these bytes."""
        was_unfinished = self._is_unfinished
        self._is_unfinished = bool(_clean_typed_line(self._buffer).strip())
        if self._is_unfinished:
            return [Unfinished(TYPING_SECONDS if len(data) <= KEY_BYTES_MAX else END_SECONDS)]
        return [Unfinished(math.inf)] if was_unfinished else []

    def _parse_line(self, line: str) -> object:
        if _UTF_16.search(line):
            return Unreadable("text", "the line has zero bytes: send ASCII or UTF-8, not UTF-16")
        if "\0" in line:
            return Unreadable("text", r"the line has a zero byte: send only the text, and \n")
        self._uses_json = line.lstrip().startswith("{")
        return _parse_json_line(line) if self._uses_json else _parse_text_line(line)

    def encode(self, message: object) -> bytes:
        """The bytes of an answer; empty for anything else."""
        if not isinstance(message, messages.Reply):
            return b""
        text = _write_json(_json_dict(message)) if self._uses_json else as_text(message).encode()
        lines = (text + b"\n").replace(b"\n", self._line_end)
        # Without its length, Java's readUTF would not show the refusal.
        return len(lines).to_bytes(2, "big") + lines if self._uses_write_utf else lines


def _clean_typed_line(line: bytes) -> str:
    """The text that a line means: without what programs add, and what a person has erased."""
    text = _decode_line(_TELNET.sub(b"", line).strip(b"\0").removeprefix(_MARK))
    line_text, *later = _ERASE.split(text)
    for piece in later:
        line_text = line_text[:-1] + piece
    return line_text


def _decode_line(line: bytes) -> str:
    try:
        return line.decode()
    except UnicodeDecodeError:
        return line.decode("latin-1")  # Only names can need it: blocks are ASCII.


def _parse_text_line(line: str) -> object:
    command, _, rest = line.lstrip().partition(" ")
    word = command.rstrip(":,").lower()
    if word == "block":
        return Block(rest)
    if word == "hello":
        return Hello(rest.strip())
    if word in _ASKS:
        return _ASKS[word]
    if word in ("quit", "exit"):
        return Ask("bye")
    if glued := _GLUED.match(line):
        return Unreadable("command", f"put a space after {glued[0].upper()}")
    if _FIRST.match(line):
        return Unreadable("command", "write BLOCK and a space before your block")
    unknown = f"is unknown; type {COMMANDS}"
    return Unreadable("command", f'"{shown(command)}" {unknown}', f"the first word {unknown}")


def _parse_json_line(line: str) -> object:
    try:
        read = _read_json(line)
    except (msgspec.DecodeError, RecursionError) as error:
        return Unreadable("json", f'{error}; write for example {{"hello": "CODE"}}')
    if read.block is not None:
        return Block(read.block)
    if read.hello is not None:
        return Hello(str(read.hello).strip(), read.agent[:SHOWN_CHARACTERS])
    for question in QUESTIONS:
        if getattr(read, question) is not None:
            return Ask(question)
    return Unreadable("json", f"it has none of these fields: hello, block, {', '.join(QUESTIONS)}")


def as_text(message: messages.Reply) -> str:
    """An answer as the lines that a person reads."""
    match message:
        case Welcome(task=task, name=name):
            return f"OK task {task} {name}"
        case Work(first=first, bits=bits):
            return f"WORK {first} {bits}"
        case Accepted(number=number, note=note):
            return f"OK {number} {note}".rstrip()
        case Refused(rule=rule, why=why):
            return f"NO {rule}: {why}"
        case TaskChanged(number=number, task=task_name):
            return f"TASK {number} {task_name}"
        case Table(what=what, rows=rows):
            return "\n".join([f"{what.upper()} {len(rows)}", *_align_columns(rows)])


def _align_columns(rows: tuple[tuple[str, ...], ...]) -> list[str]:
    """The rows with their columns below each other. A program can split them at blanks."""
    widths = [max(map(len, column)) for column in zip(*rows, strict=False)]
    return [
        " ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=False)).rstrip()
        for row in rows
    ]


def _json_dict(message: messages.Reply) -> dict[str, object]:
    match message:
        case Welcome(task=task, name=name, outside=outside):
            return {
                "ok": True,
                "task": task,
                "name": name,
                **({"outside": True} if outside else {}),
            }
        case Work(first=first, bits=bits):
            return {"work": first, "bits": bits}
        case Accepted(number=number, note=note):
            return {"ok": True, "number": number, **({"note": note} if note else {})}
        case Refused(rule=rule, why=why):
            return {"ok": False, "rule": rule, "why": why}
        case TaskChanged(number=number, task=task_name):
            return {"task": number, "name": task_name}
        case Table(what=what, rows=rows):
            return {what: rows}


class _JsonAnswer(msgspec.Struct):
    """A line of JSON from a contest."""

    ok: bool | None = None
    task: int | None = None
    name: str = ""
    work: str | None = None
    bits: int = 0
    number: int = 0
    note: str = ""
    outside: bool = False
    rule: str = ""
    why: str = ""


_read_answer = msgspec.json.Decoder(_JsonAnswer).decode


class PlayerWire:
    """A player's end, for programs of ours. It speaks JSON."""

    __slots__ = ("_buffer",)

    name = "contest"
    service = CONTEST

    def __init__(self) -> None:
        self._buffer = b""

    def feed(self, data: bytes) -> list[object]:
        """Take received bytes; return the answers that are complete, except tables."""
        *lines, self._buffer = (self._buffer + data).split(b"\n")
        if max(map(len, (self._buffer, *lines))) > ANSWER_BYTES_MAX:
            raise RemoteProtocolError(f"a line of more than {ANSWER_BYTES_MAX} bytes")
        answers = (_parse_answer(line) for line in lines if line.strip())
        return [answer for answer in answers if answer is not None]

    def encode(self, message: object) -> bytes:
        """The bytes of a question; empty for anything else."""
        match message:
            case Hello(text=text, agent=agent):
                fields: dict[str, object] = {"hello": text, "agent": agent}
            case Block(text=text):
                fields = {"block": text}
            case Ask(what=what):
                fields = {what: True}
            case _:
                return b""
        return _write_json(fields) + b"\n"


def _parse_answer(line: bytes) -> object:
    try:
        read = _read_answer(line)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise RemoteProtocolError(f"no answer of a contest: {error}") from None
    if read.work is not None:
        return Work(read.work, read.bits)
    if read.ok is False:
        return Refused(read.rule, read.why)
    if read.task is not None and read.ok:
        return Welcome(read.task, read.name, read.outside)
    if read.task is not None:
        return TaskChanged(read.task, read.name)
    return Accepted(read.number, read.note) if read.ok else None
