image: {repository: registry.example.net/sluice, tag: current}
replicas: 6
volume: {storageClass: fast, size: 200Gi}
secret: {existing: credentials}
database: {secret: database}
tls: {secret: certificate}
config: {wal: {latency_budget: 50ms}, store: {retention: 730d}}
devicesService: {enabled: true}
serviceMonitor: {enabled: true}
