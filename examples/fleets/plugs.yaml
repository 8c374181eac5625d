# Smart plugs that stay connected, and two applications that read their telemetry.
devices: 3000
subscribers: 2
groups:
  - kind: connected
    interval: 20s
    sensors: 8
    habits: [will, commands, retain]
