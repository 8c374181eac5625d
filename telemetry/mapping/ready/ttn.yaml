# The Things Stack (The Things Network v3), through an MQTT bridge or a webhook to /topics/ttn-webhook. Readings are
# the output of the application's payload formatter.
rules:
  - topic: v3/{application}/devices/{id}/up
    device: "{application}:{id}" # an ID is unique only within its application
    time: [uplink_message.received_at, received_at]
    all: uplink_message.decoded_payload
    encoded: uplink_message.frm_payload
    history: true
    values:
      rssi: {largest: uplink_message.rx_metadata.*.rssi, unit: dBm}
      snr:
        largest: uplink_message.rx_metadata.*.snr
        zero_if: [uplink_message.settings.data_rate.lora.spreading_factor, uplink_message.rx_metadata.*.snr]
        unit: dB
    attributes:
      dev_eui: "{.end_device_ids.dev_eui}"
      application: "{application}"
  - topic: ttn-webhook # all message types
    skip: # downlinks say nothing about the device
      downlink_queued: "*"
      downlink_sent: "*"
      downlink_failed: "*"
      downlink_queue_invalidated: "*"
    device: "{.end_device_ids.application_ids.application_id}:{.end_device_ids.device_id}"
    time: [uplink_message.received_at, received_at]
    all: uplink_message.decoded_payload
    encoded: uplink_message.frm_payload
    history: true
    values:
      rssi: {largest: uplink_message.rx_metadata.*.rssi, unit: dBm}
      snr:
        largest: uplink_message.rx_metadata.*.snr
        zero_if: [uplink_message.settings.data_rate.lora.spreading_factor, uplink_message.rx_metadata.*.snr]
        unit: dB
      location.latitude: location_solved.location.latitude
      location.longitude: location_solved.location.longitude
    attributes:
      dev_eui: "{.end_device_ids.dev_eui}"
      application: "{.end_device_ids.application_ids.application_id}"
