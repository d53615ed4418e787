"""A LiteMiner client that submits each line `mine TEXT N` and prints the answer."""

import asyncio
import io
import re
import sys
from contextlib import closing
from dataclasses import astuple, dataclass

CLIENT_HELLO, PROOF_OF_WORK, TRANSACTION, BUSY_POOL = 0, 3, 6, 7
DESCRIPTION = bytes.fromhex(
    "5fff81030101074d65737361676501ff82000107010454797065010400010444"
    "617461010c0001054c6f77657201060001055570706572010600010c4e756d50"
    "726f63657373656401060001044861736801060001054e6f6e63650106000000"
)


@dataclass
class Message:
    """The fields of the Go struct, in order."""

    kind: int = 0
    data: str = ""
    lower: int = 0
    upper: int = 0
    processed: int = 0
    hash: int = 0
    nonce: int = 0


def pack(number):
    if number < 128:
        return bytes([number])
    size = (number.bit_length() + 7) // 8
    return bytes([256 - size]) + number.to_bytes(size, "big")


def unpack(body):
    first = body.read(1)[0]
    return first if first < 128 else int.from_bytes(body.read(256 - first), "big")


def encode(message):
    kind, text, *numbers = astuple(message)
    body, last = b"\xff\x82", 0
    for field, item in enumerate([2 * kind, text.encode(), *numbers], 1):
        if item:
            body += pack(field - last) + (pack(len(item)) + item if field == 2 else pack(item))
            last = field
    return pack(len(body) + 1) + body + b"\0"


def decode(body):
    items, field = [0, b"", 0, 0, 0, 0, 0], 0
    while delta := unpack(body):
        field += delta
        items[field - 1] = body.read(unpack(body)) if field == 2 else unpack(body)
    return Message(items[0] // 2, items[1].decode(), *items[2:])


async def receive(reader):
    while True:
        size = (await reader.readexactly(1))[0]
        if size >= 128:
            size = int.from_bytes(await reader.readexactly(256 - size), "big")
        body = io.BytesIO(await reader.readexactly(size))
        if unpack(body) % 2 == 0:  # an odd type id begins a description
            return decode(body)


async def submit(reader, writer, text, upto):
    while True:
        writer.write(encode(Message(TRANSACTION, text, upper=upto)))
        answer = await receive(reader)
        if answer.kind != BUSY_POOL:
            return answer
        await asyncio.sleep(1)


def show(answer):
    if answer.kind == PROOF_OF_WORK:
        print("Nonce:", answer.nonce, flush=True)
    else:
        print("The pool gave no result.", answer.data, flush=True)


async def main():
    host, port = sys.argv[2].rsplit(":", 1)
    reader, writer = await asyncio.open_connection(host, int(port))
    with closing(writer):
        writer.write(DESCRIPTION + encode(Message(CLIENT_HELLO)))
        while line := await asyncio.to_thread(sys.stdin.readline):
            if command := re.fullmatch(r"mine (.*) (\d+)", line.strip()):
                show(await submit(reader, writer, command[1], int(command[2])))
            else:
                print("Type: mine TEXT N", flush=True)


try:
    asyncio.run(main())
except (EOFError, ConnectionError):
    sys.exit("The pool is gone.")
