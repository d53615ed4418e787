"""The limits that users meet, by their table in `reference/limits.md`.

`generate.py` takes their values and explanations from the code, so users must understand these
docstrings without the code. It also reads the source of `ROWS` to learn the names, so write no
expressions there. Import no module that needs an extra: the test of the reference runs without
extras too.
"""

from __future__ import annotations

from nonsuch.chain.tree import SIBLINGS_MAX
from nonsuch.chain.validation import AHEAD_SECONDS_MAX, MEDIAN_BLOCKS
from nonsuch.core import SLOWEST_RATE
from nonsuch.extras.bitcoin.bitcoind.follower import REFRESH_SECONDS, SUBMIT_SECONDS
from nonsuch.extras.bitcoin.bitcoind.rpc_client import ANSWER_SECONDS as NODE_ANSWER_SECONDS
from nonsuch.extras.bitcoin.bitcoind.rpc_client import STUCK_SECONDS
from nonsuch.extras.bitcoin.miner.link import (
    RETRY_SECONDS_MAX,
    RETRY_SECONDS_MIN,
    SILENCE_SECONDS,
)
from nonsuch.extras.bitcoin.pool.found_blocks import BLOCKS_KEPT_MAX
from nonsuch.extras.bitcoin.pool.jobs import WORKS_MAX
from nonsuch.extras.bitcoin.pool.reward_split import OUTPUT_MIN
from nonsuch.extras.bitcoin.pool.settings import LEAST_DIFFICULTY, TAG_BYTES_MAX
from nonsuch.extras.bitcoin.pool.settings import PoolSettings as BitcoinSettings
from nonsuch.extras.bitcoin.pool.share_window import ADDRESSES_MAX
from nonsuch.extras.bitcoin.pool.shares import TIMESTAMP_AHEAD_MAX
from nonsuch.extras.bitcoin.pool.vardiff import FLOOD_SHARES_PER_SECOND
from nonsuch.extras.bitcoin.pool.workers import WORKERS_MAX
from nonsuch.extras.bitcoin.stratum import JOB_BYTES_MAX, REQUEST_BYTES_MAX, TEXT_MAX
from nonsuch.extras.bitcoin.stratum2.channels import (
    CHANNELS_MAX,
    UNREAD_BYTES_MAX,
    UPDATE_SECONDS,
)
from nonsuch.extras.bitcoin.stratum2.link import CLOCK_SECONDS
from nonsuch.extras.contest.blocks import NONCE_CHARACTERS_MAX
from nonsuch.extras.contest.difficulty import BITS_MIN
from nonsuch.extras.contest.judge import ANSWERS_MAX
from nonsuch.extras.contest.marks import PARENTS_MAX
from nonsuch.extras.contest.settings import ZERO_BITS_MAX, ContestSettings
from nonsuch.extras.contest.wire import LINE_BYTES_MAX
from nonsuch.live.sockets.connections import DIAL_SECONDS, KEEP_ALIVE_SECONDS, WRITE_BYTES_MAX
from nonsuch.live.sockets.handshakes import HANDSHAKE_SECONDS, HANDSHAKES_MAX, PENDING_MAX
from nonsuch.live.sockets.listeners import BACKLOG
from nonsuch.networks.coordinator.coordinator import AGENTS_DESCRIBED_MAX
from nonsuch.networks.coordinator.ledger import RECENT_BLOCKS
from nonsuch.networks.coordinator.settings import AgentSettings, CoordinatorSettings
from nonsuch.networks.coordinator.template import STRIDES_MAX
from nonsuch.networks.gossip.messages import DATA_BYTES_MAX
from nonsuch.networks.gossip.miner import PAYLOAD_BYTES_MAX, PAYLOADS_MAX
from nonsuch.networks.gossip.propagation import ANSWER_RATE, FORWARD_RATE
from nonsuch.networks.gossip.settings import GossipSettings
from nonsuch.networks.gossip.tcp_fallback import (
    CALLERS_MAX,
    CALLERS_PER_HOST_MAX,
    CALLS_MAX,
    PEERS_MAX,
    SYNC_CALLS_MAX,
)
from nonsuch.networks.gossip.wire import DATAGRAM_BYTES_MAX
from nonsuch.networks.peer.blockchain.chain_state import WAITING_BYTES_MAX
from nonsuch.networks.peer.blockchain.ledger import ASIDE_BLOCKS_MAX
from nonsuch.networks.peer.coins.held_payments import HELD_MAX
from nonsuch.networks.peer.dialects.messages import BLOCKS_MAX as DIALECT_BLOCKS_MAX
from nonsuch.networks.peer.dialects.messages import REQUEST_BYTES_MAX as DIALECT_BYTES_MAX
from nonsuch.networks.peer.messages import BLOCKS_MAX, HEADERS_MAX, TRANSACTIONS_MAX
from nonsuch.networks.peer.server.discovery import ADDRESSES_KNOWN_MAX, PEERS_WANTED, RENEW_SECONDS
from nonsuch.networks.peer.server.mining import TEMPLATES_MAX
from nonsuch.networks.peer.server.shared_state import QUESTIONS_RATE, TRANSACTIONS_RATE
from nonsuch.networks.peer.server.sync import DOWNLOADS_MAX, PLAN_BLOCKS_MAX
from nonsuch.networks.peer.settings import NEIGHBOURS_MAX, PeerSettings
from nonsuch.networks.peer.wire import CLIENT_BYTES_MAX
from nonsuch.networks.peer.wire import FRAME_BYTES_MAX as PEER_FRAME_BYTES_MAX
from nonsuch.networks.pool.liteminer.gob import DATA_BYTES_MAX as LITEMINER_BYTES_MAX
from nonsuch.networks.pool.messages import (
    MESSAGE_BYTES_MAX,
    NAME_CHARACTERS_MAX,
    PRIORITY_MAX,
    PROOFS_MAX,
    RELAYS_MAX,
    SLOTS_MAX,
    WORDS_MAX,
)
from nonsuch.networks.pool.pool import DESCRIBED_MAX
from nonsuch.networks.pool.server.audit_queue import AHEAD_MAX
from nonsuch.networks.pool.server.finished_jobs import (
    ANSWERS_BYTES_MAX,
    ANSWERS_MIN,
    FETCHED_PART,
    GONE_MAX,
)
from nonsuch.networks.pool.server.job_lifecycle import OVERDUE_FACTOR
from nonsuch.networks.pool.server.job_limits import RESERVE_PART
from nonsuch.networks.pool.server.trial import KINDS_TRIED_MAX
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.networks.pool.submitting.client import MAPPED_MAX
from nonsuch.networks.pool.wire import FRAME_BYTES_MAX, HELLO_BYTES_MAX, MINER_BYTES_MAX
from nonsuch.networks.race.client_sessions import (
    LONG_PAUSE_SECONDS,
    PAUSE_SECONDS,
    UNFINISHED_PAUSE_SECONDS,
)
from nonsuch.networks.race.ledgers.ledger_file import LEDGER_BYTES_MAX, LOCK_SECONDS
from nonsuch.networks.race.lookups import LOOKUP_SECONDS
from nonsuch.networks.race.messages import LOOKUPS_MAX, RACES_MAX, TRANSACTION_BYTES_MAX
from nonsuch.networks.race.node import ANSWER_SECONDS
from nonsuch.networks.race.races import SEARCHES_MAX
from nonsuch.networks.race.settings import KeeperSettings, RaceSettings
from nonsuch.networks.race.wire import ANSWER_BYTES_MAX, QUESTION_BYTES_MAX
from nonsuch.study.real_attacker import LEAD_BLOCKS_MAX, PRIVATE_BLOCKS_MAX
from nonsuch.web.access_control import BODY_BYTES_MAX, BODY_SECONDS
from nonsuch.work.shares import SHARES_MAX

