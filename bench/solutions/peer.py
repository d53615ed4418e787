"""A COMP3221 peer in the dialect `text`, whose server, miner and heartbeats share one loop."""

import asyncio
import hashlib
import itertools
import json
import re
import sys
import threading
from contextlib import closing, suppress
from datetime import datetime
from pathlib import Path

TRANSACTION = re.compile(r"tx\|[a-zA-Z]{4}[0-9]{4}\|[^|]{0,70}")


def sha(text):
    return hashlib.sha256(text.encode()).hexdigest()


def proves(proof, previous):
    return sha(str(proof**2 - previous**2)).startswith("00")


def seal(block):
    return sha(json.dumps(f"{block['previousHash']}{block['transaction']}{block['proof']}"))


def new_block(index, transactions, proof, previous):
    time = datetime.now().astimezone().strftime("%Y-%m-%d %H:%M:%S.%f")
    block = {"index": index, "timestamp": time, "transaction": transactions, "proof": proof}
    block["previousHash"] = previous
    return block | {"currentHash": seal(block)}


def follows(parent, block):
    return (
        block["index"] == parent["index"] + 1
        and block["previousHash"] == parent["currentHash"]
        and block["currentHash"] == seal(block)
        and proves(block["proof"], parent["proof"])
        and len(block["transaction"]) >= 5
        and all(TRANSACTION.fullmatch(entry) for entry in block["transaction"])
    )


def entries(chain):
    return [entry for block in chain for entry in block["transaction"]]


def is_valid(chain):
    begins = (chain[0]["index"], chain[0]["proof"], chain[0]["transaction"]) == (1, 100, [])
    linked = all(follows(*pair) for pair in itertools.pairwise(chain))
    return begins and linked and len(set(entries(chain))) == len(entries(chain))


async def ask(port, request):
    with suppress(OSError):
        async with asyncio.timeout(3):
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            with closing(writer):
                writer.write(request.encode())
                data = b""
                while piece := await reader.read(4096):
                    data += piece
                    if request != "hb":
                        break
                    with suppress(ValueError):  # the rest of the chain is still to come
                        return json.loads(data)
    return []


class Peer:
    """The chain, the waiting transactions, and the rewarded proof for the next block."""

    def __init__(self, neighbours):
        self.neighbours = neighbours
        self.chain = [new_block(1, [], 100, "genesis")]
        self.pool, self.offered = [], None
        self.tasks = asyncio.TaskGroup()
        self.stopped = asyncio.Event()

    def is_mined(self, entry):
        return entry in entries(self.chain)

    def accept(self, entry):
        if not TRANSACTION.fullmatch(entry) or entry in self.pool or self.is_mined(entry):
            return "Rejected"
        self.pool.append(entry)
        for port in self.neighbours:
            self.tasks.create_task(ask(port, entry))
        return "Accepted"

    def handle(self, request):
        parts = [part.strip() for part in request.split("|")]
        match parts:
            case ["tx", *_]:
                return self.accept("|".join(parts))
            case ["pb"] | ["hb"]:
                return json.dumps(self.chain)
            case ["gp"]:
                return str(self.chain[-1]["proof"])
            case ["up", proof]:
                if not proof.isdecimal() or not proves(int(proof), self.chain[-1]["proof"]):
                    return "No reward"
                self.offered = self.offered or int(proof)
                return "Reward"
            case ["cc"]:
                self.stopped.set()
                return ""
        return "Rejected"

    async def serve(self, reader, writer):
        with closing(writer), suppress(ConnectionError, asyncio.CancelledError):
            while request := await reader.read(4096):
                writer.write(self.handle(request.decode(errors="replace")).encode())

    def typed(self, line):
        print(self.handle("|".join(line.split(maxsplit=2))), flush=True)

    def prompt(self, loop):
        for line in sys.stdin.buffer.raw:
            loop.call_soon_threadsafe(self.typed, line.decode(errors="replace"))

    async def mine(self):
        while True:
            await asyncio.sleep(0.2)
            while len(self.pool) >= 5:
                tip = self.chain[-1]
                found = (n for n in itertools.count(1) if proves(n, tip["proof"]))
                proof, self.offered = self.offered or next(found), None
                batch, self.pool = self.pool[:5], self.pool[5:]
                self.chain.append(new_block(tip["index"] + 1, batch, proof, tip["currentHash"]))

    async def sync(self, port):
        chain = await ask(port, "hb")
        with suppress(KeyError, TypeError):
            if len(chain) > len(self.chain) and is_valid(chain):
                own = entries(self.chain)
                self.chain, self.offered = chain, None
                self.pool = [entry for entry in own + self.pool if not self.is_mined(entry)]

    async def beat(self):
        while True:
            for port in self.neighbours:
                self.tasks.create_task(self.sync(port))
            await asyncio.sleep(5)

    async def run(self, port):
        async with self.tasks:
            server = await asyncio.start_server(self.serve, "127.0.0.1", port)
            loop = asyncio.get_running_loop()
            threading.Thread(target=self.prompt, args=[loop], daemon=True).start()
            routines = [self.tasks.create_task(job) for job in (self.mine(), self.beat())]
            await self.stopped.wait()
            server.close()
            self.neighbours = []
            for routine in routines:
                routine.cancel()


ports = [int(word) for word in Path(sys.argv[3]).read_text().split()[2::2]]
asyncio.run(Peer(ports).run(int(sys.argv[2])))
