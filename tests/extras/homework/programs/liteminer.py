"""A pool, a miner and a client of LiteMiner: liteminer.py ROLE HABIT -p PORT, or -c ADDRESS.

Written from the course's task and the description of gob. HABIT is "right", a mistake, or an
unusual but correct choice.
"""

import _socket
import hashlib
import select
import sys
import time

role, habit, _, place, *job = sys.argv[1:]

CLIENT, MINER, ERROR, PROOF, STATUS, REQUEST, TRANSACTION, BUSY = range(8)
FIELDS = "Type", "Data", "Lower", "Upper", "NumProcessed", "Hash", "Nonce"


def uint(number):
    raw = number.to_bytes(8, "big").lstrip(b"\0")
    return bytes([number]) if number < 128 else bytes([256 - len(raw)]) + raw


def counted(data):
    return uint(len(data)) + data


def taken(data):
    """The number at the front, and the rest."""
    size = 0 if data[0] < 128 else 256 - data[0]
    return int.from_bytes(data[1 : 1 + size], "big") if size else data[0], data[1 + size :]


class Gob:
    def __init__(self, own):
        self.own, self.buffer, self.role, self.work, self.heard = own, b"", None, None, time.time()
        self.fileno = own.fileno
        own.setsockopt(_socket.IPPROTO_TCP, _socket.TCP_NODELAY, 1)
        kinds = {"Type": b"\4", "Data": b"\x0c"}
        fields = (b"\1%s\1%s\0" % (counted(f.encode()), kinds.get(f, b"\6")) for f in FIELDS)
        self.head = counted(b"\xff\x81\3\1\1\7Message\1\xff\x82\0\1\7%s\0\0" % b"".join(fields))
        if habit == "describes-first":
            own.sendall(self.head)
            self.head = b""

    def send(self, kind, **values):
        body, last, values["Type"] = b"\xff\x82", -1, 2 * kind
        for index, name in enumerate(FIELDS):
            if value := values.get(name):
                body += uint(index - last)
                body += counted(value.encode()) if name == "Data" else uint(value)
                last = index
        data, self.head = self.head + counted(body + b"\0"), b""
        if habit == "in-pieces":
            self.own.sendall(data[:3])
            time.sleep(0.02)
            data = data[3:]
        try:
            self.own.sendall(b'{"Type": 1}' * 20 if habit == "json" else data)
        except ConnectionError:
            if role != "pool":  # A pool learns it from its next read.
                raise

    def read(self):
        """The messages of the next bytes; None at the end."""
        try:
            data = self.own.recv(4096)
        except OSError:
            return None
        self.buffer += data
        self.heard, messages = time.time(), []
        while self.buffer:
            size, rest = taken(self.buffer)
            if not rest or len(rest) < size:
                break
            (kind, body), self.buffer = taken(rest[:size]), rest[size:]
            message, index = {**dict.fromkeys(FIELDS, 0), "Data": ""}, -1
            while kind % 2 == 0 and body[0]:
                index += body[0]
                value, body = taken(body[1:])
                if index == 1:
                    value, body = body[:value].decode(), body[value:]
                message[FIELDS[index]] = value // 2 if index == 0 else value
            messages += [message] * (kind % 2 == 0)
        return messages if data else None

    def messages(self):
        while (some := self.read()) is not None:
            yield from {"reverses": some[::-1], "drops-second": some[:1]}.get(habit, some)


def connected():
    own, (host, port) = _socket.socket(), place.split(":")
    own.connect((host, int(port)))
    return Gob(own)


def hashed(text, nonce):
    blank = {"no-blank": "", "own-hash": " and "}.get(habit, " ")
    text = text.strip() if habit == "strips" else text
    nonce -= 2**64 * (habit == "signed-nonce" and nonce >= 2**63)
    digest = hashlib.sha256(f"{text}{blank}{nonce}".encode()).digest()
    return int.from_bytes(digest[:8], "little" if habit == "little-endian" else "big")


