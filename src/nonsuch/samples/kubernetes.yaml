# A Dask cluster with ten workers, and a miner whose searches run on them.
apiVersion: kubernetes.dask.org/v1
kind: DaskCluster
metadata:
  name: miners
spec:
  scheduler:
    spec:
      containers:
        - name: scheduler
          image: registry.example/nonsuch-dask:1
          args: [dask, scheduler, --host, 0.0.0.0]
          ports:
            - {name: tcp-comm, containerPort: 8786}
            - {name: http-dashboard, containerPort: 8787}
    service:
      type: ClusterIP
      selector: {dask.org/cluster-name: miners, dask.org/component: scheduler}
      ports:
        - {name: tcp-comm, port: 8786, targetPort: tcp-comm}
        - {name: http-dashboard, port: 8787, targetPort: http-dashboard}
  worker:
    replicas: 10
    spec:
      containers:
        - name: worker
          image: registry.example/nonsuch-dask:1
          args: [dask, worker, --nthreads, "1", --name, $(DASK_WORKER_NAME)]
          resources:
            limits: {cpu: "1"}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: nonsuch-miner
spec:
  selector:
    matchLabels: {app: nonsuch-miner}
  template:
    metadata:
      labels: {app: nonsuch-miner}
    spec:
      containers:
        - name: miner
          image: registry.example/nonsuch-dask:1
          args: [nonsuch, miner, pool.example, --engine, "dask://miners-scheduler:8786", --insecure]
          env:
            - name: NONSUCH_TOKEN
              valueFrom:
                secretKeyRef: {name: pool-token, key: pool.token}
---
# Only the cluster itself, its miner and the operator reach the scheduler and the workers.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: miners
spec:
  podSelector:
    matchLabels: {dask.org/cluster-name: miners}
  ingress:
    - from:
        - podSelector:
            matchLabels: {dask.org/cluster-name: miners}
        - podSelector:
            matchLabels: {app: nonsuch-miner}
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: dask-operator}
