# A fleet that reconnects at once, beside devices that stay connected: run it with --duration 1s --sockets 15000.
devices: 15000
groups:
  - kind: sleeping
    share: 99%
    interval: 1s
    habits: [will, commands]
  - kind: connected
    share: 1%
    interval: 2s
