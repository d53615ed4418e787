"""A gossip miner that searches in slices, and reads all waiting datagrams between them."""

import base64
import hashlib
import json
import os
import selectors
import socket
import sys
from dataclasses import dataclass

TARGET = int(sys.argv[1])
NO_PARENT = bytes(32)
SLICE = 2000


@dataclass
class Block:
    """The three parts of a block, as bytes."""

    data: bytes
    previous: bytes
    nonce: bytes

    def hash(self):
        return hashlib.sha256(self.data + self.previous + self.nonce).digest()

    def has_work(self):
        return int.from_bytes(self.hash(), "big") <= TARGET

    def encode(self):
        data = base64.b64encode(self.data).decode()
        fields = {"data": data, "previous": self.previous.hex(), "p_o_w": self.nonce.hex()}
        return json.dumps(fields).encode()


def decode(datagram):
    try:
        fields = json.loads(datagram)
        data = base64.b64decode(fields["data"], validate=True)
        block = Block(data, bytes.fromhex(fields["previous"]), bytes.fromhex(fields["p_o_w"]))
    except (ValueError, KeyError, TypeError, RecursionError):
        return None
    return block if len(data) <= 4096 and len(block.nonce) == 8 else None


class Tree:
    """The heights of all accepted blocks, and the tip of the longest branch."""

    def __init__(self):
        self.heights = {NO_PARENT: 0}
        self.tip = NO_PARENT

    def add(self, block):
        if not block.has_work() or block.previous not in self.heights:
            return
        name = block.hash()
        self.heights[name] = self.heights[block.previous] + 1
        if self.heights[name] > self.heights[self.tip]:
            self.tip = name


class Miner:
    """The socket, the peers and the tree."""

    def __init__(self, own, peers, is_first):
        self.peers, self.is_first = peers, is_first
        self.tree = Tree()
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind(own)
        self.selector = selectors.DefaultSelector()
        self.selector.register(self.socket, selectors.EVENT_READ)

    def may_mine(self):
        return self.is_first or self.tree.tip != NO_PARENT

    def read(self):
        while self.selector.select(0 if self.may_mine() else None):
            if block := decode(self.socket.recv(8192)):
                self.tree.add(block)

    def search(self):
        block = Block(os.urandom(12), self.tree.tip, b"")
        for nonce in range(SLICE):
            block.nonce = nonce.to_bytes(8, "big")
            if block.has_work():
                return block
        return None

    def run(self):
        while True:
            self.read()
            if found := self.search():
                self.tree.add(found)
                for peer in self.peers:
                    self.socket.sendto(found.encode(), peer)


def address(text):
    host, _, port = text.partition(":")
    return host, int(port or 5000)


others = [address(text) for text in sys.argv[3].split(",")]
Miner(address(sys.argv[2]), others, "genesis" in sys.argv[4:]).run()
