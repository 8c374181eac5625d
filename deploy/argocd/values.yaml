# What differs from deploy/helm/sluice/values.yaml. A commit here is an upgrade.
image:
  repository: "" # the image in your registry
  tag: "" # the version to run
replicas: 3
