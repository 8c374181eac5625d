# docker compose up: three nodes in three zones with their database, metrics, logs and a trace store, on one machine.
# Ports are published on loopback only. The cluster requires credentials; docs/getting-started/install.md has the rest.
name: sluice

x-service: &service
  restart: unless-stopped
  logging: {driver: json-file, options: {max-size: 20m}}

x-sluice: &sluice
  image: ${IMAGE:-localhost/sluice:compose}
  user: "65532:65532"
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges]

x-node: &node
  <<: [*service, *sluice]
  pull_policy: never # the service certificates builds or pulls it
  depends_on:
    certificates: {condition: service_completed_successfully}
    passwords: {condition: service_completed_successfully}
    timescaledb: {condition: service_started} # until it answers, rows wait in the log
  tmpfs: ["/tmp:mode=1777"]
  stop_grace_period: 45s
  healthcheck: {test: [CMD, /sluice, probe, serving], interval: 10s, start_period: 1m}

x-mounts:
  - &config ./deploy/compose/sluice.yaml:/etc/sluice/sluice.yaml:ro,z
  - &certificates certificates:/run/certificates:ro
  - &passwords passwords:/run/passwords:ro

x-token: &token # for the commands that run in a container
  SLUICE_TOKEN_FILE: /run/passwords/admin-token

# A later major version of PostgreSQL would not open existing volumes.
x-database-image: &database-image docker.io/timescale/timescaledb:2.32.3-pg17

