"""The parts of the pool's core (`pool.py`): its jobs, leases, miners and audits."""
