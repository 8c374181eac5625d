# make bench-sleepers: a million devices, each with its own token, session and subscription.
devices: 1000000
groups:
  - kind: sleeping
    interval: 10m
    habits: [durable, will, commands]
