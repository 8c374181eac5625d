# The chart is upgraded before the image.
image: {repository: registry.example.net/sluice, tag: 1.3.0}
settings:
  files:
    rules.yaml: "{kind: rule, name: warm, spec: {condition: temperature > -15}}"
  prune: [rule]
