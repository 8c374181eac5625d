# The description, page of the manual and example spec of each kind of setting. The console starts a new setting from the example.
mapping:
  description: Turns messages on your own topics into readings
  guide: guides/mapping.md
  example: |
    rules:
      - topic: meters/{device}/power
        payload: number
        sensor: power
device-tags:
  description: The tags that name the device in line protocol and Telegraf's metrics
  guide: guides/protocols.md
  example: |
    tags: [serial]
policy:
  description: The topics that clients may publish and subscribe to
  guide: guides/security/policies.md
  example: |
    # Once a policy exists, a client can use only devices/ID/# and the topics that rules allow.
    rules:
      - {allow: [publish], topics: "meters/${device}/#"}
template:
  description: Registers devices that provision themselves
  guide: guides/security/provisioning.md
  example: |
    Parameters:
      SerialNumber: {Type: String}
    Resources:
      thing:
        Type: AWS::IoT::Thing
        Properties:
          ThingName: {Ref: SerialNumber}
retention:
  description: How long readings are kept, by sensor and group
  guide: guides/retention.md
  example: |
    rules:
      - {sensor: vibration, keep: 30d}
receiver:
  description: Sends alerts to mail, Slack, Alertmanager or a webhook
  guide: guides/notifications.md
  example: |
    type: slack
    url: {env: URL}
    match: {severity_min: 75}
rule:
  description: Opens an alert for each device that matches a condition
  guide: guides/rules.md
  example: |
    condition: temperature > -15
    for: 10m
peers:
  description: Finds devices that differ from similar ones
  guide: guides/peers.md
  example: |
    sensors: [power]
    where: group = "freezers"
sensor:
  description: Declares the type, unit, range and interval of a sensor
  guide: guides/sensors.md
  example: |
    sensor: temperature
    type: measurement
    unit: °C
endpoint:
  description: The public address of the cluster
  guide: getting-started/production.md
  example: |
    host: iot.example.com
fitness:
  description: Overrides which nodes may lead shards and serve clients
  guide: guides/fitness.md
  example: |
    manual: true
cleanup:
  description: Removes waiting job executions, silent devices and expired tokens
  guide: guides/cleanup.md
  example: |
    expired_tokens: 30d
secret-fields:
  description: Further names of fields whose values are hidden
  guide: guides/settings.md
  example: |
    names: [wifi_pass]
team:
  description: Gives the users of an identity provider a role and device groups
  guide: guides/security/people.md
  example: |
    value: team-south
    role: viewer
    groups: [south]
view:
  description: A SQL view with a column for each sensor
  guide: guides/sql.md
  example: |
    columns:
      - {sensor: temperature}
      - {attribute: site}
table:
  description: A table in PostgreSQL or TimescaleDB with a column for each sensor
  guide: guides/tables.md
  example: |
    url: {env: URL}
    retention: 90d
sink:
  description: Writes readings to Kafka or NATS
  guide: guides/connectors.md
  example: |
    type: kafka
    servers: ["kafka.example.com:9092"]
    topic: readings
source:
  description: Reads messages from Kafka, NATS or an MQTT broker
  guide: guides/connectors.md
  example: |
    type: kafka
    servers: ["kafka.example.com:9092"]
    topic: telemetry
dashboard:
  description: Saved plots, values and tables
  guide: guides/console.md
  example: |
    panels:
      - title: Temperature by site
        promql: avg by (site) (temperature)
        period: 24h
group:
  description: A set of devices that rules, policies and retention refer to
  guide: guides/fleet.md
  example: |
    # The devices that match now. List others under devices.
    where: id like "freezer-*"
rate-limit:
  description: Slows down a client, login, device or group
  guide: guides/busy-clients.md
  example: |
    client: plug-7
    messages_per_second: 2
block:
  description: Refuses a client ID or address until a time
  guide: guides/busy-clients.md
  example: |
    client: plug-7
    until: 2027-01-31T12:00:00Z
