# A node's configuration: every key with its default. Ids, addresses and the secret are examples: replace them.
# SLUICE_MQTT_LISTEN overrides mqtt.listen, and so on; --set mqtt.listen=HOST:PORT on the command line overrides both.
# sluice config validate FILE checks it. docs/operations/configuration.md says more about each key.
# go generate ./node writes this file, from the comments in node/config*.go.

node:                              # Who the node is
  id: n0                           # Name in the cluster, 1-63 of [A-Za-z0-9._-]
  zone: a                          # Failure domain: replicas of a shard live in different zones
  data: /var/lib/sluice            # Data directory, on a local disk whose fsync is honest

cluster:                           # How nodes find and trust each other
  listen: "10.0.0.1:7400"          # Address for other nodes, TCP: keep it inside your network
  gossip: "10.0.0.1:7401"          # The same for membership, TCP and UDP
  advertise: ""                    # host:port where other nodes reach cluster.listen; empty: cluster.listen
  gossip_advertise: ""             # host:port where other nodes reach cluster.gossip; empty: host of cluster.advertise, port of cluster.gossip
  seeds: ["10.0.0.1:7401", "10.0.1.1:7401", "10.0.2.1:7401"] # Gossip addresses of some nodes; empty: none
  secret: change-me                # Shared by all nodes, at least 16 bytes
  other_secret: ""                 # A second one that counts, too, while the secret changes; empty: none
  credentials: ""                  # Directory with the certificate, secret and seeds of this node, as sluice cert init makes it; relative to this file; empty: credentials under node.data, if there are any
  certificate_life: 2160h          # How long the certificates of the node last that it gets from the cluster's authority
  tls:                             # Encrypts the traffic between nodes: on all of them or on none
    cert: ""                       # PEM file of the certificate, which has the node's id as a DNS name; empty: off, or as in the credentials
    key: ""                        # PEM file of its key; empty: off
    ca: ""                         # PEM file of the authorities that have signed the nodes' certificates; empty: off
  snapshot_mib_per_second: 64      # Limit for the snapshots that this node sends to replicas far behind, all shards together; 0: no limit

