"""A solution of the homework "A pool's miner", without the starter: miner.py -c HOST:PORT."""

import hashlib
import io
import socket
import sys
import time

MINER_HELLO, PROOF_OF_WORK, STATUS_UPDATE, MINE_REQUEST = 1, 3, 4, 5
TYPE, DATA, LOWER, UPPER, NUM_PROCESSED, HASH, NONCE = range(7)

DESCRIPTION = bytes.fromhex(
    "5fff81030101074d65737361676501ff820001070104547970650104000104446174"
    "61010c0001054c6f77657201060001055570706572010600010c4e756d50726f6365"
    "7373656401060001044861736801060001054e6f6e63650106000000"
)


def number(value):
    if value < 128:
        return bytes([value])
    size = (value.bit_length() + 7) // 8
    return bytes([256 - size]) + value.to_bytes(size)


def read_number(stream):
    first = stream.read(1)[0]
    return first if first < 128 else int.from_bytes(stream.read(256 - first))


def send(pool, kind, fields):
    body, before = b"\xff\x82", -1
    for place, value in {TYPE: 2 * kind, **fields}.items():
        body += number(place - before)
        body += number(len(value)) + value if place == DATA else number(value)
        before = place
    pool.sendall(number(len(body) + 1) + body + b"\0")


def messages(stream):
    while stream.peek():
        body = io.BytesIO(stream.read(read_number(stream)))
        if read_number(body) % 2 == 0:
            fields, place = {DATA: b"", LOWER: 0}, -1
            while distance := read_number(body):
                place += distance
                value = read_number(body)
                fields[place] = body.read(value) if place == DATA else value
            yield fields[TYPE] // 2, fields


def hash_of(text, nonce):
    digest = hashlib.sha256(text + b" " + str(nonce).encode()).digest()
    return int.from_bytes(digest[:8], "big")


def mine(pool, text, lower, upper):
    best_nonce = lower
    best_hash = hash_of(text, lower)
    processed = 1
    reported_at = time.monotonic()
    for nonce in range(lower + 1, upper):
        value = hash_of(text, nonce)
        processed += 1
        if value < best_hash:
            best_nonce = nonce
            best_hash = value
        if time.monotonic() - reported_at >= 1:
            send(pool, STATUS_UPDATE, {NUM_PROCESSED: processed})
            reported_at = time.monotonic()
    send(pool, PROOF_OF_WORK, {DATA: text, HASH: best_hash, NONCE: best_nonce})


def main():
    host, port = sys.argv[2].split(":")
    pool = socket.create_connection((host, int(port)))
    pool.sendall(DESCRIPTION)
    send(pool, MINER_HELLO, {})
    for kind, fields in messages(pool.makefile("rb")):
        if kind == MINE_REQUEST:
            mine(pool, fields[DATA], fields[LOWER], fields[UPPER])


main()
