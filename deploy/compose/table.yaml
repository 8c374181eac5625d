# A wide table of all devices, beside the cluster's own tables: docs/guides/tables.md.
kind: table
name: fleet
spec:
  url: {value: "postgres://sluice@timescaledb/telemetry?sslmode=disable&passfile=/run/passwords/sluice"}
  score_column: score
  alerts_table: fleet_alerts
  retention: 30d