def searched(pool, request, best):
    beats, beaten = 0, time.monotonic()
    beats_max = {"no-beat": 0, "one-beat": 1, "tires": 4}.get(habit, 99)
    pause = 0 if habit == "beats-always" else 0.25
    first = request["Lower"] + {"skips-lower": 1, "before-lower": -1}.get(habit, 0)
    stop = request["Upper"] + {"skips-last": -1, "upper": 1, "no-end": 2**60}.get(habit, 0)
    for nonce in range(first, stop, 10**6 if habit == "no-end" else 1):
        if nonce == {"skips-second": first + 1, "skips-zero": 0, "gap": first + 4096}.get(habit):
            continue
        value = hashed(request["Data"], nonce)
        best = min(best, (-value if habit == "highest" else value, nonce))
        if habit == "batches" and nonce - first == 100_000:
            best = value, nonce
        while habit == "loops" and stop - first == 1:
            pass
        while habit == "stuck":
            time.sleep(pause)
            pool.send(STATUS, NumProcessed=1)
        if nonce - first > 5000 and stop - first > 200_000:
            # Long intervals must cost the tests no processor time. Their best nonce comes early.
            if (nonce - first - 5000) * 250_000 > stop - first and habit != "no-end":
                break
            time.sleep(pause)
        if time.monotonic() - beaten >= 0.9 * pause and beats < beats_max:
            count = {"constant-count": 1000, "counts-nonce": nonce}.get(habit, nonce - first)
            pool.send(STATUS, NumProcessed=count)
            beats, beaten = beats + 1, time.monotonic()
            best = (value, nonce) if habit == "forgets" and stop - first > 2000 else best
    return best


def miner():
    pool = connected()
    pool.send(CLIENT if habit == "client-hello" else MINER)
    best = None
    for number, request in enumerate(pool.messages()):
        if habit != "keeps-best" or best is None:
            best = (2**63 if habit == "signed" else 2**64, 0)
        if habit in ("hashes-nothing", "guesses"):
            pool.send(STATUS)
            pool.send(STATUS)
            best = number, request["Lower"] + number * (habit == "guesses")
        else:
            best = searched(pool, request, best)
        text, nonce = request["Data"] * (habit != "no-text"), best[1] + (habit == "next-nonce")
        for _ in range(1 + (habit == "answers-twice")):
            pool.send(PROOF, Data=text, Nonce=nonce, Hash=abs(best[0]))
        if habit == "answers-once":
            return
        if habit == "last-beat":
            pool.send(STATUS)
        while habit == "beats-idle" and not select.select([pool], [], [], 0.2)[0]:
            pool.send(STATUS)
    while habit == "spins":
        pass


def submitted(text, last, *, greets=True):
    pool = connected()
    if greets:
        pool.send(CLIENT)
    pool.send(TRANSACTION, Data=text, Upper=last + (habit == "upper"))
    return next(pool.messages(), {"Type": ERROR, "Data": "no connection", "Nonce": 0})


def client():
    nonces = []
    for text, last in [job] if job else (line.split()[1:] for line in sys.stdin):
        reply = submitted(text, int(last), greets=habit != "no-hello")
        while reply["Type"] == BUSY and habit in ("retries", "greets-once"):
            reply = submitted(text, int(last), greets=habit == "retries")
        if habit == "buffers":
            sys.stdin.read()
        if habit == "logs":
            print(reply)
        if habit == "mines":
            reply["Nonce"] = min(range(min(int(last), 20_000) + 1), key=lambda n: hashed(text, n))
        nonces.append(reply.get("Hash" if habit == "prints-hash" else "Nonce"))
        if reply["Type"] == PROOF or (reply["Type"], habit) == (BUSY, "takes-busy"):
            print(f"{text}: nonce {nonces[0 if habit == 'first-nonce' else -1]:,}")
        else:
            print(f"{text}: refused, 0 nonces found")


