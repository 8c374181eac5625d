# ChirpStack v4 events in JSON, from its MQTT integration or its HTTP integration to /topics/chirpstack-webhook.
# Readings are the output of the device profile's codec.
rules:
  - topic: application/+/device/+/event/+
    device: "{.deviceInfo.devEui}"
    time: [rxInfo.0.nsTime, time] # time can come from a gateway's clock
    skip: # downlinks say nothing about the device
      queueItemId: "*"
      downlinkId: "*"
      code: [DOWNLINK_PAYLOAD_SIZE, DOWNLINK_CODEC, DOWNLINK_GATEWAY, F_CNT_DOWN, EXPIRED]
    all: object
    encoded: data
    history: true
    values:
      rssi: {largest: rxInfo.*.rssi, unit: dBm}
      snr: {largest: rxInfo.*.snr, zero_if: [txInfo.modulation.lora.spreadingFactor, rxInfo.*.snr], unit: dB}
      status.margin: {path: margin, unit: dB}
      status.battery: {path: batteryLevel, unit: "%", no_value: [0]} # 0: external power, or unknown
      location.latitude: location.latitude
      location.longitude: location.longitude
    all_attributes: deviceInfo.tags
    attributes:
      dev_eui: "{.deviceInfo.devEui}"
      name: "{.deviceInfo.deviceName}"
      application: "{.deviceInfo.applicationName}"
      profile: "{.deviceInfo.deviceProfileName}"
      last_log: "{.code}: {.description}"
  - topic: chirpstack-webhook
    device: "{.deviceInfo.devEui}"
    time: [rxInfo.0.nsTime, time] # time can come from a gateway's clock
    skip: # downlinks say nothing about the device
      queueItemId: "*"
      downlinkId: "*"
      code: [DOWNLINK_PAYLOAD_SIZE, DOWNLINK_CODEC, DOWNLINK_GATEWAY, F_CNT_DOWN, EXPIRED]
    all: object
    encoded: data
    history: true
    values:
      rssi: {largest: rxInfo.*.rssi, unit: dBm}
      snr: {largest: rxInfo.*.snr, zero_if: [txInfo.modulation.lora.spreadingFactor, rxInfo.*.snr], unit: dB}
      status.margin: {path: margin, unit: dB}
      status.battery: {path: batteryLevel, unit: "%", no_value: [0]} # 0: external power, or unknown
      location.latitude: location.latitude
      location.longitude: location.longitude
    all_attributes: deviceInfo.tags
    attributes:
      dev_eui: "{.deviceInfo.devEui}"
      name: "{.deviceInfo.deviceName}"
      application: "{.deviceInfo.applicationName}"
      profile: "{.deviceInfo.deviceProfileName}"
      last_log: "{.code}: {.description}"
