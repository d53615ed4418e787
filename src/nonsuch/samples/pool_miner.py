"""A starter for the homework "A pool's miner": python3 pool_miner.py -c HOST:PORT.

It connects and says hello. Your part is `mine`; the class `Pool` is ready.
"""

import argparse
import io
import signal
import socket
from typing import NamedTuple

MINER_HELLO, ERROR, PROOF_OF_WORK, STATUS_UPDATE, MINE_REQUEST = 1, 2, 3, 4, 5


class Message(NamedTuple):
    type: int = 0
    data: str = ""
    lower: int = 0
    upper: int = 0
    num_processed: int = 0
    hash: int = 0
    nonce: int = 0


def mine(pool: "Pool", request: Message) -> None:
    """Find the nonce with the lowest hash, and send it to the pool."""
    # Your code goes here. A message is sent like this:
    #     pool.send(Message(STATUS_UPDATE, num_processed=1000))
    print(f"{pool.address} asks for {request}, but mine() is not written yet")
    raise SystemExit(1)


def main() -> None:
    """Say hello, and mine each request until the pool closes the connection."""
    parser = argparse.ArgumentParser()
    parser.add_argument("-c", dest="address", metavar="HOST:PORT", required=True)
    address = parser.parse_args().address
    try:
        pool = Pool(address)
        pool.send(Message(MINER_HELLO))
        while True:
            message = pool.receive()
            if message.type == MINE_REQUEST:
                mine(pool, message)
            elif message.type == ERROR:
                print("the pool says:", message.data)
    except OSError as error:
        raise SystemExit(f"no connection to {address}: {error}") from None


# You need not read or change the rest. It writes messages in the format "gob" of the language Go.

DESCRIPTION = bytes.fromhex(
    "5fff81030101074d65737361676501ff820001070104547970650104000104446174"
    "61010c0001054c6f77657201060001055570706572010600010c4e756d50726f6365"
    "7373656401060001044861736801060001054e6f6e63650106000000"
)
"""Each side first describes the fields of `Message`."""


class Pool:
    """The connection to a pool."""

    def __init__(self, address: str) -> None:
        self.address = address
        host, _, port = address.rpartition(":")
        if not port.isdecimal():
            raise SystemExit(f"-c needs HOST:PORT, such as 127.0.0.1:7271, not {address!r}")
        self._socket = socket.create_connection((host.strip("[]") or "127.0.0.1", int(port)))
        self._stream = self._socket.makefile("rb")
        self._socket.sendall(DESCRIPTION)

    def send(self, message: Message) -> None:
        body, before = b"\xff\x82", -1
        for index, value in enumerate(message._replace(type=2 * message.type)):
            if value:  # A field is left out if it is zero or empty.
                body += _number(index - before) + _field(Message._fields[index], value)
                before = index
        self._socket.sendall(_number(len(body) + 1) + body + b"\0")

    def receive(self) -> Message:
        """Wait for the next message."""
        while True:
            body = io.BytesIO(_read(self._stream, _read_number(self._stream)))
            if _read_number(body) % 2 == 0:  # An odd number begins a description.
                break
        data, numbers, index = "", [0] * len(Message._fields), -1
        while distance := _read_number(body):
            index += distance
            numbers[index] = _read_number(body)
            if Message._fields[index] == "data":
                data = _read(body, numbers[index]).decode()
        return Message(numbers[0] // 2, data, *numbers[2:])


def _field(name: str, value: object) -> bytes:
    if name == "data" and isinstance(value, str):
        return _number(len(value.encode())) + value.encode()
    if name != "data" and isinstance(value, int) and 0 <= value < 2**64:
        return _number(value)
    kind = "a str" if name == "data" else "an int from 0 to 2**64 - 1"
    raise ValueError(f"the field {name} must be {kind}, not {value!r}")


def _number(value: int) -> bytes:
    size = (value.bit_length() + 7) // 8
    return bytes([value]) if value < 128 else bytes([256 - size]) + value.to_bytes(size, "big")


def _read_number(stream: io.BufferedIOBase) -> int:
    (first,) = _read(stream, 1)
    return first if first < 128 else int.from_bytes(_read(stream, 256 - first), "big")


def _read(stream: io.BufferedIOBase, size: int) -> bytes:
    if len(data := stream.read(size)) < size:
        raise ConnectionError("the pool has closed it")
    return data


if __name__ == "__main__":
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # On Windows, Ctrl-C would wait for the socket.
    main()
