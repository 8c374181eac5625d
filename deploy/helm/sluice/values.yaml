# docs/operations/kubernetes.md is the manual. values.schema.json refuses keys that are not here.

image:
  repository: ""             # required: no image is published, so push that of make image to your registry
  tag: ""                    # required, or digest: make image prints it
  digest: ""                 # sha256:..., counts before the tag
  pullPolicy: IfNotPresent
  pullSecrets: []            # names of Secrets
  tools: ""                  # whole name of the image for init containers and the Job; empty: the same

replicas: 3                  # nodes; grow and shrink by three, one for each zone
shards: 64                   # of a new cluster: 16 to 24 for each node that it will have
init: true                   # create the cluster; false leaves the nodes empty, for a restore

zones:
  key: topology.kubernetes.io/zone   # the label of Nodes that is the failure domain
  minimum: 3                 # no cluster is created in fewer. 1 for kind or minikube: Nodes need no label then
  readNodes: true            # a ClusterRole to get Nodes; not needed where Kubernetes copies the label to pods

volume:                      # of each pod; Kubernetes lets none of this change later
  storageClass: ""           # empty: the default. It needs volumeBindingMode: WaitForFirstConsumer
  size: 50Gi

secret:
  existing: ""               # with the keys cluster-secret, admin-token and viewer-token; empty: the Job makes one

api:
  anonymous: none            # role of those who show no token: none, telemetry, viewer, operator or admin

database:
  secret: ""                 # a Secret with a postgres:// URL; empty: the embedded store
  key: uri

tls:
  secret: ""                 # tls.crt, tls.key and ca.crt, for all ports; empty: no TLS
  devicesSecret: ""          # tls.crt and tls.key for MQTT alone, of a public authority for example
  plainMQTT: false           # keep port 1883 beside 8883

config: {}                   # any other keys of sluice.yaml: {store: {retention: 90d}}. No secrets: it is a ConfigMap
env: []                      # for those: SLUICE_ARCHIVE_SECRET_KEY from a secretKeyRef, for example
extraVolumes: []
extraVolumeMounts: []

service:                     # for clients in the cluster: MQTT and HTTP
  zoneLocal: true            # to a pod in the client's zone, while there is one
  annotations: {}
devicesService:              # for devices outside: MQTT alone
  enabled: false
  type: LoadBalancer
  externalTrafficPolicy: Local
  loadBalancerClass: ""
  idleTimeoutSeconds: 1800   # of an NLB of the AWS Load Balancer Controller, as an annotation for each port; 0: none
  annotations: {}

networkPolicy:               # the ports between nodes are for these pods alone
  enabled: true
  mqttFrom: []               # peers of a NetworkPolicy; empty: everybody
  httpFrom:                  # the same; empty: the pods of this release alone
    - namespaceSelector: {}

serviceMonitor:              # of the Prometheus Operator
  enabled: false
  interval: 30s
  labels: {}

prometheusRule:              # the alerts, for the Prometheus Operator. They cover all clusters of a Prometheus: enable them in one release
  enabled: false
  labels: {}
  without: []                # names of alerts to leave out
dashboards:                  # a ConfigMap for the sidecar of Grafana's chart; in one release, too
  enabled: false
  labels: {grafana_dashboard: "1"}
  annotations: {}

podDisruptionBudget:
  enabled: true

stop:                        # what a pod may wait for before its node is stopped; the grace period follows from them
  quorumWaitSeconds: 600     # other nodes that are away, while shards need this one
  leaveWaitSeconds: 3600     # its replicas to move, when scaling in

probes:
  startup: /startupz         # has it caught up? Only then does a rolling update go on
  readiness: /readyz?scope=node  # should clients come here?
  liveness: /healthz         # does the process answer?
minReadySeconds: 10          # between two pods of a rolling update: clients and leaders return

resources:                   # no limit on CPU: a node that is throttled causes elections
  requests: {cpu: 500m, memory: 1Gi}
podSecurityContext:          # on OpenShift, set the three ids to null
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
serviceAccountAnnotations: {}  # the role for buckets, for example
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