mqtt:                              # Where devices connect, and what they may ask
  listen: "0.0.0.0:1883"           # Where devices connect, plain TCP; 0.0.0.0 is every interface; empty: off
  advertise: "n0.example.net:1883" # The address that status, import and simulate give to clients; empty: mqtt.listen
  tls:                             # MQTT over TLS 1.2 and 1.3
    listen: ""                     # host:port, 0.0.0.0:8883 for example; empty: off
    cert: ""                       # PEM file of the certificate; empty: none
    key: ""                        # PEM file of its key; empty: none
    client_ca: ""                  # PEM file of the authorities that sign client certificates; empty: none
    client_auth: none              # none, optional (a certificate is verified if the client shows one) or required
    identity: common_name          # Which name of the certificate is the client's identity: common_name, dns or uri (the first one)
    rsa_key_exchange: false        # Lets old devices in that know no key exchange but RSA, with AES and TLS 1.2
  auth:                            # Who vouches for devices, beside the credentials that the cluster has
    jwt:                           # JSON Web Tokens, which devices give as their password, or as the user name
      keys: ""                     # Public keys as a JWK set: a file, or an https URL; empty: only devices with a public key of their own have JWT
      issuer: ""                   # The claim iss, to the letter; empty: any
      audience: []                 # One of these must be in the claim that audience_claim names; empty: any
      audience_claim: ""           # The claim that holds the audience; empty: aud
      algorithms: [RS256, ES256]   # Algorithms that may sign, all with a public key
      claim: sub                   # The claim that is the device id
      lifetime_max: 24h            # The longest time from iat, or from now, to exp
      clock_skew: 1m               # How far the clocks of whoever signs, devices maybe, and of the node may be apart
    webhook:                       # A function that says over HTTP who a client is and what it may do, as the custom authorisers of AWS IoT Core do
      url: ""                      # https URL; empty: nobody is asked
      default: false               # Ask it about clients, too, that name no authoriser and give a password: it is that of an account no more
      public_key: ""               # PEM file with the public RSA keys that sign tokens; empty: signatures are not looked at
      token_key: token             # Name of the parameter that has the token
      plain_http: false            # Allows http to other machines, where anybody on the way reads passwords and can let clients in
  websocket:                       # MQTT over WebSocket, subprotocol mqtt
    listen: ""                     # host:port, 0.0.0.0:8083 for example; empty: off
    tls_listen: ""                 # The same with TLS and the certificate of mqtt.tls; empty: off
    path: /mqtt                    # Path of the URL
    origins: []                    # Web origins whose pages may connect; * is all; empty: pages of the same host
  proxy_from: []                   # Networks of load balancers, whose connections must begin with a PROXY protocol header; empty: none
  limits:                          # What clients may send to this node per second
    connects: 5000                 # CONNECTs accepted
    client_publishes: 0            # Publishes of one identity (client id if clients have none), with bursts of 2 s; 0: no limit
    device_publishes: 0            # Publishes about one device, whoever sends them; 0: no limit
  sessions:                        # What one client may have; the same on all nodes
    expiry_max: 168h               # How long a session and the messages in its queue outlive the connection
    subscriptions_max: 10000       # Subscriptions of one client
    queue_messages_max: 10000      # QoS 1 and 2 messages that the client has not acknowledged, whether it is connected or away
    queue_mib_max: 8               # The same in MiB; at least one payload
  payload_kib_max: 512             # Largest payload of a publish
  keep_alive_max: 0s               # Longest keep-alive of an MQTT 5 client, in whole seconds; 0: no limit
  tcp_keep_alive: 5m               # Idle time after which a client with a longer MQTT keep-alive gets a TCP probe; 0: none
  commit_target: 0s                # How long a commit of telemetry should take when the node is overloaded; 0: none

devices:                           # What devices log in with
  certificate_overlap: 168h        # How long the old certificate of a device stays valid once it has used the new one; 0: it ends at once

shadows:                           # What devices should be, and say that they are
  size_kib_max: 64                 # Size of a shadow: desired and reported together, as JSON without white space
  history: false                   # Whether numbers and Booleans in updates are stored as readings of the device as well

http:                              # The API, with health checks and metrics
  listen: "0.0.0.0:8080"           # Address of the API; 0.0.0.0 is every interface
  advertise: "n0.example.net:8080" # The address that clients are told; empty: http.listen
  tls:                             # With a certificate, the API speaks HTTPS only
    enabled: false                 # HTTPS with the certificate that the node has from the cluster's authority, if cert names no other
    cert: ""                       # PEM file of the certificate; empty: HTTP
    key: ""                        # PEM file of its key; empty: HTTP
    client_ca: ""                  # PEM file of the authorities that sign client certificates; empty: none
    client_auth: none              # none, optional or required
  auth:                            # Who may use the API
    anonymous: admin               # Role of those who show no token: admin leaves the API open, none closes it
    admin_token: ""                # A token with the role admin, of at least 24 random characters, for what installs the cluster; empty: none
    viewer_token: ""               # The same with the role viewer, for Prometheus; empty: none
    certificates: []               # Roles of client certificates by common name, as in alice=admin; empty: none
    jwt:                           # JSON Web Tokens of one issuer, an OpenID Connect provider for example
      issuer: ""                   # The claim iss, to the letter; empty: no JWT counts
      audience: []                 # One of these must be in the claim that audience_claim names; empty: none
      audience_claim: ""           # The claim that holds the audience; empty: aud
      keys: ""                     # Public keys of the issuer as a JWK set: a file, or an https URL (its jwks_uri); empty: none
      algorithms: [RS256, ES256]   # Algorithms that may sign, all with a public key
      claim: roles                 # The claim that decides about the role
      roles: []                    # Roles by the values of that claim, as in sluice-admins=admin; empty: none

