# What the nodes of compose.yaml have in common. Secret, seeds and certificates are in cluster.credentials.
node:
  data: /var/lib/sluice
cluster:
  listen: 0.0.0.0:7400
  gossip: 0.0.0.0:7401
mqtt:
  listen: 0.0.0.0:1883
http:
  listen: 0.0.0.0:8080
  auth:
    admin_token_file: /run/passwords/admin-token
    viewer_token_file: /run/passwords/viewer-token
store:
  database: postgres://sluice@timescaledb/telemetry?sslmode=disable&passfile=/run/passwords/sluice
trace:
  endpoint: http://jaeger:4318
  sample: 0.01
