"""An agent of "Bitcoin Mining Coordination": agent.py HABIT [PORT]."""

import hashlib
import random
import socket
import sys
import time

habit, port = sys.argv[1], int(sys.argv[2]) if sys.argv[2:] else 3000


def sha(data):
    return hashlib.sha256(data).digest()


def hashed(head, nonce):
    once = sha(head + nonce.to_bytes(4, "big" if habit == "reversed-nonce" else "little"))
    if habit == "hashes-once":
        return once
    twice = sha(once.hex().encode() if habit == "hashes-hex" else once)
    return twice[::-1] if habit == "reversed-hash" else twice


def solved(header):
    head, target = header[:104], header[72:104]
    nonce = 0 if habit == "from-zero" else int.from_bytes(header[104:], "little")
    if habit == "random-start":
        nonce = random.randrange(2**30, 2**31)
    if habit == "fixed-target":
        target = b"\0" + b"\xff" * 31
    if habit == "few-zeros":
        target = b"\x0f" + b"\xff" * 31
    if habit == "rolls-time":
        head = head[:68] + bytes(4) + head[72:]
    while habit != "no-search" and hashed(head, nonce) > target:
        nonce += 1
    if habit == "changes-time":
        head = head[:68] + bytes(4) + head[72:]
    if habit == "changes-root":
        head = head[:36] + bytes(32) + head[68:]
    if habit == "loses-zero" and not nonce:
        return b""
    if habit == "guesses":
        nonce += 1000
    return head + (nonce + (habit == "off-by-one")).to_bytes(4, "little")


def read():
    if habit == "short-read":
        return link.recv(108)
    if habit == "two-reads":
        header = link.recv(108)
        return header + (link.recv(108 - len(header)) if len(header) < 108 else b"")
    header = b""
    while len(header) < 108:
        header += link.recv(1024 if habit == "drops-second" else 108 - len(header)) or sys.exit()
    return header[:108].replace(b"\r\n", b"\n\n") if habit == "as-text" else header[:108]


if habit == "absent":
    sys.exit("no coordinator")
link = socket.create_connection(("127.0.0.1", port))
parent = None
while True:
    header = read()
    if habit == "same-parent" and parent == (parent := header[4:36]):
        continue
    if len(header) < 108:
        raise ValueError("invalid header")
    answer = solved(header)
    forms = {"nonce-only": answer[104:], "hex": answer.hex().encode(), "line": answer + b"\n"}
    if habit == "slow":
        time.sleep(0.2)
        link.sendall(answer[:50])
        time.sleep(0.2)
        answer = answer[50:]
    link.sendall(forms.get(habit, answer))
    if habit == "answers-twice":
        following = int.from_bytes(answer[104:], "little") + 1
        link.sendall(solved(header[:104] + following.to_bytes(4, "little")))
    if habit == "answers-once":
        break
    if habit == "reconnects":
        link.close()
        link = socket.create_connection(("127.0.0.1", port))
    if habit == "two-links":
        other = socket.create_connection(("127.0.0.1", port))
        habit = "right"