services:
  n0:
    <<: *node
    environment:
      <<: *token
      SLUICE_NODE_ID: n0
      SLUICE_NODE_ZONE: a
      SLUICE_CLUSTER_ADVERTISE: n0:7400
      SLUICE_CLUSTER_CREDENTIALS: /run/certificates/cluster/n0
      SLUICE_MQTT_ADVERTISE: 127.0.0.1:1883
      SLUICE_HTTP_ADVERTISE: 127.0.0.1:8080
    ports: ["127.0.0.1:1883:1883", "127.0.0.1:8080:8080"]
    volumes: ["n0:/var/lib/sluice", *config, *certificates, *passwords]

  n1:
    <<: *node
    environment:
      <<: *token
      SLUICE_NODE_ID: n1
      SLUICE_NODE_ZONE: b
      SLUICE_CLUSTER_ADVERTISE: n1:7400
      SLUICE_CLUSTER_CREDENTIALS: /run/certificates/cluster/n1
      SLUICE_MQTT_ADVERTISE: 127.0.0.1:1884
      SLUICE_HTTP_ADVERTISE: 127.0.0.1:8081
    ports: ["127.0.0.1:1884:1883", "127.0.0.1:8081:8080"]
    volumes: ["n1:/var/lib/sluice", *config, *certificates, *passwords]

  n2:
    <<: *node
    environment:
      <<: *token
      SLUICE_NODE_ID: n2
      SLUICE_NODE_ZONE: c
      SLUICE_CLUSTER_ADVERTISE: n2:7400
      SLUICE_CLUSTER_CREDENTIALS: /run/certificates/cluster/n2
      SLUICE_MQTT_ADVERTISE: 127.0.0.1:1885
      SLUICE_HTTP_ADVERTISE: 127.0.0.1:8082
    ports: ["127.0.0.1:1885:1883", "127.0.0.1:8082:8080"]
    volumes: ["n2:/var/lib/sluice", *config, *certificates, *passwords]

  # The next three run at every start and end. What they have made before stays as it is.
  certificates:
    <<: *sluice
    build: {context: ., dockerfile: deploy/Dockerfile}
    command: [cert, init, /var/lib/sluice/cluster, --node=n0/a=n0, --node=n1/b=n1, --node=n2/c=n2]
    network_mode: none
    volumes: ["certificates:/var/lib/sluice"]

  passwords:
    image: *database-image
    entrypoint: [sh, /passwords.sh]
    network_mode: none
    volumes: ["./deploy/compose/passwords.sh:/passwords.sh:ro,z", "passwords:/run/passwords"]

  init:
    <<: *sluice
    pull_policy: never
    command: [cluster, init, "--api=http://n0:8080", --wait-for=3, --shards=24]
    environment: *token
    volumes: [*passwords]
    depends_on: [n0, n1, n2]

  timescaledb:
    <<: *service
    image: *database-image
    depends_on:
      passwords: {condition: service_completed_successfully}
    environment:
      POSTGRES_DB: telemetry
      POSTGRES_PASSWORD_FILE: /run/passwords/postgres
      TIMESCALEDB_TELEMETRY: "off"
    command: [postgres, -c, max_locks_per_transaction=2048] # for many years of chunks
    shm_size: 256m
    volumes:
      - timescaledb:/var/lib/postgresql/data
      - ./deploy/compose/roles.sql:/docker-entrypoint-initdb.d/100-roles.sql:ro,z
      - *passwords

  prometheus:
    <<: *service
    image: docker.io/prom/prometheus:v3.17.1
    depends_on:
      passwords: {condition: service_completed_successfully}
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - prometheus:/prometheus
      - ./deploy/compose/prometheus.yaml:/etc/prometheus/prometheus.yml:ro,z
      - ./deploy/prometheus/rules.yaml:/etc/prometheus/sluice.yaml:ro,z
      - *passwords

  loki:
    <<: *service
    image: docker.io/grafana/loki:3.5.5
    command: [-config.file=/etc/loki/loki.yaml]
    ports: ["127.0.0.1:3100:3100"]
    volumes: ["loki:/loki", "./deploy/compose/loki.yaml:/etc/loki/loki.yaml:ro,z"]

  # Carries the nodes' logs from the container engine to Loki. Whoever has the engine's socket rules the machine:
  # docker compose up --scale logs=0 does without.
  logs:
    <<: *service
    image: docker.io/library/telegraf:1.37.2
    entrypoint: [telegraf, --config, /etc/telegraf/telegraf.conf] # the image's own changes to a user who may not open the socket
    environment: {PROJECT: "${COMPOSE_PROJECT_NAME}"}
    read_only: true
    cap_drop: [ALL]
    security_opt: [no-new-privileges, "label=disable"]
    depends_on: [loki]
    volumes:
      - ${ENGINE_SOCKET:-/var/run/docker.sock}:/var/run/docker.sock
      - ./deploy/compose/telegraf.conf:/etc/telegraf/telegraf.conf:ro,z

  # Takes the traces of the nodes and of your own programs, by OTLP, and keeps the latest in memory.
  jaeger:
    <<: *service
    image: docker.io/jaegertracing/jaeger:2.12.0
    environment: {JAEGER_LISTEN_HOST: 0.0.0.0}
    ports: ["127.0.0.1:4317:4317", "127.0.0.1:4318:4318", "127.0.0.1:16686:16686"]

  grafana:
    <<: *service
    image: docker.io/grafana/grafana:13.4.0
    depends_on:
      init: {condition: service_completed_successfully}
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_SECURITY_ADMIN_PASSWORD__FILE: /run/passwords/grafana-admin
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/cluster.json
      GF_ANALYTICS_REPORTING_ENABLED: "false"
    ports: ["127.0.0.1:3000:3000"]
    volumes:
      - grafana:/var/lib/grafana
      - ./deploy/compose/datasources.yaml:/etc/grafana/provisioning/datasources/sluice.yaml:ro,z
      - ./deploy/grafana/provisioning/dashboards:/etc/grafana/provisioning/dashboards:ro,z
      - ./deploy/grafana/dashboards:/etc/grafana/dashboards:ro,z
      - *passwords

volumes: {n0: {}, n1: {}, n2: {}, certificates: {}, passwords: {}, timescaledb: {}, prometheus: {}, loki: {}, grafana: {}}
