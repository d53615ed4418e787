"""Mallory pays the same coins twice, at real peers: `./double_spend.py`."""

import nonsuch

mallory, bob, carol = nonsuch.Wallet(), nonsuch.Wallet(), nonsuch.Wallet()
with nonsuch.LocalPeers(3, pay_to=mallory.address, mine=False) as peers:
    peers[0].mine(1)  # Mallory has 50 coins.
    peers.sync()
    peers[2].cut()
    peers[0].pay(mallory, bob.address, 50)
    peers[2].pay(mallory, carol.address, 50)
    peers[0].mine(1)
    peers[2].mine(2)  # This chain has more work, so it will win.
    print(f"Bob sees {peers[0].balance(bob)} coins, and Carol sees {peers[2].balance(carol)}.")
    peers[2].mend()
    peers.sync()
    print(f"Now Bob has {peers[0].balance(bob)}, and Carol has {peers[0].balance(carol)}.")
