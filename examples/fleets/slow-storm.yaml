# Microcontrollers on a cellular link that reconnect at once: run it with --duration 1s --sockets 15000 --late-max 0s.
devices: 15000
tls: true
groups:
  - kind: sleeping
    interval: 1s
    round_trip: 600ms
    bandwidth: 2kB/s
    handshake_delay: 3s
