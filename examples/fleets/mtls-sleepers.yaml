# make bench-sleepers-mtls: every wake-up begins with a full handshake.
devices: 100000
tls: true
login: certificate
groups:
  - kind: sleeping
    interval: 3m
    habits: [durable, will, commands]
