# Production values. With init_closed, a cluster that is restored from the backup of an open one requires credentials, too.
config:
  cluster: {init_closed: true}
  wal: {latency_budget: 50ms} # saves CPU time, IOPS and traffic between zones: docs/guides/sizing.md
