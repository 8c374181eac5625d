# Devices and gateways that were made for ThingsBoard. A device is known by its connection: by the user name,
# which is its access token there, or else by the client id.
rules:
  - topic: v1/devices/me/telemetry
    device: ["{user}", "{client}"]
    time: ts
    all: [values, .]
  - topic: v2/t # the same, shorter
    device: ["{user}", "{client}"]
    time: ts
    all: [values, .]
  - topic: v1/devices/me/attributes
    device: ["{user}", "{client}"]
    all_attributes: .
  - topic: v2/a
    device: ["{user}", "{client}"]
    all_attributes: .
  - topic: v1/gateway/telemetry
    each: "{device}"
    time: ts
    all: [values, .]
  - topic: v1/gateway/attributes
    each: "{device}"
    all_attributes: .
