"""A peer of COMP3221's second assignment: `peer.py HABIT,HABIT… ID PORT CONFIG`.

Without habits it is right, and has the task's times. `quick` divides them by 20, and `pickle` is
the dialect of that name. All other habits are mistakes, or unusual but legal choices.
"""

import _pickle
import _socket as sockets
import json
import os
import re
import sys
import time
from _thread import allocate_lock, start_new_thread
from hashlib import sha256

HABITS = set(sys.argv[1].split(","))
has = HABITS.__contains__
SECOND = 0.05 if has("quick") else 1
FAMILY, HOST = (sockets.AF_INET6, "::1") if has("ipv6") else (sockets.AF_INET, "127.0.0.1")
PORT = int(sys.argv[3])
with open(sys.argv[4]) as config:  # noqa: PTH123  # pathlib is slow to import.
    NEIGHBOURS = [int(line.split()[1]) for line in config.readlines()[1:]]
if has("needs-neighbours") and not NEIGHBOURS:
    sys.exit("a network has at least three peers")

if has("datetime"):
    from datetime import datetime

SLEEPY = HABITS & {"old-proof", "whole-pool", "drops-sixth"}
"""These mistakes show only while the miner sleeps. So it wakes only for `pb`."""

lock = allocate_lock()
chain, pool = [], []
next_proof = None


def digest(data):
    return sha256(str(data).encode()).hexdigest()


def proves(old, new, is_miner=False):
    number = new**2 - old**2
    if has("xor"):
        number = new ^ 2 - old ^ 2
    if has("miner-adds") and is_miner:
        number = new**2 + old**2
    zeros = 1 if has("one-zero") and not is_miner else 2 + has("three-zeros")
    return digest(number).startswith("0" * zeros)


def block_hash(block):
    hashed = f"{block['previousHash']}{''.join(block['transaction'])}{block['proof']}"
    if has("x-hashes"):
        return "x"
    return digest(f"{block['timestamp']}{hashed}" if has("hashes-time") else hashed)


def now():
    if has("datetime"):
        return datetime.now().astimezone()
    if has("one-time"):
        return "2022-04-11 15:30:55.778685"
    return time.ctime() if has("whole-seconds") else time.time()


def add_block(texts, proof):
    block = {
        "index": len(chain) + (not has("index-0")),
        "timestamp": now(),
        "transaction": texts,
        "proof": proof,
        "previousHash": chain[-1]["currentHash"] if chain else None,
    }
    if has("unlinked"):
        block["previousHash"] = digest(chain[-1:])
    chain.append({**block, "currentHash": block_hash(block)})


def mine_pool():
    """Make a block if five transactions and a proof are there."""
    global next_proof
    if len(pool) < 5 - has("four") or next_proof is None or has("no-block"):
        return
    count = len(pool) if has("whole-pool") else 5
    add_block(pool[:count], next_proof + has("proof-plus-one"))
    broadcast(f"nb|{chain[-1]}" if has("sends-block") else "nb")
    if has("ten-blocks") and len(chain) > 10:
        os._exit(0)
    if not has("keeps-pool"):
        del pool[:count]
    if not has("old-proof"):
        next_proof = None


def broadcast(request):
    for port in NEIGHBOURS * (not has("no-broadcast")):
        start_new_thread(ask, (port, request))


def is_valid(text):
    _, *parts = text.split("|", 2 if has("takes-bars") else -1)
    if has("no-bar-crashes"):
        parts[1]
    sender = "[a-z]{4}[0-9]{4}" if has("small-letters") else "[a-zA-Z]{4}[0-9]{4}"
    sender += ".*" * has("long-sender")
    limit = 69 if has("69-characters") else 70
    return len(parts) == 2 and re.fullmatch(sender, parts[0]) and len(parts[1]) <= limit


def written(blocks):
    if has("no-timestamp"):
        blocks = [{key: each[key] for key in each if key != "timestamp"} for each in blocks]
    return str(blocks) if has("str") or has("pickle") else json.dumps(blocks, indent=1)


def answer(request):
    global next_proof
    match request[:2]:
        case "tx":
            if not is_valid(request):
                pool.extend([request] * has("mines-rejected"))
                return "Rejected"
            if len(pool) >= 5 and has("refuses-sixth"):
                return "Rejected"
            if len(pool) < 5 or not has("drops-sixth"):
                pool.append(request)
            mine_pool()
            return "accepted" if has("small-a") else "Accepted"
        case "gp":
            return chain[0 if has("first-proof") else -1]["proof"]
        case "up" if has("no-up"):
            return "Rejected"
        case "up":
            proof = int(request[3:])
            if not proves(chain[-1]["proof"], proof):
                return "Reward" if has("rewards-all") else "No reward"
            next_proof = proof
            mine_pool()
            return "Reward"
        case "pb" if has("only-prints"):
            print(chain)
        case "pb" if has("objects"):
            return _pickle.dumps(range(3))
        case "pb" if has("deep"):
            return "[" * 5000 + "]" * 5000
        case "pb" if has("bomb"):
            bomb = ["x" * 1000]
            for _ in range(6):
                bomb = [bomb] * 100
            return bomb
        case "pb":
            if SLEEPY:
                find_proof()
            return written(chain)
        case "hb" if has("last-block"):
            return json.dumps(chain[-1])
        case "hb" if has("pair"):
            return chain, pool
        case "hb" if has("object"):
            return json.dumps({"pool": pool, "blockchain": chain})
        case "hb":
            return ([], chain, False) if has("pickle") else written(chain)
        case "cc" if not has("stays") and not has("only-typed"):
            os._exit(0)
    return None


