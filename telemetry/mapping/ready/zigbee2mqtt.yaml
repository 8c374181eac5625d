# Zigbee2MQTT with the base topic zigbee2mqtt. The device is its friendly name; kitchen/lamp is
# kitchen~2Flamp. For names with more slashes add a rule like the second one.
# The time of receipt counts, because last_seen does not advance when the bridge switches a device.
rules:
  - topic: zigbee2mqtt/{device}
    leave_out: [update, device, last_seen]
  - topic: zigbee2mqtt/{room}/{name}
    device: "{room}/{name}"
    leave_out: [update, device, last_seen]
  - topic: zigbee2mqtt/{device}/availability
    payload: text
    values:
      online: {path: ., words: {online: true, offline: false, '{"state":"online"}': true, '{"state":"offline"}': false}}
  - topic: zigbee2mqtt/{room}/{name}/availability
    device: "{room}/{name}"
    payload: text
    values:
      online: {path: ., words: {online: true, offline: false, '{"state":"online"}': true, '{"state":"offline"}': false}}
  - topic: zigbee2mqtt/{device}/action # repeats the action of the JSON message
    ignore: true
  - topic: zigbee2mqtt/{device}/set # commands
    ignore: true
  - topic: zigbee2mqtt/{device}/get
    ignore: true
  - topic: zigbee2mqtt/bridge/# # the bridge itself, with lists of all devices
    ignore: true

# Commands. Zigbee2MQTT subscribes to zigbee2mqtt/#, and its last will tells it from other subscribers.
commands:
  - {name: "on", topic: "zigbee2mqtt/{device}/set", json: '{"state":"ON"}', gateway: zigbee2mqtt/bridge/state}
  - {name: "off", topic: "zigbee2mqtt/{device}/set", json: '{"state":"OFF"}', gateway: zigbee2mqtt/bridge/state}
  - {name: toggle, topic: "zigbee2mqtt/{device}/set", json: '{"state":"TOGGLE"}', gateway: zigbee2mqtt/bridge/state}
  - {name: dim, topic: "zigbee2mqtt/{device}/set", json: '{"brightness_percent":"{.percent}"}', gateway: zigbee2mqtt/bridge/state}
  - {name: "on", topic: "zigbee2mqtt/{room}/{name}/set", json: '{"state":"ON"}', gateway: zigbee2mqtt/bridge/state}
  - {name: "off", topic: "zigbee2mqtt/{room}/{name}/set", json: '{"state":"OFF"}', gateway: zigbee2mqtt/bridge/state}
  - {name: toggle, topic: "zigbee2mqtt/{room}/{name}/set", json: '{"state":"TOGGLE"}', gateway: zigbee2mqtt/bridge/state}
  - {name: dim, topic: "zigbee2mqtt/{room}/{name}/set", json: '{"brightness_percent":"{.percent}"}', gateway: zigbee2mqtt/bridge/state}
