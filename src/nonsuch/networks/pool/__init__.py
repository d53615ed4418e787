"""The pool: clients submit jobs, a pool leases them in shards, and miners search these.

Read three files first. `server/job_lifecycle.py` has the life of a job: cut, lease, give back,
merge. `server/job.py` has its nonces and its answer, and `server/scheduler.py` whose turn it is.
Then `server/shard_size.py` has the size of a shard, and `server/audit_policy.py` the audits.

`pool.py`, `miner.py` and `job_tracker.py` are the three cores. `liteminer/` adapts the pool to
LiteMiner's programs, and `relay.py` to a pool above it.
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
    processes=".fleets.processes:PoolProcesses",
    simulated=".fleets.simulated:PoolSimulation",
    demo=".fleets.demo:Demo",
    scenarios={
        "pool": ".scenarios.pool:PoolScenario",
        "relay": ".scenarios.relay:RelayScenario",
        "hashes": ".scenarios.hash_functions:HashesScenario",
        "batches": ".scenarios.batches:BatchScenario",
    },
    picture=".web.picture:PoolPart",
    solver=".cli.submit:submit_question",
    search_client=".cli.requests:search_client",
    simulated_pool=".scenarios.chain_pool:add_pool",
    records={"pool": ".records"},
    actions=".web.actions:ACTIONS",
    view="web/page",
)
