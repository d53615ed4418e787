"""Three nodes in one event loop that race, in slices, to write each transaction into a ledger."""

import asyncio
import hashlib
import json
import sys
from collections import Counter
from contextlib import closing, suppress
from datetime import datetime
from pathlib import Path

ZEROS = "00"
SLICE = 50
PAUSE = 0.5
TIME = "%Y-%m-%d %H:%M:%S.%f"


class Ledger:
    """The file, and the races that have been won."""

    def __init__(self, path):
        self.path = path
        self.entries = json.loads(path.read_text()) if path.exists() else []
        self.won = set()

    def claim(self, race, entry):
        if race in self.won:
            return False
        self.won.add(race)
        self.entries.append(entry)
        draft = self.path.with_suffix(".new")
        draft.write_text(json.dumps(self.entries, indent=4))
        draft.replace(self.path)
        return True


def now():
    return datetime.now().astimezone()


async def read_text(reader):
    data = b""
    with suppress(TimeoutError):
        while piece := await asyncio.wait_for(reader.read(1024), PAUSE if data else None):
            data += piece
    return data.decode(errors="replace").strip()


async def search(text):
    nonce = 0
    while not (digest := hashlib.sha256(f"{text}{nonce}".encode()).hexdigest()).startswith(ZEROS):
        nonce += 1
        if nonce % SLICE == 0:
            await asyncio.sleep(0)
    return nonce, digest


class Node:
    """A node. When it gets a text for the k-th time, it enters race k of that text."""

    def __init__(self, name, ledger):
        self.name, self.ledger = name, ledger
        self.seen = Counter()

    async def serve(self, reader, writer):
        text = ""
        with closing(writer), suppress(ConnectionError):
            text = await read_text(reader)
            writer.write(b"Transaction received. Processing POW...")
        if text:
            await self.compete(text)

    async def compete(self, text):
        self.seen[text] += 1
        race = (text, self.seen[text])
        start = now()
        nonce, digest = await search(text)
        end = now()
        entry = {
            "node": self.name,
            "transaction_data": text,
            "nonce": nonce,
            "hash": digest,
            "time_taken": (end - start).total_seconds(),
            "start_time": start.strftime(TIME),
            "end_time": end.strftime(TIME),
        }
        if self.ledger.claim(race, entry):
            print(self.name, "wins the POW competition!")
        else:
            print(self.name, "finished POW, but another node already won.")


async def main():
    ledger = Ledger(Path("ledger.json"))
    servers = []
    for number in range(3):
        node, port = Node(f"Node{number + 1}", ledger), int(sys.argv[1]) + number
        servers.append(await asyncio.start_server(node.serve, "127.0.0.1", port))
        print(node.name, "started on port", port)
    await asyncio.gather(*(server.serve_forever() for server in servers))


asyncio.run(main())
