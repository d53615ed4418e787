"""A gossip miner to complete: python3 gossip_miner.py TARGET ADDRESS PEERS [genesis]."""

import signal
import socket
import sys


def address_of(text: str) -> tuple[str, int]:
    """The host and the port of HOST:PORT."""
    host, _, port = text.rpartition(":")
    return host, int(port)


if len(sys.argv) < 4:
    sys.exit(__doc__)
target = int(sys.argv[1])
peers = [address_of(peer) for peer in sys.argv[3].split(",")]
makes_genesis = sys.argv[4:] == ["genesis"]

signal.signal(signal.SIGINT, signal.SIG_DFL)  # On Windows, Ctrl-C would wait for the socket.
own = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
own.bind(address_of(sys.argv[2]))


def broadcast(datagram: bytes) -> None:
    """Send a datagram to all other miners."""
    for peer in peers:
        own.sendto(datagram, peer)


def receive() -> bytes | None:
    """Wait for a datagram. None means that an earlier one went to a miner that does not run."""
    try:
        return own.recv(65535)
    except ConnectionResetError:  # Only Windows reports this.
        return None


if makes_genesis:
    broadcast(b"hello")  # Your part: send a genesis block instead.

while True:
    # Your part: check each block that comes, and mine on the longest chain meanwhile.
    if (datagram := receive()) is not None:
        print("received", datagram, flush=True)
