kind: group
name: freezers
spec:
  devices: [freezer-1, freezer-2]
---
kind: mapping
name: meters
spec:
  # One number per message.
  rules:
    - topic: meters/{device}/{sensor}
      payload: number
---
kind: policy
name: meters
spec:
  # Once a policy exists, a client can use only devices/ID/# and the topics that rules allow.
  rules:
    - {allow: [publish], topics: "meters/${device}/#"}
---
kind: template
name: freezers
spec:
  Parameters:
    SerialNumber: {Type: String}
  Resources:
    thing:
      Type: AWS::IoT::Thing
      Properties:
        ThingName: {Ref: SerialNumber}
