rules:
  - topic: "boiler/binary_sensor/door/state"
    device: "boiler"
    payload: text
    values:
      "door": {path: ".", words: {"OPEN": true, "CLOSED": false}}
    attributes:
      manufacturer: "espressif"
      model: "esp32dev"
      sw_version: "2026.1.0"
  - topic: "boiler/sensor/flow/state"
    device: "boiler"
    payload: text
    values:
      "flow": {path: ".", unit: "°C"}
    attributes:
      manufacturer: "espressif"
      model: "esp32dev"
      sw_version: "2026.1.0"
  - topic: "boiler/sensor/return/state"
    device: "boiler"
    payload: text
    values:
      "return": {path: ".", unit: "°C"}
    attributes:
      manufacturer: "espressif"
      model: "esp32dev"
      sw_version: "2026.1.0"
  - topic: "heat/mode"
    device: "heat"
    payload: text
    values:
      "heat.mode": {path: "."}
  - topic: "heat/state"
    device: "heat"
    values:
      "local": {path: "local"}
      "target": {path: "target", scale: 0.1}
  - topic: "pir/state"
    device: "x"
    payload: text
    values:
      "x": {path: ".", words: {"motion": true, "OFF": false}}
  - topic: "plug/tele/SENSOR"
    device: "18A6B3"
    values:
      "ENERGY.Power": {path: "ENERGY.Power", unit: "W"}
  - topic: "tank/pump"
    device: "Tank"
    payload: text
    values:
      "pump": {path: "."}
  - topic: "tank/state"
    device: "Tank"
    values:
      "level": {path: "level", unit: "%"}
  - topic: "zigbee2mqtt/Living Room"
    device: "Living Room"
    values:
      "contact": {path: "contact"}
      "temperature": {path: "temperature", unit: "°C"}
      "voltage": {path: "voltage", unit: "mV"}
    attributes:
      manufacturer: "Aqara"
      model: "Climate sensor (WSDCGQ11LM)"
