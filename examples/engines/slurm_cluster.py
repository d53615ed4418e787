"""A Dask cluster on Slurm, with TLS. Run it in the folder of `dask.crt` and `dask.key`.

It needs dask-jobqueue. `docs/howto/cluster.md` has the other steps.
"""

from pathlib import Path

from dask_jobqueue import SLURMCluster
from distributed.security import Security

certificate, key = str(Path("dask.crt").resolve()), str(Path("dask.key").resolve())
security = Security(
    require_encryption=True,
    tls_ca_file=certificate,
    tls_scheduler_cert=certificate,
    tls_scheduler_key=key,
    tls_worker_cert=certificate,
    tls_worker_key=key,
    tls_client_cert=certificate,
    tls_client_key=key,
)
cluster = SLURMCluster(
    cores=32,
    processes=32,
    memory="32 GB",
    walltime="04:00:00",
    security=security,
    scheduler_options={"port": 8786, "dashboard_address": "127.0.0.1:8787"},
    worker_extra_args=["--dashboard-address", "127.0.0.1:0"],
)
cluster.scale(jobs=10)
print(f"nonsuch miner POOL --engine {cluster.scheduler_address}")
input("Enter stops the cluster. ")
