# Sparkplug B. The device is GROUP:EDGE, or GROUP:EDGE:DEVICE. For DEVICE alone add a rule before:
# topic: spBv1.0/{group}/{type}/{edge}/{device}, with payload: sparkplug.
rules:
  - topic: spBv1.0/#
    payload: sparkplug
