# The same as lamps.json.
Parameters:
  SerialNumber: {Type: String}
  Location: {Type: String}
  Site: {Type: String, Default: Bonn}
Mappings:
  Sites:
    Bonn: {url: "https://bonn.example", region: eu}
Resources:
  thing:
    Type: AWS::IoT::Thing
    Properties:
      ThingName: {"Fn::Join": ["", [lamp-, {Ref: SerialNumber}]]}
      AttributePayload:
        site: {Ref: Site}
        floor: {"Fn::Select": [1, {"Fn::Split": [",", {Ref: Location}]}]}
      ThingTypeName: lamp
      ThingGroups:
        - lamps
        - "Fn::Sub": ["${region}-lamps", {region: {"Fn::FindInMap": [Sites, {Ref: Site}, region]}}]
      BillingGroup: b
  policy:
    Type: AWS::IoT::Policy
    Properties: {PolicyName: lamps}
DeviceConfiguration:
  url: {"Fn::FindInMap": [Sites, {Ref: Site}, url]}
  topic: {"Fn::Sub": "lamps/${SerialNumber}/${!x}"}
  told: {Ref: Location}
