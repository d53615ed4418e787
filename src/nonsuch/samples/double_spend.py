"""Mallory pays the same coins twice, at real peers: `./double_spend.py`."""

import nonsuch

mallory, bob, carol = nonsuch.Wallet(), nonsuch.Wallet(), nonsuch.Wallet()
with nonsuch.LocalPeers(3, pay_to=mallory.address) as peers:
    peers[2].wait_for_height(1)
    peers.wait_for_consensus()
    peers[2].cut()
    peers[0].pay(mallory, bob.address, 50).wait()
    peers[2].pay(mallory, carol.address, 50).wait()
    print(f"Bob sees {peers[0].balance(bob)} coins, and Carol sees {peers[2].balance(carol)}.")
    peers[2].mend()
    peers.wait_for_consensus()
    print(f"Now Bob has {peers[2].balance(bob)}, and Carol has {peers[2].balance(carol)}.")