shared:                            # One port for all of that
  listen: ""                       # host:port for MQTT, MQTT over WebSocket and the API, all with TLS: 0.0.0.0:443 passes most firewalls; empty: off

store:                             # Where rows go: Parquet files of the node (the embedded store) or a database
  database: ""                     # postgres:// URL, equal on all nodes; empty: Parquet files under node.data
  retention: 0s                    # How long readings are kept, the same on all nodes; 0: for ever
  connections: 4                   # Connections of this node to the database
  manual_migrations: false         # For a node whose database role owns nothing: it waits until the owner has run sluice database migrate
  chunk: 168h                      # Database: time covered by one chunk or partition, in whole days
  compress_after: 168h             # TimescaleDB: age at which a chunk moves to the columnstore; 0: never
  aggregate_retention: 0s          # TimescaleDB: like store.retention, for the minutes and hours in telemetry_1m and telemetry_1h; 0: for ever
  minute_retention: 0s             # TimescaleDB: a shorter retention for the minutes in telemetry_1m; 0: the default
  aggregate_refresh: 1m            # TimescaleDB: how often telemetry_1m and telemetry_1h take in new and late readings; 0: the default
  compact_mib_per_second: 32       # Embedded store: disk traffic of background merges; 0: the default
  scrub_mib_per_second: 1          # Embedded store: disk traffic of the search for damage in cold files; 0: the default
  scrub_every: 720h                # Embedded store: time until a file that was found intact is checked again; 0: the default

bucket:                            # One S3-compatible bucket for the archive, firmware and backups
  endpoint: ""                     # An S3-compatible object store, https://HOST[:PORT]; http:// only inside your network; empty: none
  name: ""                         # Name of the bucket, which must exist; empty: none
  region: ""                       # Region of the bucket; empty: the store is asked
  prefix: ""                       # Prefix of all keys; empty: none
  access_key: ""                   # Needs the rights to list the bucket, and to put, get and delete objects; empty: that of the environment
  secret_key: ""                   # Belongs to the access key; better set in the environment; empty: that of the environment
  headers: []                      # List of NAME: VALUE that the bucket wants with its objects; empty: none
  addressing: auto                 # Where the bucket's name goes: virtual (in the host name), path, or auto

archive:                           # Copies of the embedded store's files in an S3-compatible bucket
  enabled: false                   # Copy them into bucket, as CLUSTER/shard-007/NAME.parquet
  endpoint: ""                     # Another object store than that of bucket, which turns the archive on; empty: none
  bucket: ""                       # Name of the bucket, which must exist; empty: none
  region: ""                       # Region of the bucket; empty: the store is asked
  prefix: ""                       # Prefix of all keys; CLUSTER/shard-007/NAME.parquet follows; empty: none
  access_key: ""                   # Needs the rights to list the bucket and put objects, and to get them for a restore; empty: that of the environment
  secret_key: ""                   # Belongs to the access key; better set as SLUICE_ARCHIVE_SECRET_KEY; empty: that of the environment
  headers: []                      # List of NAME: VALUE that the bucket wants with its objects; empty: none
  addressing: auto                 # Where the bucket's name goes: virtual (in the host name), path, or auto
  hold_max: 720h                   # How long rows stay beyond store.retention while the archive lacks them; 0: not at all
  hold_max_mib: 0                  # How much of them stays on a node; 0: while a tenth of the file system is free

