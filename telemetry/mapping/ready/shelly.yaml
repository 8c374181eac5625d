# Shelly devices of all generations.
rules:
  # The first generation publishes a value a topic, below shellies/.
  - topic: shellies/{device}/{sensor}
    payload: text
  - topic: shellies/{device}/temperature_f
    ignore: true
  - topic: shellies/{device}/announce
    ignore: true
  - topic: shellies/{device}/status # of Motion and TRV, which publish nothing else but info
  - topic: shellies/{device}/info
    values: {valve: {path: thermostats.0.pos, unit: "%"}}
  - topic: shellies/{device}/command
    ignore: true
  - topic: shellies/{device}/sensor/{sensor}
    payload: text
  - topic: shellies/{device}/sensor/state # of doors and windows
    payload: text
    values: {state: {path: ., words: {open: true, close: false}}}
  - topic: shellies/{device}/input_event/{n}
    sensor: "input_event.{n}"
  - topic: shellies/{device}/{component}/{n} # relay/0, input/1, ext_temperature/0
    payload: text
    sensor: "{component}.{n}"
  - topic: shellies/{device}/{component}/{n}/{value} # relay/0/power, emeter/2/voltage
    payload: text
    sensor: "{component}.{n}.{value}"
  - topic: shellies/{device}/relay/{n}/energy
    payload: number
    values:
      "relay.{n}.energy": {path: ., unit: W·min}
  - topic: shellies/{device}/{component}/{n}/status # of lights
    sensor: "{component}.{n}"
  - topic: shellies/{device}/{component}/{n}/command
    ignore: true
  - topic: shellies/{device}/{component}/{n}/set
    ignore: true

  # Later generations: "RPC status notifications", on by default. The prefix may have up to four levels.
  - topic: "{prefix}/events/rpc"
    device: ["{.src}", "{prefix}"]
    time: params.ts
    all: params
    leave_out: [params.events.*.id, params.events.*.data, params.*.id, params.*.aenergy.by_minute, params.*.aenergy.minute_ts, params.*.ret_aenergy.by_minute, params.*.ret_aenergy.minute_ts, params.*.temperature.tF]
  - topic: "{a}/{b}/events/rpc"
    device: ["{.src}", "{a}/{b}"]
    time: params.ts
    all: params
    leave_out: [params.events.*.id, params.events.*.data, params.*.id, params.*.aenergy.by_minute, params.*.aenergy.minute_ts, params.*.ret_aenergy.by_minute, params.*.ret_aenergy.minute_ts, params.*.temperature.tF]
  - topic: "{a}/{b}/{c}/events/rpc"
    device: ["{.src}", "{a}/{b}/{c}"]
    time: params.ts
    all: params
    leave_out: [params.events.*.id, params.events.*.data, params.*.id, params.*.aenergy.by_minute, params.*.aenergy.minute_ts, params.*.ret_aenergy.by_minute, params.*.ret_aenergy.minute_ts, params.*.temperature.tF]
  - topic: "{a}/{b}/{c}/{d}/events/rpc"
    device: ["{.src}", "{a}/{b}/{c}/{d}"]
    time: params.ts
    all: params
    leave_out: [params.events.*.id, params.events.*.data, params.*.id, params.*.aenergy.by_minute, params.*.aenergy.minute_ts, params.*.ret_aenergy.by_minute, params.*.ret_aenergy.minute_ts, params.*.temperature.tF]
  - topic: "shellies/{a}/events/rpc"
    device: ["{.src}", "shellies/{a}"]
    time: params.ts
    all: params
    leave_out: [params.events.*.id, params.events.*.data, params.*.id, params.*.aenergy.by_minute, params.*.aenergy.minute_ts, params.*.ret_aenergy.by_minute, params.*.ret_aenergy.minute_ts, params.*.temperature.tF]
  - topic: "shellies/{a}/{b}/events/rpc"
    device: ["{.src}", "shellies/{a}/{b}"]
    time: params.ts
    all: params
    leave_out: [params.events.*.id, params.events.*.data, params.*.id, params.*.aenergy.by_minute, params.*.aenergy.minute_ts, params.*.ret_aenergy.by_minute, params.*.ret_aenergy.minute_ts, params.*.temperature.tF]
  - topic: shelly{id}/online
    device: shelly{id}
    payload: text
    sensor: online

# Commands for the first relay or light. Later generations need their default prefix, and "RPC over MQTT".
commands:
  - {name: "on", topic: "shellies/{device}/relay/0/command", text: "on"}
  - {name: "off", topic: "shellies/{device}/relay/0/command", text: "off"}
  - {name: toggle, topic: "shellies/{device}/relay/0/command", text: toggle}
  - {name: dim, topic: "shellies/{device}/light/0/set", json: '{"turn":"on","brightness":"{.percent}"}'}
  - {name: "on", topic: "{device}/rpc", json: '{"id":1,"src":"sluice","method":"Switch.Set","params":{"id":0,"on":true}}'}
  - {name: "off", topic: "{device}/rpc", json: '{"id":1,"src":"sluice","method":"Switch.Set","params":{"id":0,"on":false}}'}
  - {name: toggle, topic: "{device}/rpc", json: '{"id":1,"src":"sluice","method":"Switch.Toggle","params":{"id":0}}'}
  - {name: dim, topic: "{device}/rpc", json: '{"id":1,"src":"sluice","method":"Light.Set","params":{"id":0,"on":true,"brightness":"{.percent}"}}'}
  - {name: restart, topic: "{device}/rpc", json: '{"id":1,"src":"sluice","method":"Shelly.Reboot"}'}
