# promtool test rules rules_test.yaml
# A sample a minute. Each check lists all alerts that fire, so it also shows that no other one does.
rule_files: [rules.yaml]
evaluation_interval: 1m
tests:
  - name: a Prometheus that has never seen a node says so
    interval: 1m
    promql_expr_test:
      - {expr: &firing 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 2m, exp_samples: []}
      - {expr: *firing, eval_time: 3m, exp_samples: [&down {labels: '{alertname="SluiceDown"}', value: 1}]}

  - name: a cluster whose targets vanish is missed beside one that runs, also hours later
    interval: 1m
    input_series:
      - &n0 {series: 'sluice_node_info{job="j", instance="0", cluster_id="c", node="n0", zone="a"}', values: 1x130}
      - &up0 {series: 'sluice_cluster_member_up{job="j", instance="0", member="n0", member_zone="a"}', values: 1x130}
      - {series: 'sluice_node_info{job="j", instance="9", cluster_id="other", node="n0", zone="a"}', values: 1x4 stale}
    promql_expr_test:
      - {expr: *firing, eval_time: 7m, exp_samples: []}
      - {expr: *firing, eval_time: 2h, exp_samples: [*down]}
    alert_rule_test:
      - eval_time: 8m
        alertname: SluiceDown
        exp_alerts:
          - exp_labels: {cluster_id: other, severity: critical}
            exp_annotations:
              summary: Prometheus cannot scrape any node of the cluster.
              runbook_url: https://github.com/sluice-iot/sluice/blob/main/docs/runbooks/down.md

  - name: a node that is all of its zone is a lost node, and later a lost zone; a reboot is nothing
    interval: 1m
    input_series:
      - *n0
      - *up0
      - {series: 'sluice_cluster_member_up{job="j", instance="0", member="n1", member_zone="b"}', values: 1 0x3 1x4 0x60}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[14m])', eval_time: 14m, exp_samples: []}
      - {expr: *firing, eval_time: 15m, exp_samples: [&nodeLost {labels: '{alertname="SluiceNodeLost"}', value: 1}]}
      - {expr: *firing, eval_time: 35m, exp_samples: [&zoneLost {labels: '{alertname="SluiceZoneLost"}', value: 1}]}

  - name: two nodes of a zone are one alert
    interval: 1m
    input_series:
      - *n0
      - *up0
      - &lost1 {series: 'sluice_cluster_member_up{job="j", instance="0", member="n1", member_zone="b"}', values: 0x20}
      - {series: 'sluice_cluster_member_up{job="j", instance="0", member="n2", member_zone="b"}', values: 0x20}
    promql_expr_test:
      - {expr: 'count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[20m]))', eval_time: 20m, exp_samples: [*zoneLost]}

  - name: a node that is cut off is not believed, and its errors are not those of the cluster; labels of the target do not rename it
    interval: 1m
    input_series:
      - *n0
      - *up0
      - {series: 'sluice_cluster_member_up{job="j", instance="0", member="n1", member_zone="b"}', values: 1 0x20}
      - {series: 'sluice_node_info{job="j", instance="1", cluster_id="c", node="machine", exported_node="n1", zone="b"}', values: 1x20}
      - {series: 'sluice_cluster_member_up{job="j", instance="1", node="machine", member="n0", member_zone="a"}', values: 0x20}
      - {series: 'sluice_cluster_member_up{job="j", instance="1", node="machine", member="n1", member_zone="b"}', values: 1x20}
      - {series: 'sluice_cluster_member_round_trip_seconds{job="j", instance="1", node="machine", member="n0"}', values: 9x20}
      - {series: 'sluice_broker_publishes_total{job="j", instance="1", node="machine", outcome="unknown"}', values: 0+60x20}
      - &n2 {series: 'sluice_node_info{job="j", instance="2", cluster_id="c", node="n2", zone="c"}', values: 1x20}
      - {series: 'sluice_cluster_member_up{job="j", instance="2", member="n0", member_zone="a"}', values: 1x20}
      - {series: 'sluice_cluster_member_up{job="j", instance="2", member="n1", member_zone="b"}', values: 0x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 15m, exp_samples: [*nodeLost]}
      - {expr: 'count by (node) (ALERTS{alertstate="firing"})', eval_time: 15m, exp_samples: [{labels: '{node="n1"}', value: 1}]}

  - name: a lost quorum explains lost nodes and errors
    interval: 1m
    input_series:
      - *n0
      - *up0
      - *lost1
      - &shards {series: 'sluice_cluster_shards{job="j", instance="0"}', values: 4x20}
      - &leads1 {series: 'sluice_shard_replicas_leading{job="j", instance="0"}', values: 1x20}
      - {series: 'sluice_shard_replicas_leaderless{job="j", instance="0"}', values: 3x20}
      - {series: 'sluice_broker_publishes_total{job="j", instance="0", outcome="unknown"}', values: 0+60x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 15m, exp_samples: [{labels: '{alertname="SluiceQuorumLost"}', value: 1}]}

  - name: leaders on a node that is not scraped are no lost quorum
    interval: 1m
    input_series:
      - *n0
      - *up0
      - *shards
      - *leads1
      - {series: 'sluice_shard_replicas_leaderless{job="j", instance="0"}', values: 0x20}
      - &up2 {series: 'sluice_cluster_member_up{job="j", instance="0", member="n2", member_zone="c"}', values: 1x130}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - {expr: *firing, eval_time: 10m, exp_samples: [{labels: '{alertname="SluiceMetricsMissing"}', value: 1}]}

  - name: a slow link explains slow acknowledgements
    interval: 1m
    input_series:
      - *n0
      - *up0
      - *n2
      - *up2
      - {series: 'sluice_cluster_member_round_trip_seconds{job="j", instance="0", member="n2"}', values: 0.4x20}
      - &fast {series: 'sluice_broker_ack_latency_seconds_bucket{job="j", instance="0", le="0.5"}', values: 0+90x20}
      - &slow {series: 'sluice_broker_ack_latency_seconds_bucket{job="j", instance="0", le="4"}', values: 0+100x20}
      - &all {series: 'sluice_broker_ack_latency_seconds_bucket{job="j", instance="0", le="+Inf"}', values: 0+100x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 15m, exp_samples: [{labels: '{alertname="SluiceNetworkDegraded"}', value: 1}]}

  - name: slow acknowledgements; they end with the traffic
    interval: 1m
    input_series: [*n0, *up0, *fast, *slow, *all]
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - {expr: *firing, eval_time: 6m, exp_samples: [{labels: '{alertname="SluiceHighLatency"}', value: 1}]}
      - {expr: *firing, eval_time: 23m, exp_samples: []}

  - name: errors count from 5 %, across a restart; probes and mistakes of clients do not
    interval: 1m
    input_series:
      - *n0
      - *up0
      - {series: 'sluice_broker_publishes_total{job="j", instance="0", qos="1", outcome="applied"}', values: 0+100x13 100+100x10}
      - {series: 'sluice_broker_publishes_total{job="j", instance="0", qos="1", outcome="refused"}', values: 0+4x10 65+25x2 25+25x10}
      - {series: 'sluice_api_requests_total{job="j", instance="0", route="GET /readyz", code="503"}', values: 0+60x30}
      - {series: 'sluice_api_requests_total{job="j", instance="0", route="GET /api/v1/devices", code="404"}', values: 0+60x30}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: []}
      - {expr: *firing, eval_time: 17m, exp_samples: [{labels: '{alertname="SluiceHighErrorRate"}', value: 1}]}
    alert_rule_test:
      - eval_time: 20m
        alertname: SluiceHighErrorRate
        exp_alerts:
          - exp_labels: {cluster_id: c, kind: mqtt, severity: critical}
            exp_annotations:
              summary: 20% of MQTT publishes are failing.
              runbook_url: https://github.com/sluice-iot/sluice/blob/main/docs/runbooks/high-error-rate.md

  - name: one device that is refused now and then in an idle cluster is no alert
    interval: 1m
    input_series: [*n0, *up0, {series: 'sluice_broker_publishes_total{job="j", instance="0", qos="1", outcome="refused"}', values: 0+1x30}]
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: a database that is down explains backlog and failed queries
    interval: 1m
    input_series:
      - *n0
      - *up0
      - &applied {series: 'sluice_ingest_messages_total{job="j", instance="0", outcome="applied"}', values: 0+100x60}
      - &minute {series: 'sluice_shard_flush_interval_seconds{job="j", instance="0"}', values: 60x60}
      - &waiting {series: 'sluice_backlog_waiting_messages{job="j", instance="0"}', values: 0+100x30 2900-100x20}
      - {series: 'sluice_postgres_up{job="j", instance="0"}', values: 0x30}
      - {series: 'sluice_api_requests_total{job="j", instance="0", route="GET /api/v1/readings", code="503"}', values: 0+60x30}
    promql_expr_test:
      - {expr: *firing, eval_time: 25m, exp_samples: [{labels: '{alertname="SluiceDatabaseDown"}', value: 1}]}

  - name: a backlog alerts while it grows, not while it shrinks
    interval: 1m
    input_series: [*n0, *up0, *applied, *minute, *waiting]
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - {expr: *firing, eval_time: 25m, exp_samples: [{labels: '{alertname="SluiceBacklogGrowing"}', value: 1}]}
      - {expr: *firing, eval_time: 35m, exp_samples: []}

  - name: the same is nothing where flushes are half an hour apart
    interval: 1m
    input_series: [*n0, *up0, *applied, *waiting, {series: 'sluice_shard_flush_interval_seconds{job="j", instance="0"}', values: 1800x60}]
    promql_expr_test:
      - {expr: *firing, eval_time: 25m, exp_samples: []}

  - name: nor is a burst that waits for such a flush
    interval: 1m
    input_series:
      - *n0
      - *up0
      - {series: 'sluice_ingest_messages_total{job="j", instance="0", outcome="applied"}', values: 0 0 1000x40}
      - {series: 'sluice_backlog_waiting_messages{job="j", instance="0"}', values: 0 0 1000x40}
      - {series: 'sluice_shard_flush_interval_seconds{job="j", instance="0"}', values: 1800x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 25m, exp_samples: []}

  - name: a disk fills fast, stays low, and is full
    interval: 1m
    input_series:
      - *n0
      - *up0
      - {series: 'sluice_node_disk_size_bytes{job="j", instance="0"}', values: 1000x130}
      - {series: 'sluice_node_disk_free_bytes{job="j", instance="0"}', values: 140x9 900x9 900-10x59 300x50}
      - {series: 'sluice_wal_full{job="j", instance="0"}', values: 0x99 1x30}
      - {series: 'sluice_backlog_refusing{job="j", instance="0"}', values: 0x130}
    promql_expr_test:
      - expr: &causes 'count by (alertname, cause, severity) (ALERTS{alertstate="firing"})'
        eval_time: 5m
        exp_samples: [{labels: '{alertname="SluiceDiskFilling", cause="low", severity="warning"}', value: 1}]
      - {expr: *causes, eval_time: 65m, exp_samples: []}
      - {expr: *causes, eval_time: 85m, exp_samples: [{labels: '{alertname="SluiceDiskFilling", cause="fast", severity="warning"}', value: 1}]}
      - {expr: *causes, eval_time: 105m, exp_samples: [{labels: '{alertname="SluiceDiskFilling", cause="full", severity="critical"}', value: 1}]}

  - name: memory fills and is freed
    interval: 1m
    input_series:
      - *n0
      - *up0
      - {series: 'sluice_memory_level{job="j", instance="0"}', values: 1x9 2x9 0x9}
    promql_expr_test:
      - {expr: *causes, eval_time: 5m, exp_samples: [{labels: '{alertname="SluiceMemoryFilling", cause="low", severity="warning"}', value: 1}]}
      - {expr: *causes, eval_time: 15m, exp_samples: [{labels: '{alertname="SluiceMemoryFilling", cause="full", severity="critical"}', value: 1}]}
      - {expr: *causes, eval_time: 25m, exp_samples: []}

  - name: wal.max_mib and inodes run out on a large disk
    interval: 1m
    input_series:
      - *n0
      - *up0
      - {series: 'sluice_node_disk_size_bytes{job="j", instance="0"}', values: 1000x20}
      - {series: 'sluice_node_disk_free_bytes{job="j", instance="0"}', values: 900x20}
      - {series: 'sluice_backlog_budget_bytes{job="j", instance="0"}', values: 100x20}
      - {series: 'sluice_backlog_log_bytes{job="j", instance="0"}', values: 87x20}
      - {series: 'sluice_node_disk_free_inodes{job="j", instance="0"}', values: 5000x9 10x10}
    promql_expr_test:
      - {expr: *causes, eval_time: 5m, exp_samples: [{labels: '{alertname="SluiceDiskFilling", cause="low", severity="warning"}', value: 1}]}
      - {expr: *causes, eval_time: 15m, exp_samples: [{labels: '{alertname="SluiceDiskFilling", cause="inodes", severity="warning"}', value: 1}]}

  - name: a clock that is behind, although one scrape in three fails; its alarm is no second alert
    interval: 1m
    input_series:
      - *n0
      - *up0
      - {series: 'sluice_node_clock_offset_seconds{job="j", instance="0"}', values: -90 -90 stale -90 -90 stale -90x40}
      - &alarm {series: 'sluice_node_alarms{job="j", instance="0"}', values: 1x40}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: [&clock {labels: '{alertname="SluiceClockSkew"}', value: 1}]}
      - {expr: *firing, eval_time: 35m, exp_samples: [*clock]}

  - name: an alarm that nothing explains
    interval: 1m
    input_series: [*n0, *up0, *alarm]
    promql_expr_test:
      - {expr: *firing, eval_time: 29m, exp_samples: []}
      - {expr: *firing, eval_time: 30m, exp_samples: [{labels: '{alertname="SluiceStatusAlarm"}', value: 1}]}

  - name: a certificate alerts when its renewal is overdue, however short its life, and also when it has expired
    interval: 1m
    input_series:
      - *n0
      - *up0
      - {series: 'sluice_node_certificate_renewal_timestamp_seconds{job="j", instance="0", setting="mqtt.tls"}', values: 1200x40}
      - {series: 'sluice_node_certificate_expiry_timestamp_seconds{job="j", instance="0", setting="mqtt.tls"}', values: 1800x40}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}
      - {expr: *firing, eval_time: 26m, exp_samples: [{labels: '{alertname="SluiceCertificateExpiring"}', value: 1}]}
    alert_rule_test:
      - eval_time: 35m
        alertname: SluiceCertificateExpiring
        exp_alerts:
          - exp_labels: {cluster_id: c, node: n0, zone: a, setting: mqtt.tls, severity: critical}
            exp_annotations:
              summary: The certificate of mqtt.tls on n0 has expired.
              runbook_url: https://github.com/sluice-iot/sluice/blob/main/docs/runbooks/certificate-expiring.md

  - name: a slow rollout is nothing until it stands still, nor are its nodes without the metrics
    interval: 1m
    input_series:
      - *n0
      - *up0
      - *up2
      - {series: 'sluice_cluster_release_members{job="j", instance="0", version="v1"}', values: 9x4 8x9 7x9 6x40}
      - {series: 'sluice_cluster_release_members{job="j", instance="0", version="v2"}', values: _ _ _ _ _ 1x9 2x9 3x40}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[39m])', eval_time: 39m, exp_samples: []}
      - {expr: *firing, eval_time: 43m, exp_samples: [{labels: '{alertname="SluiceDeploymentFailed"}', value: 1}]}

  - name: three restarts are a change of the secret, four are too many
    interval: 1m
    input_series: [*n0, *up0, {series: 'sluice_node_start_timestamp_seconds{job="j", instance="0"}', values: 1x4 2x4 3x4 4x4 5x70}]
    promql_expr_test:
      - {expr: *firing, eval_time: 19m, exp_samples: []}
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="SluiceNodeRestarting"}', value: 1}]}
      - {expr: *firing, eval_time: 70m, exp_samples: []}

  - name: damage that was counted before the first scrape, of a target whose labels change
    interval: 1m
    input_series:
      - *n0
      - *up0
      - {series: 'sluice_node_damages_total{job="j", instance="0", kind="log", node="machine"}', values: 1x4}
      - {series: 'sluice_node_damages_total{job="j", instance="0", kind="log"}', values: _ _ _ _ _ 1x5}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: [{labels: '{alertname="SluiceDataDamaged"}', value: 1}]}

  - name: a critical alarm pages with its code, and a stopped node only after the time of a reboot
    interval: 1m
    input_series:
      - *n0
      - *up0
      - {series: 'sluice_cluster_alarm{job="j", instance="0", code="rows_lost", severity="critical"}', values: 1x8 stale}
      - {series: 'sluice_cluster_alarm{job="j", instance="0", code="clock_skew", severity="warning", subject="node/n0"}', values: 1x40}
      - {series: 'sluice_cluster_alarm{job="j", instance="0", code="node_down", severity="critical", subject="node/n1"}', values: 1x40}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: [{labels: '{alertname="SluiceCriticalAlarm"}', value: 1}]}
      - {expr: *firing, eval_time: 24m, exp_samples: []}
      - expr: count by (code, subject, severity) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples: [{labels: '{code="node_down", subject="node/n1", severity="critical"}', value: 1}]