firmware:                          # Where firmware is kept, and how devices get it
  url: ""                          # Where devices reach the HTTP port of the cluster, https://HOST[:PORT]; empty: http.advertise of the node that makes the link
  poll: 5m                         # How long clients of hawkBit wait between two questions for an update
  in_bucket: false                 # Keep what is uploaded from now on in bucket, as CLUSTER/firmware/SHA256
  bucket:                          # Another bucket than the cluster's for that, the same on all nodes
    endpoint: ""                   # An S3-compatible object store, https://HOST[:PORT]; http:// only inside your network; empty: none
    name: ""                       # Name of the bucket, which must exist; empty: none
    region: ""                     # Region of the bucket; empty: the store is asked
    prefix: ""                     # Prefix of all keys; empty: none
    access_key: ""                 # Needs the rights to list the bucket, and to put, get and delete objects; empty: that of the environment
    secret_key: ""                 # Belongs to the access key; better set in the environment; empty: that of the environment
    headers: []                    # List of NAME: VALUE that the bucket wants with its objects; empty: none
    addressing: auto               # Where the bucket's name goes: virtual (in the host name), path, or auto

flush:                             # When rows go to the store
  interval: 0s                     # How long a row waits for its flush; 0: 1m embedded, 1s with a database
  rows_max: 0                      # A shard with this many rows flushes at once; 0: 100000; embedded, up to 24 for each device of the shard and 1000000
  retain: 15m                      # With a database: how much of what was flushed last stays in the log, to refill a database that loses its latest rows
  retain_mib: 1024                 # Upper bound for that, in MiB of log per shard

wal:                               # The log that every message is written to first
  segment_mib: 64                  # Size of a log file
  max_mib: 0                       # Disk space for the log, at least eight segments; 0: what the file system has
  snapshot_kib: 0                  # How much log a shard writes before its next snapshot, in KiB; 0: 16384, with a database 65536
  trailing_entries: 8192           # Entries of a shard kept behind a snapshot
  scrub_mib_per_second: 4          # Disk traffic of the search for damage, for log and snapshots each; 0: the default
  scrub_every: 10m                 # Shortest time between two checks of sealed log segments and of the latest snapshots; 0: the default
  encryption:                      # Encryption at rest, AES-256-GCM
    enabled: false                 # Encrypt every record written from now on, and snapshots; needs a key
    key_file: ""                   # File with operator keys, one per line; keep it elsewhere than node.data; empty: none
    key: ""                        # The same, separated by commas, for SLUICE_WAL_ENCRYPTION_KEY; empty: none

alerts:                            # Who is told of anomalies, besides the API and MQTT
  webhook:                         # Every anomaly event is POSTed
    url: ""                        # http or https URL of the receiver; empty: none
    secret: ""                     # Signs the requests (X-Sluice-Signature), 16 bytes or more; empty: none
    severity_min: 0                # Anomalies below it are not sent
    attempts: 0                    # Attempts before an event becomes a dead letter; 0: as many as fit into a day
    timeout: 10s                   # How long one attempt may take; 0: the default
    dead_letters: ""               # File for events that could not be delivered; empty: webhook.dead under node.data

log:                               # What the node writes to stderr
  level: info                      # debug, info, warn or error; it can be changed while the node runs
  format: text                     # text (key=value) or json (an object per line, with lengths of time in nanoseconds)

trace:                             # The way of messages: sluice trace, and OpenTelemetry
  memory_mib: 32                   # Memory for the way of recent messages, which sluice trace shows; 0: none are kept
  endpoint: ""                     # URL of an OpenTelemetry collector or of Jaeger, for OTLP over HTTP: http://collector:4318; empty: no spans are sent
  headers: []                      # Headers for the collector, each as NAME=VALUE; empty: none
  sample: 0.01                     # Share of the publishes that get spans

errors:                            # Who is told of panics and errors
  dsn: ""                          # DSN of a project in Sentry or a compatible server, which gets panics and errors: https://KEY@HOST/PROJECT; empty: none
  environment: ""                  # Tells this cluster from others in that project: staging; empty: the server's default

debug:                             # For whoever looks into a running node
  listen: ""                       # host:port on loopback for Go's profiles, 127.0.0.1:6060 for example; empty: off
