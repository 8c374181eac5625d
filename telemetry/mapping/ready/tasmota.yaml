# Tasmota with its usual topics, %prefix%/%topic%/. The device is %topic%.
# Its clock shows local time and names no zone, so the time of receipt counts. To use the device's, add to
# the first two rules: time: Time and time_zone: Europe/Berlin.
rules:
  - topic: tele/{device}/SENSOR
    series_by: {Endpoint: 1} # the relays of a Zigbee switch
    name_by: [Id] # Tasmota renumbers the probes when one fails
  - topic: tele/{device}/STATE
    leave_out: [Heap, Sleep, SleepMode, Wifi.Mode, Wifi.AP, Wifi.Channel, MqttCount]
  - topic: stat/{device}/RESULT # switches, when they change; also answers to commands, which are no readings
    values:
      POWER: POWER
      POWER1: POWER1
      POWER2: POWER2
      POWER3: POWER3
      POWER4: POWER4
      Dimmer: Dimmer
      Button1: Button1.Action
      Button2: Button2.Action
      Button3: Button3.Action
      Button4: Button4.Action
  - topic: tele/{device}/LWT
    payload: text
    values:
      online: {path: ., words: {Online: true, Offline: false}}

# Commands for the first relay or light.
commands:
  - {name: "on", topic: "cmnd/{device}/POWER", text: "ON"}
  - {name: "off", topic: "cmnd/{device}/POWER", text: "OFF"}
  - {name: toggle, topic: "cmnd/{device}/POWER", text: TOGGLE}
  - {name: dim, topic: "cmnd/{device}/Dimmer", text: "{.percent}"}
  - {name: restart, topic: "cmnd/{device}/Restart", text: "1"}
