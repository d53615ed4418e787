"""The three nodes of "Blockchain Lab 03", with difficulty 1: race.py HABIT PORT."""

import hashlib
import itertools
import json
import socket
import sys
import threading
import time
from datetime import UTC, datetime, timedelta, timezone
from pathlib import Path

habit, first_port = sys.argv[1], int(sys.argv[2])
LEDGER = Path("ledger.json")
lock, barrier, won, own = threading.Lock(), threading.Barrier(3), [], []
callers = []


def proof_of_work(text):
    if habit == "hashes-nothing":
        return 0, "0" * 64
    for nonce in itertools.count():
        data = f"{nonce}{text}" if habit == "nonce-first" else f"{text}{nonce}"
        hashed = hashlib.sha256(data.encode("ascii" if habit == "ascii" else "utf-8", "ignore"))
        digits = hashed.hexdigest()
        zeros = {"few-zeros": "0", "many-zeros": "000", "endless": "OO"}.get(habit, "00")
        if digits.startswith(zeros):
            return nonce + (habit == "off-by-one"), digits
    return None


def record(entry):
    if habit == "lines":
        with LEDGER.open("a") as file:
            file.write(json.dumps(entry) + "\n")
        return
    own.append(entry)
    entries = [*(json.loads(LEDGER.read_text()) if LEDGER.exists() else []), entry]
    kept = {"overwrites": [entry], "forgets": own, "keeps-three": entries[-3:]}
    kept["keeps-twenty"] = entries[-20:]
    text = json.dumps(kept.get(habit, entries), indent=4)
    if habit == "no-escapes":
        text = text.replace('\\"', '"')
    with LEDGER.open("w") as file:
        if habit == "writes-slowly" and len(own) == 1:
            file.write(text[:-20])
            file.flush()
            time.sleep(0.4)
            text = text[-20:]
        file.write(text)


def now():
    moment = datetime.now(timezone(timedelta(hours=5, minutes=45)))
    if habit == "constant-times":
        moment = datetime(2025, 2, 13, 19, 16, 7, 45130, UTC)
    return moment.strftime("%Y-%m-%d %H:%M:%S" + ".%f" * (habit != "whole-seconds"))


def search(name, text):
    while habit == "spins" and "€" in text:
        pass
    if (habit == "only-node1" and name != "Node1") or (habit == "not-node3" and name == "Node3"):
        return
    name = "Node1" if habit == "one-name" else name
    if habit == "barrier":
        barrier.wait()
    start_time, began = now(), time.perf_counter()
    nonce, digits = proof_of_work(text + "\n" * (habit == "hashes-line-end"))
    entry = {"node": name, "transaction_data": text, "nonce": nonce, "hash": digits}
    entry |= {
        "time_taken": time.perf_counter() - began,
        "start_time": start_time,
        "end_time": now(),
    }
    if habit == "no-time":
        del entry["time_taken"]
    if habit == "odd-nonce":
        entry["nonce"] = [10**100, "\ud800"]
    if habit == "last-caller":
        time.sleep(0.1)
        entry["node"] = callers[-1]
    if habit == "no-zero" and not nonce:
        return
    with lock:
        key = {"wins-once": "any", "by-hash": digits}.get(habit, text)
        known = won[-1:] if habit == "remembers-one" else won
        if habit != "no-ledger" and (key not in known or habit == "all-win"):
            won.append(key)
            record(entry)


def serve(number):
    server = socket.socket()  # Without SO_REUSEADDR, as in the lab.
    server.bind(("127.0.0.1", first_port + number))
    server.listen(1)
    while True:
        client, _ = server.accept()
        data = client.makefile("rb").read() if habit == "reads-to-end" else client.recv(1024)
        text = data.decode(errors="strict" if habit == "decodes" else "replace")
        text = text[:-1] if habit == "cuts-line-end" else text
        text = text if habit == "unstripped" else text.strip()
        if habit == "late-wins":
            won.clear()
        if habit == "joins-words":
            text = " ".join(text.split())
        callers.append(name := f"Node{number + 1}")
        if habit == "passes-on":  # After three head starts, the next node is the quickest.
            name = f"Node{(number + (len(callers) > 9)) % 3 + 1}"
        searcher = threading.Thread(target=search, args=(name, text))
        searcher.start()
        if habit == "one-by-one":
            searcher.join()
        client.sendall(b"Transaction received. Processing POW..." * (habit != "no-reply"))
        client.close()


for each in range(2 if habit == "two-nodes" else 3):
    threading.Thread(target=serve, args=(each,)).start()
