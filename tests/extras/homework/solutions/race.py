"""A solution of "Blockchain Lab 03", with difficulty 1: race.py PORT."""

# ruff: noqa: T201

import hashlib
import json
import socket
import sys
import threading
import time
from datetime import datetime
from pathlib import Path

DIFFICULTY = 1
LEDGER = Path("ledger.json")

lock = threading.Lock()
decided = set()


def proof_of_work(text):
    zeros = "00" * DIFFICULTY
    began = time.perf_counter()
    nonce = 0
    while True:
        digits = hashlib.sha256((text + str(nonce)).encode()).hexdigest()
        if digits.startswith(zeros):
            return nonce, digits, time.perf_counter() - began
        nonce += 1


def now():
    return datetime.now().astimezone().strftime("%Y-%m-%d %H:%M:%S.%f")


def record(entry):
    entries = json.loads(LEDGER.read_text()) if LEDGER.exists() else []
    entries.append(entry)
    LEDGER.write_text(json.dumps(entries, indent=4))


def compete(name, text):
    start_time = now()
    nonce, digits, seconds = proof_of_work(text)
    entry = {
        "node": name,
        "transaction_data": text,
        "nonce": nonce,
        "hash": digits,
        "time_taken": seconds,
        "start_time": start_time,
        "end_time": now(),
    }
    with lock:
        if text not in decided:
            decided.add(text)
            record(entry)
            print(f"{name} wins the POW competition!")


def serve(name, port):
    server = socket.create_server(("127.0.0.1", port))
    while True:
        client, _ = server.accept()
        text = client.recv(1024).decode(errors="replace").strip()
        if text:
            threading.Thread(target=compete, args=(name, text)).start()
        client.sendall(b"Transaction received. Processing POW...")
        client.close()


for index in range(3):
    threading.Thread(target=serve, args=(f"Node{index + 1}", int(sys.argv[1]) + index)).start()
