"""The scenarios of networks with chains notice a core that stands still, while it does."""

from __future__ import annotations

import pytest

from nonsuch.cli.commands.simulate import scenario
from nonsuch.extras.bitcoin.pool.pool import StratumPool
from nonsuch.extras.bitcoin.scenarios.node import Follower
from nonsuch.extras.contest.contest import Contest
from nonsuch.networks.gossip.missed_blocks import GapWatcher
from nonsuch.networks.gossip.sync import Sync as GossipSync
from nonsuch.networks.gossip.third_party import ThirdPartyMiners
from nonsuch.networks.peer.dialects.peer import DialectPeer
from nonsuch.networks.peer.peer import Peer
from nonsuch.networks.peer.server.mining import Mining
from nonsuch.networks.peer.server.sync import Sync
from nonsuch.scenarios.base import Broken


def nothing(*_):
    return None


def has_chain(part):
    return part._tree.tip is not None


def old_block(third_party, entry, send=ThirdPartyMiners._send_own_block):
    send(third_party, entry.parent if entry.height > 20 else entry)


def first_template(pool, template, take=StratumPool._on_template):
    take(pool, vars(pool).setdefault("first", template))


@pytest.mark.parametrize(
    ("network", "seed", "owner", "method", "fault", "wait"),
    [
        (
            "gossip",
            1,
            GapWatcher,
            "is_listening",
            property(lambda gaps: gaps._tree.height > 2),
            "does not search",
        ),
        ("gossip", 1, GossipSync, "_ask", nothing, "lacks the blocks"),
        (
            "gossip-published",
            0,
            ThirdPartyMiners,
            "_send_own_block",
            old_block,
            "stopped by a block from ours",
        ),
        ("gossip-published", 4, GossipSync, "is_in_long_download", has_chain, "search in its run"),
        (
            "gossip-gaps",
            3,
            GapWatcher,
            "_must_withhold_from",
            nothing,
            "stopped by a block from ours",
        ),
        ("gossip-gaps", 5, GapWatcher, "is_listening", property(has_chain), "search in its run"),
        ("peer", 0, Peer, "_on_client_message", nothing, "has no answer"),
        ("peer", 0, Mining, "update", nothing, "does not mine"),
        ("peer", 1, Sync, "_start_best_download", nothing, "lacks the blocks"),
        ("peer-published", 0, DialectPeer, "_make_block", nothing, "transactions wait"),
        ("peer-published", 2, DialectPeer, "_adopt_chain", nothing, "behind"),
        ("bitcoin", 1, StratumPool, "_on_template", nothing, "has no job"),
        ("bitcoin", 0, StratumPool, "_on_template", first_template, "stays on"),
        ("bitcoin", 0, Follower, "_submit_block", nothing, "the node lacks"),
        ("contest", 0, Contest, "_on_message", nothing, "does not search"),
    ],
)
def test_a_stalled_core_breaks_a_bound(monkeypatch, network, seed, owner, method, fault, wait):
    monkeypatch.setattr(owner, method, fault)
    with pytest.raises(Broken, match=f"^no progress .*{wait}"):
        scenario(network)(seed).run()
