# ruff: noqa: T201
"""A peer of COMP3221's second assignment, as its sheet describes it: `peer.py ID PORT CONFIG`."""

import hashlib
import itertools
import json
import re
import socket
import sys
import threading
import time
from datetime import UTC, datetime

HOST = "127.0.0.1"
BLOCK_SIZE = 5


def calculate_hash(data):
    return hashlib.sha256(str(data).encode()).hexdigest()


def current_hash(block):
    data = block["previousHash"] + "".join(block["transaction"]) + str(block["proof"])
    return calculate_hash(data)


def is_proof(previous, proof):
    return calculate_hash(proof**2 - previous**2)[:2] == "00"


def is_transaction(text):
    parts = text.split("|")
    return len(parts) == 3 and re.fullmatch("[a-zA-Z]{4}[0-9]{4}", parts[1]) and len(parts[2]) <= 70


def transactions_in(blocks):
    return [text for block in blocks for text in block["transaction"]]


def is_chain(blocks):
    for parent, block in itertools.pairwise(blocks):
        if not is_proof(parent["proof"], block["proof"]):
            return False
        if block["previousHash"] != parent["currentHash"]:
            return False
        if block["currentHash"] != current_hash(block):
            return False
    texts = transactions_in(blocks)
    return all(map(is_transaction, texts)) and len(set(texts)) == len(texts)


class Blockchain:
    def __init__(self):
        self.blocks = []
        self.pool = []
        self.add_block(100, "")

    def add_block(self, proof, previous_hash):
        block = {
            "index": len(self.blocks) + 1,
            "timestamp": str(datetime.now(UTC)),
            "transaction": self.pool[:BLOCK_SIZE],
            "proof": proof,
            "previousHash": previous_hash,
        }
        block["currentHash"] = current_hash(block)
        self.blocks.append(block)
        del self.pool[:BLOCK_SIZE]

    def update(self, blocks):
        if len(blocks) > len(self.blocks) and is_chain(blocks):
            self.blocks = blocks
            spent = transactions_in(blocks)
            self.pool = [text for text in self.pool if text not in spent]


def start(work, *arguments):
    threading.Thread(target=work, args=arguments, daemon=True).start()


def ask(port, request):
    """The answer of a server, or None if it does not run."""
    try:
        with socket.create_connection((HOST, port)) as link:
            link.sendall(request.encode())
            data = link.recv(4096)
            while data.startswith(b"[") and not data.endswith(b"}]") and (more := link.recv(4096)):
                data += more
            return data.decode()
    except OSError:
        return None


def broadcast(request):
    for port in neighbours:
        start(ask, port, request)


def answer(request):
    kind, _, rest = request.partition("|")
    last = chain.blocks[-1]
    if kind == "tx" and is_transaction(request):
        if request not in chain.pool + transactions_in(chain.blocks):
            chain.pool.append(request)
            broadcast(request)
        return "Accepted"
    if kind in ("pb", "hb"):
        return json.dumps(chain.blocks)
    if kind == "gp":
        return str(last["proof"])
    if kind == "up":
        if not is_proof(last["proof"], int(rest)):
            return "No reward"
        if len(chain.pool) >= BLOCK_SIZE:
            chain.add_block(int(rest), last["currentHash"])
            broadcast("nb|" + json.dumps(chain.blocks[-1]))
        return "Reward"
    if kind == "nb":
        chain.update([*chain.blocks, json.loads(rest)])
        return "Received"
    if kind == "cc":
        closed.set()
        return "Closed"
    return "Rejected"


def serve(link):
    with link:
        while request := link.recv(4096).decode():
            with lock:
                reply = answer(request)
            link.sendall(reply.encode())


def server():
    while True:
        start(serve, listener.accept()[0])


def miner():
    while True:
        previous = int(ask(own_port, "gp"))
        proof = 1
        while not is_proof(previous, proof):
            proof += 1
        ask(own_port, f"up|{proof}")
        time.sleep(1)


def heartbeat():
    while True:
        for port in neighbours:
            if text := ask(port, "hb"):
                with lock:
                    chain.update(json.loads(text))
        time.sleep(5)


def client():
    for line in sys.stdin:
        words = line.strip().split(" ", 2)
        if words[0] in ("tx", "pb", "cc"):
            print(ask(own_port, "|".join(words)))
        else:
            print("Commands: tx SENDER CONTENT, pb, cc")


own_port = int(sys.argv[2])
with open(sys.argv[3]) as config:  # noqa: PTH123
    neighbours = [int(config.readline().split()[1]) for _ in range(int(config.readline()))]
chain = Blockchain()
lock = threading.Lock()
closed = threading.Event()
listener = socket.create_server((HOST, own_port))
for role in (server, miner, heartbeat, client):
    start(role)
closed.wait()
