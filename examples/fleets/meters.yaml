# Battery-powered meters with certificates.
devices: 4000
tls: true
login: certificate
groups:
  - kind: sleeping
    interval: 40s
    sensors: 2
    habits: [durable, commands]
