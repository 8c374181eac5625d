# What differs from deploy/helm/sluice/values.yaml. A commit here is an upgrade.
image:
  tag: "" # the version to run; empty: that of the chart
replicas: 3
config:
  cluster: {init_closed: true} # a new cluster requires credentials on every listener
  wal: {latency_budget: 50ms} # saves CPU time, IOPS and traffic between zones: docs/guides/sizing.md
