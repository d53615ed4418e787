"""A miner of COM-402's homework 9: gossip.py HABITS TARGET ADDRESS PEERS [genesis].

HABITS are mistakes or unusual ways, separated by commas. The miner rests after each block, which
saves processor time, unless it "floods".
"""

import _socket  # Quicker to import than socket.
import sys
import time
from binascii import a2b_base64, b2a_base64
from hashlib import sha256

habits, target = sys.argv[1].split(","), int(sys.argv[2])
own, *peers = [
    (each.split(":")[0], int(each.split(":")[1])) for each in (sys.argv[3], *sys.argv[4].split(","))
]
FIELD = "previous_hash" if "previous-hash" in habits else "previous"
REST = 0 if "floods" in habits else 0.6 if "slow" in habits else 0.1
QUIET = 0 if "floods" in habits or "genesis" in sys.argv else 0.05  # Ends a burst of datagrams.
LEAD = -99 if "last" in habits else 0 if "ties" in habits else 2 if "lags" in habits else 1
ZEROS = bytes(32)
heights, waiting, sent, tip = {}, {}, [], None


def hash_of(data, parent, nonce):
    if "twice" in habits:
        return sha256(sha256(data + parent + nonce).digest()).digest()
    return sha256(
        data + (parent.hex().encode() if "hex-parent" in habits else parent) + nonce
    ).digest()


def has_work(block, target=target):
    digest = sha256(block[2]).digest() if "nonce-alone" in habits else hash_of(*block)
    number = int.from_bytes(digest, "little" if "little" in habits else "big")
    return number < target if "less" in habits else number <= target


def send(data, parent, nonce):
    text = data.hex() if "hex-data" in habits else b2a_base64(data, newline=False).decode()
    datagram = str({"data": text, FIELD: parent.hex(), "p_o_w": nonce.hex()})
    datagram = (datagram if "str" in habits else datagram.replace("'", '"')).encode()
    if "pickle" in habits:
        datagram = __import__("pickle").dumps((data, parent, nonce))
    for peer in peers[:1] if "one-peer" in habits else peers:
        sender.sendto(datagram, peer)


def decode(datagram):
    """JSON of strings without escapes. The module json takes longer to import than all the rest."""
    words = datagram.decode().split('"')
    fields = dict(zip(words[1::4], words[3::4], strict=True))
    return a2b_base64(fields["data"]), bytes.fromhex(fields[FIELD]), bytes.fromhex(fields["p_o_w"])


def add(block):
    global tip
    name = sha256(block[0] + block[1]).digest() if "bare-link" in habits else hash_of(*block)
    is_root = tip is None and (block[1] == ZEROS or "genesis" in sys.argv or "any-root" in habits)
    if not is_root and block[1] not in heights and "roots" not in habits:
        if "orphans" not in habits:
            waiting[block[1]] = None if "forgets" in habits else block
            return
        heights[block[1]] = heights[tip]
    if "first" in habits and tip not in (None, block[1]):
        return
    if "fears-own" in habits and block not in sent and block[1] in (hash_of(*b) for b in sent):
        return
    heights[name] = heights.get(block[1], -1) + 1
    if tip is None or heights[name] >= heights[tip] + LEAD or block[1] == tip:
        tip = name
    if child := waiting.pop(name, None):
        add(child)


def is_trusted(parent):
    """Whether the miner forgets to check the work of a block with this parent."""
    is_below_tip = parent in heights and heights[parent] < heights[tip]
    return (
        "trusts" in habits
        or ("trusts-root" in habits and tip is None)
        or ("trusts-forks" in habits and is_below_tip)
    )


def receive(seconds):
    """Take a datagram. False if none has come in this time."""
    listener.settimeout(seconds)
    try:
        datagram = listener.recv(1024 if "buffer" in habits else 65535)
    except (TimeoutError, BlockingIOError):
        return False
    try:
        block = decode(datagram)
    except (ValueError, KeyError):
        if "fragile" in habits:
            raise
        return True
    if "prints" in habits:
        block[0].decode()
    if is_trusted(block[1]) or has_work(block, target + ("one-more" in habits)):
        before = tip
        add(block)
        while "stops" in habits and tip == before:
            receive(None)
    return True


def reads(seconds):
    return not ("deaf" in habits or ("goes-deaf" in habits and sent)) and receive(seconds)


def mine(parent, data):
    wanted = 0 if "never" in habits else 2**256 if "lazy" in habits else target
    wanted = 2**256 if "sloppy" in habits and len(sent) > 8 else wanted
    for number in range(2**64):
        while number % 500 == 499 and "busy" not in habits and reads(0):
            parent = tip
        if has_work(block := (data, parent, number.to_bytes(8, "little")), wanted):
            return block
    return None


def publish(block):
    is_late = "learns-late" in habits and "genesis" in sys.argv and len(sent) < 10
    sent.append(block)
    if len(sent) == 1 or not ("flat" in habits or is_late):
        add(block)
    send(*block)


if "as-java" in habits:
    own, *peers = [(f"::ffff:{host}", port) for host, port in (own, *peers)]
family = _socket.AF_INET6 if "as-java" in habits else _socket.AF_INET
listener = _socket.socket(family, _socket.SOCK_DGRAM)
listener.bind(("", own[1]) if "unusual" in habits else own)
sender = _socket.socket(_socket.AF_INET, _socket.SOCK_DGRAM) if "unusual" in habits else listener
if "slow" in habits:
    time.sleep(REST)
if "genesis" not in sys.argv[5:] and "eager" not in habits:
    while tip is None:
        receive(None)
elif "free-genesis" in habits:
    publish((b"genesis", ZEROS, bytes(8)))
else:
    publish(mine(sha256(ZEROS).digest() if "parent" in habits else ZEROS, b"root"))
for count in range(0 if "ends" in habits else 10 if "ten" in habits else 2**64):
    if "unusual" in habits and not count:
        publish(mine(tip, b""))  # It finds a block before it reads the next datagram.
    while reads(QUIET):
        pass
    publish(mine(tip, b"%06d" % count))
    time.sleep(REST / 10 if "genesis" in sys.argv[5:] else REST)
