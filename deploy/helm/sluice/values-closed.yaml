# Creates a cluster in which every listener requires credentials. For an existing one, run sluice cluster security close.
config:
  cluster: {init_closed: true}
  wal: {latency_budget: 50ms} # saves CPU time, IOPS and traffic between zones: docs/guides/sizing.md
