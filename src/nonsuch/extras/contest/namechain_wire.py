"""The two ports of MIT's course MAS.S62, so that the client of its second problem set works.

    port 6262   > TRQ          < the last block          port 6299   < the scores, and ten blocks
                > a block      < Block accepted

Each connection has one request and one answer, a line each, and the server closes it. There is no
hello: a block pays the name that it has. Lines are ASCII, and the client refuses a block of more
than 99 characters. Source: mit-dci/mas.s62, pset02.
"""

from __future__ import annotations

from nonsuch.errors import RemoteProtocolError
from nonsuch.extras.contest import messages

PORT = 6262
SCORES_PORT = 6299

LINE_BYTES_MAX = 1000

MALFORMED = "block"
"""The rule for blocks of another form."""


class NameChainWire:
    """The server's end of a connection at port 6262. Only the first line counts."""

    __slots__ = ("_buffer", "_is_over")

    name = "namechain"

    def __init__(self) -> None:
        self._buffer = b""
        self._is_over = False

    def feed(self, data: bytes) -> list[object]:
        """The request, once its line is complete."""
        if self._is_over:
            return []
        self._buffer += data
        line, end, _ = self._buffer.partition(b"\n")
        if len(line) > LINE_BYTES_MAX:
            raise RemoteProtocolError(f"a line of more than {LINE_BYTES_MAX} bytes")
        return [self._parse_request(line)] if end else []

    def end(self) -> list[object]:
        """The client sends no more: its line may lack an end."""
        return [] if self._is_over else [self._parse_request(self._buffer)]

    def _parse_request(self, line: bytes) -> object:
        self._is_over, self._buffer = True, b""
        text = line.decode("latin-1").strip()
        return messages.TipAsked() if text.startswith("TRQ") else messages.Block(text)

    def encode(self, message: object) -> bytes:
        """The answer in the words of the original; empty for anything else."""
        match message:
            case messages.Tip(text=text):
                return f"{text}\n".encode()
            case messages.Accepted():
                return b"Block accepted\n"
            case messages.Refused(rule=rule, why=why):
                beginning = "Malformed block error" if rule == MALFORMED else "Block invalid"
                return f"{beginning}: {why}\n".encode()
            case _:
                return b""


class NameChainScoresWire:
    """The server's end at port 6299, where clients only read."""

    __slots__ = ()

    name = "namechain scores"

    def feed(self, _data: bytes) -> list[object]:
        """Clients send nothing that matters."""
        return []

    def end(self) -> list[object]:
        """The server closes the connection after its answer anyway."""
        return [messages.End()]

    def encode(self, message: object) -> bytes:
        """The scores as the original writes them."""
        if not isinstance(message, messages.Standings):
            return b""
        ranked = enumerate(message.scores)
        lines = [
            "--- pset02 high score list ---",
            "rank\tpoints\tname",
            *(f"#{rank}\t{points}\t{name}" for rank, (name, points) in ranked),
            "--- most recent blocks ---",
            *message.blocks,
        ]
        return "".join(f"{line}\n" for line in lines).encode()
