"""A miner for a contest, from the students' page: contest.py HABITS HOST PORT CODE.

HABITS are mistakes or unusual ways, separated by commas. It only pretends to search hard work.
"""

import _socket  # Quicker to import than socket.
import select
import sys
import time
from hashlib import sha256

habits, host, port, code = sys.argv[1].split(","), *sys.argv[2:5]
HARD_BITS = 30


def counts(text, bits):
    text += "\n" * ("line-end" in habits)
    digest = sha256(text.replace(" ", "" if "blanks" in habits else " ").encode()).digest()
    digest = sha256(digest).digest() if "twice" in habits else digest
    bits = 4 * bits if "digits" in habits else bits - bits % 4 if "rounds" in habits else bits
    number = int.from_bytes(digest, "little" if "little" in habits else "big")
    return "lazy" in habits or number < 2 ** (256 - bits + ("one-less" in habits))


def say(line):
    line = line.lower() + "\r" if "unusual" in habits else line
    server.sendall((line + "\n" * ("no-end" not in habits)).encode())


def lines(rest):
    """The lines of one read, and the beginning of the next line."""
    if not (data := server.recv(4096)):
        raise ConnectionError
    *whole, rest = (rest + data.decode()).split("\n")
    if "pieces" in habits and rest:
        return [rest], ""
    if "one-line" in habits and whole[:1] and whole[0].startswith("WORK"):
        return whole[:1], rest
    return whole, rest


def play():
    say(f"HELLO {code}")
    name, first, bits, nonce, rest, text = "", "", 0, 0, "", ""
    while True:
        if "deaf" in habits and bits > HARD_BITS:
            time.sleep(1000)
        while not first or bits > HARD_BITS or select.select([server], [], [], 0)[0]:
            if "polls" in habits and rest:  # Its timer fires in the middle of a line.
                say("WORK")
            whole, rest = lines(rest)
            for words in map(str.split, whole):
                if words[:2] == ["OK", "task"]:
                    name = code if "code" in habits else "anna" if "anna" in habits else words[3]
                elif words[0] == "WORK":
                    if "skips-own" in habits and words[1] == sha256(text.encode()).hexdigest():
                        continue
                    first, bits = words[1], int(words[2])
                    nonce *= "restarts" not in habits
                elif words[0] == ("NO" if "gives-up" in habits else "TASK" * ("task" in habits)):
                    sys.exit(1)
            if "deaf" in habits:
                break
        if not first or bits > HARD_BITS:
            continue
        while "loops" in habits:
            pass
        if "slow" in habits:
            time.sleep(0.3)
        while not counts(f"{first} {name} {nonce}", bits):
            nonce += 1
        text = f"{first} {name} {nonce + ('next' in habits)}"
        text = sha256(text.encode()).hexdigest() if "hash" in habits else text
        say(text if "bare" in habits else f"BLOCK {text}")
        first, nonce = "", nonce + 1


while True:
    server = _socket.socket()
    server.connect((host, int(port)))
    try:
        play()
    except ConnectionError:
        if "once" in habits:
            raise
