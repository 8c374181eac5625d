# A fleet for sluice bench load and sluice bench plan: see docs/guides/load-testing.md.
devices: 10000
tls: true
subscribers: 1
groups:
  - kind: gateway
    share: 60%
    interval: 10s
    devices_per_gateway: 100
  - kind: connected
    share: 10%
    interval: 10s
    sensors: 8
    habits: [will, commands]
  - kind: sleeping
    share: 30%
    interval: 1m
    habits: [durable, will, commands]
