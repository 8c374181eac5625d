apiVersion: 1
datasources:
  - name: Sluice
    uid: sluice
    type: postgres
    access: proxy
    url: timescaledb:5432
    user: grafana
    secureJsonData:
      password: $__file{/run/passwords/grafana}
    jsonData: {database: telemetry, sslmode: disable, maxOpenConns: 5}
  - name: Sluice PromQL
    uid: sluice-promql
    type: prometheus
    access: proxy
    url: http://n0:8080/prometheus
    basicAuth: true
    basicAuthUser: grafana
    secureJsonData:
      basicAuthPassword: $__file{/run/passwords/grafana-token}
    jsonData: {httpMethod: POST, prometheusType: Prometheus, prometheusVersion: 3.1.0, timeInterval: 1m}
  - {name: Prometheus, uid: prometheus, type: prometheus, access: proxy, url: "http://prometheus:9090", isDefault: true}
  - {name: Loki, uid: loki, type: loki, access: proxy, url: "http://loki:3100"}
  - {name: Jaeger, uid: jaeger, type: jaeger, access: proxy, url: "http://jaeger:16686"}
