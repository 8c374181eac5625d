# ESPHome with MQTT. The device is the topic_prefix, which is the name of the node unless it is set.
rules:
  - topic: "{device}/sensor/{sensor}/state" # also of text sensors
    payload: text
  - topic: "{device}/number/{sensor}/state"
    payload: number
  - topic: "{device}/binary_sensor/{sensor}/state"
    payload: text
  - topic: "{device}/switch/{sensor}/state"
    payload: text
  - topic: "{device}/light/{sensor}/state"
  - topic: "{device}/climate/{name}/current_temperature/state"
    payload: number
    sensor: "{name}.current_temperature"
  - topic: "{device}/climate/{name}/target_temperature/state"
    payload: number
    sensor: "{name}.target_temperature"
  - topic: "{device}/cover/{name}/position/state"
    payload: number
    sensor: "{name}.position"
  - topic: "{device}/text_sensor/{sensor}/state"
    payload: text
  - topic: "{device}/select/{sensor}/state"
    payload: text
  - topic: "{device}/cover/{sensor}/state"
    payload: text
  - topic: "{device}/lock/{sensor}/state"
    payload: text
  - topic: "{device}/climate/{name}/mode/state"
    payload: text
    sensor: "{name}.mode"
  - topic: "{device}/climate/{name}/action/state"
    payload: text
    sensor: "{name}.action"
