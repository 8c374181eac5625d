# A Go template. It is applied in addition to examples/settings, whose receiver gets the alerts.
kind: group
name: concentrators
spec: {where: 'id like "concentrator-*"'}
---
kind: group
name: controlled
spec: {devices: [{{range .Direct}}{{.}}, {{end}}]}
---
kind: policy
name: concentrators
spec:
  rules:
    - {for: {fleet.group: concentrators}, allow: [publish], topics: "devices/unit-*/telemetry"}
{{- range .Sensors}}
---
kind: sensor
name: {{.Sensor}}
spec: {sensor: {{.Sensor}}, {{.Declaration}}}
{{- end}}
---
kind: rule
name: warm
spec: {condition: temperature > {{.WarmLimit}}, clear: temperature < -17, severity: 80}
---
kind: rule
name: cool-down
spec:
  condition: temperature > {{.WarmLimit}}
  devices: group = "controlled"
  severity: 80
  on_open: {command: cool, payload: {minutes: 10}}
---
# The remaining rules must stay silent.
kind: rule
name: overload
spec: {condition: "power > coalesce(attributes.limit, 10)", for: 5m}
---
kind: rule
name: dry-run
spec: {condition: running = true and pressure < 1, devices: attributes.model = "pump"}
---
kind: rule
name: meter-falls
spec: {condition: "change(kwh, 10m) < 0"}
---
kind: rule
name: battery-low
spec: {condition: battery < 20}
---
kind: sink
name: lake
spec: {type: kafka, servers: ["{{.Kafka}}"], topic: readings}
---
kind: table
name: fleet
spec: {url: {env: TABLE_URL}}
---
kind: dashboard
name: Operations
spec:
  panels:
    - {title: Temperature by site, promql: avg by (site) (temperature), period: 1h}
    - {title: Power by site, promql: sum by (site) (power), period: 5m}
    - {title: Three coolers, sensors: [temperature], where: 'id in ("unit-000000", "unit-000003", "plant-000015")', period: 1h}
    - {title: A year of one meter, sensors: [kwh], where: id = "unit-000001", period: 365d}
