# Devices that each keep their own TLS connection, as in the README's table.
devices: 30000
tls: true
groups:
  - kind: connected
    interval: 5s
    sensors: 3
    habits: [will, commands]
