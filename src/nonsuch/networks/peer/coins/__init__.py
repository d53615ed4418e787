"""The coin rule (`nonsuch peer --coins`): signed payments, rewards and difficulty adjustment.

Read `rule.py` first: it has the whole rule. `peer_rule.py` applies it to the tree of a peer.
"""
