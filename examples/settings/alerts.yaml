kind: rule
name: freezer-warm
spec:
  condition: temperature > -15
  devices: group = "freezers"
  for: 10m
  severity: 80
  # A freezer without power or with a failed probe pages, too. Allow for three reporting intervals.
  no_data: 2m
---
kind: peers
name: freezer-power
spec:
  sensors: [power]
  where: group = "freezers"
---
kind: receiver
name: on-call
spec:
  type: webhook
  url: {env: ON_CALL_URL}
  match: {severity_min: 75}
---
kind: dashboard
name: Freezers
spec:
  panels:
    - title: Temperature by site
      promql: avg by (site) (temperature)
      period: 24h
