# For two cores.
image: {repository: localhost/sluice, tag: new, pullPolicy: Never}
shards: 6
minReadySeconds: 0
resources: {requests: {cpu: 10m, memory: 64Mi}}
devicesService: {enabled: true, type: NodePort, externalTrafficPolicy: Cluster}
config:
  cluster: {init_closed: false} # the fleet of the tests has no credentials
  wal: {segment_mib: 4}
  flush: {interval: 2s}
