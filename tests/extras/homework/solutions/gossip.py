"""A solution of docs/howto/homework-gossip.md: gossip.py TARGET ADDRESS PEERS [genesis]."""

import base64
import hashlib
import json
import os
import select
import socket
import sys

ZEROS = bytes(32)


def address_of(text):
    host, port = text.split(":")
    return host, int(port)


def hash_of(data, parent, nonce):
    return hashlib.sha256(data + parent + nonce).digest()


def has_work(digest):
    return int.from_bytes(digest, "big") <= target


def keep(digest, parent):
    global tip
    if parent not in heights:
        return
    heights[digest] = heights[parent] + 1
    if heights[digest] > heights[tip]:
        tip = digest


def receive():
    try:
        fields = json.loads(own.recv(65535))
        data = base64.b64decode(fields["data"])
        parent = bytes.fromhex(fields["previous"])
        nonce = bytes.fromhex(fields["p_o_w"])
    except (ConnectionResetError, KeyError, TypeError, ValueError):
        return
    digest = hash_of(data, parent, nonce)
    if len(data) <= 4096 and has_work(digest):
        keep(digest, parent)


def broadcast(data, parent, nonce):
    text = base64.b64encode(data).decode()
    datagram = json.dumps({"data": text, "previous": parent.hex(), "p_o_w": nonce.hex()})
    for peer in peers:
        own.sendto(datagram.encode(), peer)


def mine_a_while():
    data = os.urandom(12)
    for number in range(5000):
        nonce = number.to_bytes(8, "big")
        digest = hash_of(data, tip, nonce)
        if has_work(digest):
            broadcast(data, tip, nonce)
            keep(digest, tip)
            break


target = int(sys.argv[1])
peers = [address_of(each) for each in sys.argv[3].split(",")]
own = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
own.bind(address_of(sys.argv[2]))
heights = {ZEROS: 0}
tip = ZEROS
while tip == ZEROS and sys.argv[4:] != ["genesis"]:
    receive()
while True:
    while select.select([own], [], [], 0)[0]:
        receive()
    mine_a_while()
