"""A coordinator of "Bitcoin Mining Coordination": coordinator.py HABIT PORT [SECONDS].

It is quicker than the task's: its target is easy, and it sends a header every 0.3 s. Its header
changes only with a block, so that no solution is late on a busy machine.
"""

import contextlib
import hashlib
import select
import socket
import struct
import sys
import threading
import time

habit, port = sys.argv[1], int(sys.argv[2])
PERIOD = float(sys.argv[3]) if sys.argv[3:] else 0.3
TARGET = b"\0" + b"\xff" * 31
if habit == "hard":
    TARGET = bytes(8) + b"\xff" * 24


def sha(data):
    return hashlib.sha256(data).digest()


def name(header):
    if habit in ("hashes-once", "names-once"):
        return sha(header)
    return sha(sha(header))[::-1] if habit == "names-reversed" else sha(sha(header))


def is_valid(answer):
    digest = sha(answer) if habit == "hashes-once" else sha(sha(answer))
    digest = digest[::-1] if habit == "reads-reversed" else digest
    target = {"own-target": answer[72:104], "too-strict": b"\0\x80"}.get(habit, TARGET)
    has_work = digest[0] < 16 if habit == "few-zeros" else digest <= target
    if habit == "current-only":
        return has_work and answer[4:68] == tip + root
    if habit == "one-block":
        return has_work and answer[4:36] == bytes(32) == tip
    if habit == "looks-up-parent" and has_work and answer[4:36] not in times:
        raise KeyError(answer[4:36])
    follows = answer[4:36] == tip or habit in ("any-parent", "unchecked")
    return follows and (has_work or habit in ("any-hash", "unchecked"))


def made():
    version = struct.pack(">i" if habit == "big-version" else "<i", 1 if habit == "version" else 4)
    now = struct.pack(
        ">I" if habit == "big-time" else "<I", times.setdefault(tip, int(time.time()))
    )
    target = {"little-target": TARGET[::-1], "no-target": bytes(4)}.get(habit, TARGET)
    header = version + tip + root + now + target + struct.pack("<I", habit == "nonce")
    return header.hex().encode() if habit == "hex" else header


def take(agent):
    global tip, root
    try:
        answer = agent.recv(108, 0 if habit == "short-read" else socket.MSG_WAITALL)
    except ConnectionError:
        answer = b""
    if habit == "current-only" and len(answer) == 108 and is_valid(answer) and root == bytes(32):
        root = sha(b"root")  # The first solution comes just after a new header.
        for other in agents:
            send(other, made())
    elif len(answer) == 108 and is_valid(answer):
        if habit != "ignores":
            tip = name(answer[:104] + bytes(4) if habit == "names-unsolved" else answer)
    elif habit == "crashes" and len(answer) == 108:
        raise ValueError("invalid block")
    elif len(answer) < 108 or habit == "strict":
        if habit == "skips-one":
            gone.append(agent)
        else:
            agents.remove(agent)
            agent.close()
    elif habit == "deaf-to-liars":
        gone.append(agent)


def send(agent, header):
    with contextlib.suppress(OSError):
        agent.sendall(header)


def serve(agent):
    while True:
        send(agent, made())
        time.sleep(PERIOD)


tip, agents, gone, due = bytes(32), [], [], time.monotonic() + PERIOD
root, times = bytes(32), {}
server = socket.socket()
server.bind(("127.0.0.1", port))
server.listen()
while True:
    heard = [agent for agent in agents if agent not in gone]
    for ready in select.select([server, *heard], [], [], max(due - time.monotonic(), 0))[0]:
        if ready is server:
            agents.append(server.accept()[0])
            if habit in ("greets", "no-target"):
                agents[-1].sendall(made())
            if habit == "own-timers":
                threading.Thread(target=serve, args=agents[-1:]).start()
        else:
            take(ready)
    if time.monotonic() >= due:
        due = time.monotonic() + PERIOD
        current = made()
        served = {"one-agent": 1, "five-agents": 5, "silent": 0, "no-target": 0, "own-timers": 0}
        for agent in agents if habit == "skips-one" else agents[: served.get(habit)]:
            if habit == "skips-one" and agent in gone:
                agents.remove(agent)
            else:
                send(agent, current)
        if habit == "late":
            time.sleep(PERIOD)
