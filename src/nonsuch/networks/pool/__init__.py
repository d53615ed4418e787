"""The pool: clients submit jobs, a pool leases them in shards, and miners search these.

Read three files first. `server/job_lifecycle.py` has the life of a job: cut, lease, give back, merge.
`server/job.py` has its nonces and its answer, and `server/fair_share.py` whose turn it is.

`pool.py`, `miner.py` and `client.py` are the three cores, and `job_tracker.py` is a client with many
jobs. `liteminer/` and `relay.py` are adapters: for LiteMiner's programs, and for a pool above this
one.
"""

from nonsuch.registry import Command, Network

_STATUS = Command(".cli.status:status", "Show the state of a pool or a job")

NETWORK = Network(
    __name__,
    {
        "pool": Command(
            ".cli.pool:pool", "Run a pool, or a relay to another pool", {"status": _STATUS}
        ),
        "miner": Command(".cli.miner:miner", "Search nonces for a pool"),
        "submit": Command(
            ".cli.submit:submit",
            "Have a pool find a nonce",
            epilog="nonsuch.cli.options:preset_table",
        ),
        "status": _STATUS,
        "cancel": Command(".cli.job_commands:cancel", "Cancel jobs at a pool"),
        "pause": Command(".cli.job_commands:pause", "Pause jobs at a pool"),
        "resume": Command(".cli.job_commands:resume", "Resume jobs, or change their priority"),
    },
    section="Pool",
    plan=".plan:PLAN",
    processes=".fleets.processes:Processes",
    simulated=".fleets.simulated:Simulated",
    demo=".fleets.demo:Demo",
    scenarios={
        "pool": ".scenarios.pool:Play",
        "relay": ".scenarios.relay:Play",
        "hashes": ".scenarios.hash_functions:Play",
    },
    roles={
        "pool": ".check.pool:Pool",
        "miner": ".check.miner:Miner",
        "client": ".check.client:Client",
    },
    picture=".web.picture:PoolPart",
    solver=".cli.submit:submit_question",
    records={"pool": ".records"},
    view="web/page",
)