COMMANDS = {
    PoolSettings: "pool",
    RaceSettings: "race node",
    KeeperSettings: "race keeper",
    PeerSettings: "peer",
    GossipSettings: "gossip",
    CoordinatorSettings: "coordinator",
    AgentSettings: "agent",
    BitcoinSettings: "bitcoin pool",
    ContestSettings: "contest",
}
"""The command that has the options for a class of settings."""

WITHOUT_ROW = {
    "difficulty",
    "difficulty_min",
    "first_nonce",
    "share_window",
    "task",
    "version",
    "zero_bits",
}
"""All other documented numbers among the settings must have a row."""

ROWS = {
    "pool": {
        "Message": MESSAGE_BYTES_MAX,
        "Message for LiteMiner": LITEMINER_BYTES_MAX,
        "Name": (NAME_CHARACTERS_MAX, "characters"),
        "Proofs of a job": (PROOFS_MAX, "proofs"),
        "Priority": PRIORITY_MAX,
        "Memory of a hash": PoolSettings.hash_mebibytes_max,
        "Time of a hash": PoolSettings.hash_seconds_max,
        "Open jobs": (PoolSettings.jobs_max, "jobs"),
        "Open jobs of a user": (PoolSettings.jobs_per_client_max, "jobs"),
        "Size of all open jobs": PoolSettings.job_bytes_max,
        "Reserve": (RESERVE_PART, "of these three limits"),
        "`Client.map`": (MAPPED_MAX, "jobs"),
        "Kept answers": (PoolSettings.finished_max, "answers"),
        "Size of kept answers": (ANSWERS_BYTES_MAX, ANSWERS_MIN, "answers"),
        "Fetched answers": (FETCHED_PART, "of the room"),
        "Remembered ids": (GONE_MAX, "ids"),
        "Rows of a report": (DESCRIBED_MAX, "rows"),
        "Shard": PoolSettings.shard_seconds,
        "Silent miner": PoolSettings.lease_seconds,
        "Overdue lease": (OVERDUE_FACTOR, "times"),
        "Leases of a miner": (SLOTS_MAX, "leases"),
        "Shares in a result": (SHARES_MAX, "shares"),
        "Audits": (PoolSettings.audit_fraction, "of the shards"),
        "Audits for LiteMiner": (PoolSettings.blind_audit_fraction, "of the shards"),
        "Kinds of puzzles with a trial": (KINDS_TRIED_MAX, "kinds"),
        "Waiting audits": (PoolSettings.audits_max, "audits"),
        "Open audits of a miner": (AHEAD_MAX, "audits"),
        "Open leases": (PoolSettings.leases_max, "leases"),
        "Levels of relays": (RELAYS_MAX, "relays"),
        "Connections": (PoolSettings.connections_max, "connections"),
        "Time for a hello": PoolSettings.hello_seconds,
        "Idle connection": PoolSettings.idle_seconds,
        "Requests of a client": (PoolSettings.requests_max, "per second"),
        "Messages of a miner": (WORDS_MAX, "per second"),
        "Error budget": (PoolSettings.error_budget, "points"),
        "First frame": HELLO_BYTES_MAX,
        "Frame of a miner": MINER_BYTES_MAX,
        "Frame of a client or pool": FRAME_BYTES_MAX,
    },
    "race": {
        "Transaction": TRANSACTION_BYTES_MAX,
        "Silent client": RaceSettings.silent_seconds,
        "Time for a transaction": RaceSettings.transaction_seconds,
        "Pause after a line": PAUSE_SECONDS,
        "Pause within a line": UNFINISHED_PAUSE_SECONDS,
        "Pause in a long text": LONG_PAUSE_SECONDS,
        "Clients of a node": (RaceSettings.connections_max, "clients"),
        "Open races of a node": (RaceSettings.open_max, "races"),
        "Searches of a node": (SEARCHES_MAX, "searches"),
        "Ledger": LEDGER_BYTES_MAX,
        "Lock of the ledger": LOCK_SECONDS,
        "Wait for a lookup": LOOKUP_SECONDS,
        "Outage of the ledger": RaceSettings.outage_seconds,
        "Silent ledger server": ANSWER_SECONDS,
        "Nodes of a ledger server": (KeeperSettings.connections_max, "nodes"),
        "Races at a ledger server": (RACES_MAX, "races"),
        "Lookups at a ledger server": (LOOKUPS_MAX, "lookups"),
        "Time for a hello": KeeperSettings.hello_seconds,
        "Error budget": (KeeperSettings.error_budget, "points"),
        "Frame of a node": QUESTION_BYTES_MAX,
        "Hello or answer": ANSWER_BYTES_MAX,
    },
    "peer": {
        "Neighbours": (NEIGHBOURS_MAX, "peers"),
        "Connections": (PeerSettings.connections_max, "connections"),
        "Heartbeat": PeerSettings.heartbeat_seconds,
        "Time for a hello": PeerSettings.hello_seconds,
        "Silent peer": PeerSettings.silent_seconds,
        "Silent client": PeerSettings.client_seconds,
        "Time to send blocks": PeerSettings.sync_seconds,
        "Error budget": (PeerSettings.error_budget, "points"),
        "Mempool": (PeerSettings.waiting_max, "transactions"),
        "Size of the mempool": WAITING_BYTES_MAX,
        "Transaction rate": (TRANSACTIONS_RATE, "per second"),
        "Request rate": (QUESTIONS_RATE, "per second"),
        "Connections with `--discover`": (PEERS_WANTED, "peers"),
        "Known addresses": (ADDRESSES_KNOWN_MAX, "addresses"),
        "Change of a connection": RENEW_SECONDS,
        "Downloads": (DOWNLOADS_MAX, "peers"),
        "Branch with less work": (PLAN_BLOCKS_MAX, "headers"),
        "Blocks set aside": (ASIDE_BLOCKS_MAX, "blocks"),
        "Block interval with `--coins`": PeerSettings.block_seconds,
        "Reward with `--coins`": (PeerSettings.reward, "coins"),
        "Shortest compact block": PeerSettings.compact_bytes_min,
        "Held payments": (HELD_MAX, "payments"),
        "Block templates": (TEMPLATES_MAX, "templates"),
        "Headers in a message": (HEADERS_MAX, "headers"),
        "Blocks in a message": (BLOCKS_MAX, "blocks"),
        "Transactions in a message": (TRANSACTIONS_MAX, "transactions"),
        "Frame of a client": CLIENT_BYTES_MAX,
        "Frame of a peer": PEER_FRAME_BYTES_MAX,
        "Request with `--dialect`": DIALECT_BYTES_MAX,
        "Chain with `--dialect`": (DIALECT_BLOCKS_MAX, "blocks"),
    },
    "gossip": {
        "Data of a block": DATA_BYTES_MAX,
        "Datagram": DATAGRAM_BYTES_MAX,
        "Waiting payloads": (PAYLOADS_MAX, PAYLOAD_BYTES_MAX, "payloads"),
        "Time between blocks": GossipSettings.block_seconds,
        "Peers": (PEERS_MAX, "peers"),
        "TCP to silent peers": (CALLS_MAX, "connections"),
        "Further TCP to peers with another chain": (SYNC_CALLS_MAX, "connections"),
        "TCP from peers": (CALLERS_MAX, CALLERS_PER_HOST_MAX, "connections"),
        "Echo of the tip": GossipSettings.echo_seconds,
        "Forwarding rate": (FORWARD_RATE, "blocks per second"),
        "Rate of missing blocks": (ANSWER_RATE, "bytes per second"),
        "Repeat of missing blocks": GossipSettings.answer_seconds,
        "Lead with `--strategy`": (LEAD_BLOCKS_MAX, "blocks"),
        "Memory of `--strategy`": (PRIVATE_BLOCKS_MAX, "blocks"),
    },
    "coordinator": {
        "New header": CoordinatorSettings.block_seconds,
        "Block interval": CoordinatorSettings.spacing_seconds,
        "Retarget period": (CoordinatorSettings.period_blocks, "blocks"),
        "Half-life": CoordinatorSettings.half_life_seconds,
        "Agents": (CoordinatorSettings.agents_max, "agents"),
        "Agents with one Merkle root": (STRIDES_MAX, "agents"),
        "Blocks in memory": (RECENT_BLOCKS, "blocks"),
        "Listed agents": (AGENTS_DESCRIBED_MAX, "agents"),
        "Time to send a header": CoordinatorSettings.half_seconds,
        "Timestamp of an answer": CoordinatorSettings.ahead_seconds_max,
        "Timestamp of our agent": AgentSettings.roll_seconds_max,
        "Error budget": (CoordinatorSettings.error_budget, "points"),
        "Reconnection of an agent": (
            AgentSettings.retry_seconds_min,
            AgentSettings.retry_seconds_max,
        ),
    },
    "bitcoin": {
        "Connections": (BitcoinSettings.connections_max, "connections"),
        "Time to log in": BitcoinSettings.hello_seconds,
        "Silent miner": BitcoinSettings.idle_seconds,
        "Error budget": (BitcoinSettings.error_budget, "points"),
        "Workers with statistics": (WORKERS_MAX, "workers"),
        "User name": (TEXT_MAX, "characters"),
        "Line of a miner": REQUEST_BYTES_MAX,
        "Line of a pool": JOB_BYTES_MAX,
        "Lowest share difficulty": LEAST_DIFFICULTY,
        "Time between shares": BitcoinSettings.share_seconds,
        "Share rate": (FLOOD_SHARES_PER_SECOND, "per second"),
        "Timestamp of a share": (TIMESTAMP_AHEAD_MAX, "s"),
        "New job": BitcoinSettings.job_seconds,
        "Block templates in use": (WORKS_MAX, "templates"),
        "Age of a template": REFRESH_SECONDS,
        "Block interval": BitcoinSettings.block_seconds,
        "Length of `--tag`": TAG_BYTES_MAX,
        "Addresses with `--share`": (ADDRESSES_MAX, "addresses"),
        "Payout with `--share`": (OUTPUT_MIN, "satoshis"),
        "Found blocks": (BLOCKS_KEPT_MAX, "blocks"),
        "Answer of the node": NODE_ANSWER_SECONDS,
        "Submission of a block": SUBMIT_SECONDS,
        "Outage of the node": BitcoinSettings.outage_seconds,
        "Age of the node's last block": STUCK_SECONDS,
        "Silent pool": SILENCE_SECONDS,
        "Reconnection of a miner": (RETRY_SECONDS_MIN, RETRY_SECONDS_MAX),
    },
    "stratum2": {
        "Channels": (CHANNELS_MAX, "channels"),
        "`UpdateChannel`": UPDATE_SECONDS,
        "Unread data": UNREAD_BYTES_MAX,
        "Clocks": CLOCK_SECONDS,
    },
    "contest": {
        "Block interval": ContestSettings.block_seconds,
        "Fewest zero bits": (BITS_MIN, "bits"),
        "Most zero bits": (ZERO_BITS_MAX, "bits"),
        "Players": (ContestSettings.people_max, "players"),
        "Connections": (ContestSettings.connections_max, "connections"),
        "Connections of a player": (ContestSettings.connections_each, "connections"),
        "Connections before a hello": (ContestSettings.strangers_each, "connections"),
        "Time for a hello": ContestSettings.hello_seconds,
        "Wrong codes": (ContestSettings.wrong_codes_minute, "per minute"),
        "Lines of a player": (ContestSettings.lines_second, "per second"),
        "Error budget": (ContestSettings.error_budget, "points"),
        "Line": LINE_BYTES_MAX,
        "Block": (ContestSettings.block_characters_max, "characters"),
        "Nonce": (NONCE_CHARACTERS_MAX, "characters"),
        "Parents of a share": (PARENTS_MAX, "blocks"),
        "Answers": (ANSWERS_MAX, "answers"),
    },
    "chains": {
        "Forks of one block": (SIBLINGS_MAX, "blocks"),
        "Timestamp ahead": AHEAD_SECONDS_MAX,
        "Median time": (MEDIAN_BLOCKS, "blocks"),
    },
    "connections": {
        "Connecting": DIAL_SECONDS,
        "TCP keep-alive": KEEP_ALIVE_SECONDS,
        "Unread data": WRITE_BYTES_MAX,
        "Slowest line": (SLOWEST_RATE, "bytes per second"),
        "Backlog": (BACKLOG, "connections"),
        "Clients before a TLS handshake": (PENDING_MAX, "clients"),
        "TLS handshakes": (HANDSHAKES_MAX, "handshakes"),
        "TLS handshake at a full server": HANDSHAKE_SECONDS,
    },
    "dashboard": {
        "Size of a request": BODY_BYTES_MAX,
        "Time for a request": BODY_SECONDS,
    },
}
"""Each row has a label, constants or settings, and a unit unless their names have one."""
