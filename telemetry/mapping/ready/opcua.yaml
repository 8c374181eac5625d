# OPC UA PubSub with JSON encoding on its standard topics. The device is PUBLISHER:GROUP or PUBLISHER:GROUP:WRITER.
# For other topics, such as those of OPC Publisher, write a rule with payload: opcua.
rules:
  - topic: opcua/json/data/{publisher}/{group}/{writer}
    device: "{publisher}:{group}:{writer}"
    payload: opcua
  - topic: opcua/json/data/{publisher}/{group}
    device: "{publisher}:{group}"
    payload: opcua
  - topic: opcua/json/data/{device}
    payload: opcua