class Pool:
    def __init__(self):
        self.peers, self.queue, self.client, self.text, self.best = [], [], None, "", None
        self.jobs, self.lost, self.has_job = 0, [], False

    @property
    def miners(self):
        return [each for each in self.peers if each.role == MINER]

    def submit(self, peer, text, last):
        self.jobs += 1
        if habit == "needs-miners" and not self.miners:
            return peer.send(ERROR, Data="No miners connected")
        if self.has_job or (habit == "not-ready" and self.jobs == 1):
            return peer.send(BUSY)
        if habit == "answers-once" and self.jobs > 1:
            return None
        self.client, self.known, self.has_job = peer, self.miners, True
        self.text = text
        if habit != "keeps-best" or not self.best:
            self.best = (2**63 if habit == "signed" else 2**64, 0)
        stop = last + {"upper": last == 0, "beyond": 2, "remainder": -1}.get(habit, 1)
        size = stop if habit in ("one-miner", "same-nonces") else stop // 3 + 1
        size = {"long-shards": 100_000, "needs-miners": 500}.get(habit, size)
        self.queue = [(lower, min(lower + size, stop)) for lower in range(0, stop, size)]
        self.queue *= 2 if habit == "same-nonces" else 1
        return None

    def result(self, peer, message):
        found = message["Hash"], message["Nonce"]
        if habit != "trusts" and found[0] != hashed(self.text, found[1]):
            return self.drop(peer)
        self.best, peer.work = found if habit == "long-shards" else min(self.best, found), None
        return None

    def drop(self, peer):
        self.peers.remove(peer)
        peer.own.close()
        if peer.work and habit != "loses" and not (habit == "once" and peer.work in self.lost):
            self.queue.append((peer.work[0] + peer.done * (habit == "resumes"), peer.work[1]))
            self.lost.append(peer.work)

    def settle(self):
        for peer in self.miners:
            since = peer.asked if habit == "deadline" and peer.work else peer.heard
            is_watched = peer.work or (habit == "drops-idle" and not self.has_job)
            if is_watched and habit != "no-timer" and time.time() - since > 3:
                self.drop(peer)
        for peer in self.miners:
            if self.queue and not peer.work and (habit != "no-newcomer" or peer in self.known):
                peer.work = lower, upper = self.queue.pop(0)
                peer.asked, peer.done = time.time(), 0
                peer.heard = peer.asked
                peer.send(REQUEST, Data=self.text, Lower=lower, Upper=upper)
        busy = [each for each in self.miners if each.work]
        if self.has_job and not self.queue and len(busy) <= (habit == "early"):
            text = self.text * (habit != "no-text")
            if self.client in self.peers:
                self.client.send(PROOF, Data=text, Hash=self.best[0], Nonce=self.best[1])
                if habit == "hangs-up":
                    self.drop(self.client)
            elif habit == "stays-busy":
                return
            self.has_job = False

    def serve(self):
        door = _socket.socket()
        door.bind(("127.0.0.1", int(place)))
        door.listen()
        while True:
            for peer in select.select([door, *self.peers], [], [], 0.25)[0]:
                if peer is door:
                    self.peers.append(Gob(_socket.socket(fileno=door._accept()[0])))
                elif (messages := peer.read()) is None:
                    self.drop(peer)
                else:
                    for message in messages:
                        self.take(peer, message)
            self.settle()

    def take(self, peer, message):
        if peer.role is None:
            peer.role = message["Type"]
        elif message["Type"] == TRANSACTION:
            self.submit(peer, message["Data"], message["Upper"])
        elif message["Type"] == STATUS:
            peer.done = message["NumProcessed"]
        elif message["Type"] == PROOF and peer.work:
            self.result(peer, message)


{"pool": Pool().serve, "miner": miner, "client": client}[role]()