def send(link, value):
    if has("pickle"):
        data = _pickle.dumps(value, 4)
    else:
        data = value if isinstance(value, bytes) else str(value).encode()
    if has("pieces") and not data.isdigit():
        link.sendall(data[:1])
        time.sleep(0.002)
        data = data[1:] + b"\n" * (not has("pickle"))
    link.sendall(data)


def receive(link, is_list=False):
    data = link.recv(1024 if has("small-buffer") else 8192)
    while data:
        try:
            if has("pickle"):
                return _pickle.loads(data)  # Only the test sends to this program.
            text = data.decode().strip()
            if not is_list and (len(text) > 1 or text.isdigit()):
                return text
            return eval(text) if has("str") else json.loads(text)
        except (ValueError, EOFError, SyntaxError, _pickle.UnpicklingError):
            if has("small-buffer") or has("reads-once") or (not is_list and len(data) > 1):
                return None
            data += link.recv(8192)
    return None


def serve(link):
    try:
        while (request := receive(link)) or has("spins"):
            with lock:
                reply = request and answer(request)
            if reply is not None:
                send(link, reply)
            if has("one-request"):
                break
    finally:
        link.close()


def ask(port, request, is_list=False):
    link = sockets.socket(FAMILY)
    try:
        link.connect((HOST, port))
        link.sendall(_pickle.dumps(request, 4) if has("pickle") else request.encode())
        return receive(link, is_list)
    except OSError:
        if has("needs-all"):
            raise
        return None
    finally:
        link.close()


def find_proof():
    """It calls the server's function, so that it adds no connection to those of a step."""
    old, new = chain[-1]["proof"], 1
    while not proves(old, new, is_miner=True):
        new += 1
    answer(f"up|{new}")


def miner():
    while not has("no-miner"):
        with lock:
            if next_proof is None:
                find_proof()
        if SLEEPY or has("mines-once"):
            return
        time.sleep(SECOND * (3 if has("late") else 1))


def follows(old, new):
    is_linked = new["previousHash"] in (old["currentHash"], digest([old])) or has("any-link")
    is_hashed = new["currentHash"] == block_hash(new) or has("any-hash")
    is_proved = proves(old["proof"], new["proof"]) or has("trusts")
    are_valid = all(map(is_valid, new["transaction"])) or has("any-sender")
    are_new = not {*old["transaction"]} & {*new["transaction"]} or has("keeps-pool")
    if has("spent-crashes") and not are_new:
        os._exit(1)
    return is_linked and is_hashed and is_proved and are_valid and are_new


def is_better(other, length):
    if has("keeps-chain") or (has("no-fork") and other[1 : len(chain)] != chain[1:]):
        return False
    first = -2 if has("last-only") else -3 if has("last-two") else 0
    checked = other[len(chain) - 1 if has("new-only") else first :]
    is_longer = len(other) + has("ties") > length or (has("takes-any") and other != chain)
    return is_longer and all(map(follows, checked, checked[1:]))


def transactions(blocks):
    return [text for block in blocks for text in block["transaction"]]


def adopt(other):
    global next_proof
    returned = transactions(chain) * has("returns")
    chain[:], next_proof = chain + other[len(chain) :] if has("appends") else other, None
    held = transactions(chain[-1:] if has("last-spent") else chain)
    pool[:] = [text for text in returned + pool if text not in held or has("spends-again")]
    if has("clears-pool"):
        pool.clear()


def valid_part(blocks):
    pairs = zip(blocks, blocks[1:], strict=False)  # noqa: RUF007
    return blocks[: next((n for n, pair in enumerate(pairs, 1) if not follows(*pair)), None)]


def heartbeats():
    place = (
        0 if has("pair") else "blockchain" if has("object") else 1 if has("pickle") else slice(None)
    )
    while not has("no-heartbeat"):
        before = len(chain)
        for port in NEIGHBOURS[: 1 if has("one-neighbour") else None]:
            other = ask(port, "hb", is_list=True)
            if not other and has("forgets-neighbour"):
                NEIGHBOURS.remove(port)
            if has("last-neighbour") and port != NEIGHBOURS[-1]:
                continue
            other = other and (valid_part if has("valid-part") else list)(other[place])
            with lock:
                if other and is_better(other, before if has("old-length") else len(chain)):
                    adopt(other)
        time.sleep(0 if has("floods") else 5 * SECOND)


def prompt():
    for line in sys.stdin:
        request = "|".join(line.split())
        if request == "cc" and not has("stays"):
            os._exit(0)
        if request[:2] == "tx":
            broadcast(request)
        if not has("only-cc"):
            with lock:
                print(answer(request) or "Type tx, pb or cc.")


def never_sleep():
    while has("busy"):
        pass


def later(work):
    time.sleep(5 * SECOND * has("late"))
    work()


add_block([], 7 if has("strict") else 100)
server = sockets.socket(FAMILY)
server.bind((HOST, PORT))
server.listen(16)
for work in (miner, heartbeats, prompt, never_sleep):
    start_new_thread(later, (work,))
while True:
    link = sockets.socket(fileno=server._accept()[0])
    link.setsockopt(sockets.IPPROTO_TCP, sockets.TCP_NODELAY, 1)
    if has("one-thread"):
        serve(link)
    else:
        start_new_thread(serve, (link,))
