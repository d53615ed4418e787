groups:
  - name: nonsuch
    rules:
      - alert: PoolDown
        expr: up{job="nonsuch"} == 0 or absent(up{job="nonsuch"})
        for: 1m
        annotations:
          summary: The pool does not answer, or Prometheus does not ask it.
      - alert: NobodySearches
        expr: nonsuch_pool_jobs > 0 and nonsuch_pool_slots == 0
        for: 1m
        annotations:
          summary: Jobs wait, and no miner can search.
      - alert: MinerCheated
        expr: increase(nonsuch_pool_cheats_total[1h]) > 0
        annotations:
          summary: A miner was caught cheating.
      - alert: MinersFallSilent
        expr: rate(nonsuch_pool_requeues_total{cause="frozen"}[10m]) > 0.1
        for: 5m
        annotations:
          summary: Miners fall silent. The network may be too slow for --lease-seconds.
