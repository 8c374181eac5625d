# Recording and alert rules for Sluice: docs/guides/monitoring.md. Prometheus 2.34 or later, a scrape at least every minute.
#
# Load them once. They find every cluster that this Prometheus scrapes by sluice_node_info, whatever job and labels its targets have.
# They are one group because each rule reads what those above it have just written. An alert that another one explains stays
# quiet while that fires (ALERTS), so that one fault is one alert. Tests shorten the durations in [ranges], after offset and after for.
groups:
  - name: sluice
    rules:
      # Which node a target is. Where the target has a label of the same name, Prometheus has renamed the node's own.
      # Joins with it drop those labels first (max without): while somebody changes them, a target has its series twice.
      - record: instance:sluice_node:info
        expr: |
          topk by (job, instance) (1, max by (job, instance, cluster_id, node, zone) (
            label_replace(label_replace(label_replace(last_over_time(sluice_node_info[2m]),
              "node", "$1", "exported_node", "(.+)"), "zone", "$1", "exported_zone", "(.+)"), "cluster_id", "$1", "exported_cluster_id", "(.+)")
          ))
      - record: node:sluice_node:scraped
        expr: max by (cluster_id, node, zone) (instance:sluice_node:info{cluster_id!=""} and on (job, instance) sluice_node_info)
      - record: cluster:sluice_node_scraped:count
        expr: count by (cluster_id) (node:sluice_node:scraped)

      # A node is lost if most of those that can be asked say so: one that is cut off says it of all others.
      - record: node:sluice_member_up:majority
        expr: |
          avg by (cluster_id, node, zone) (label_replace(label_replace(
            sluice_cluster_member_up * on (job, instance) group_left (cluster_id) instance:sluice_node:info,
            "node", "$1", "member", "(.+)"), "zone", "$1", "member_zone", "(.+)"
          )) >= bool 0.5
      - record: zone:sluice_member_up:sum
        expr: sum by (cluster_id, zone) (node:sluice_member_up:majority)
      - record: node:sluice_member:unscraped
        expr: node:sluice_member_up:majority == 1 unless on (cluster_id, node) node:sluice_node:scraped
      - record: version:sluice_release_members:max
        expr: max by (cluster_id, version) (sluice_cluster_release_members * on (job, instance) group_left (cluster_id) instance:sluice_node:info)
      # From node to member, neither of which is lost.
      - record: link:sluice_round_trip_seconds:max
        expr: |
          max by (cluster_id, node, member) (max without (node, zone) (sluice_cluster_member_round_trip_seconds)
            * on (job, instance) group_left (cluster_id, node) instance:sluice_node:info)
          and on (cluster_id, node) node:sluice_member_up:majority == 1
          and on (cluster_id, member) label_replace(node:sluice_member_up:majority == 1, "member", "$1", "node", "(.+)")

      - record: node:sluice_shards_led:max
        expr: max by (cluster_id, node, zone) (max without (node, zone) (sluice_shard_replicas_leading) * on (job, instance) group_left (cluster_id, node, zone) instance:sluice_node:info)
      - record: cluster:sluice_shards_leaderless:count
        expr: |
          clamp_min(
            max by (cluster_id) (sluice_cluster_shards * on (job, instance) group_left (cluster_id) instance:sluice_node:info)
            - sum by (cluster_id) (node:sluice_shards_led:max), 0)

      - record: node_outcome:sluice_messages:rate
        expr: |
          max by (cluster_id, node, zone, outcome) (
            max without (node, zone) (rate(sluice_ingest_messages_total[2m]))
            * on (job, instance) group_left (cluster_id, node, zone) instance:sluice_node:info)
      # Answers to MQTT publishes, to messages over HTTP, and to HTTP requests other than probes.
      - record: node_kind_outcome:sluice_answers:rate
        expr: |
          sum by (cluster_id, node, zone, kind, outcome) (max without (node, zone) (
            label_replace(rate(sluice_broker_publishes_total[2m]), "kind", "mqtt", "", "")
            or label_replace(rate(sluice_api_messages_total[2m]), "kind", "http", "", "")
            or label_replace(label_replace(rate(sluice_api_requests_total{route!~".*/(healthz|readyz|startupz|metrics)"}[2m]),
              "kind", "request", "", ""), "outcome", "${1}xx", "code", "(.)..")
          ) * on (job, instance) group_left (cluster_id, node, zone) instance:sluice_node:info)
      - record: kind:sluice_errors:ratio
        expr: |
          sum by (cluster_id, kind) (node_kind_outcome:sluice_answers:rate{outcome=~"refused|unknown|5xx"} and on (cluster_id, node) node:sluice_member_up:majority == 1)
          / (sum by (cluster_id, kind) (node_kind_outcome:sluice_answers:rate and on (cluster_id, node) node:sluice_member_up:majority == 1) > 0)
      # "> 0" leaves out the NaN of a node without traffic.
      - record: node_step:sluice_latency_seconds:p99
        expr: |
          max by (cluster_id, node, zone, step) (max without (node, zone) (
            label_replace(histogram_quantile(0.99, rate(sluice_broker_ack_latency_seconds_bucket[2m])), "step", "ack", "", "")
            or label_replace(histogram_quantile(0.99, rate(sluice_ingest_commit_seconds_bucket[2m])), "step", "commit", "", "")
          ) * on (job, instance) group_left (cluster_id, node, zone) instance:sluice_node:info > 0)
      - record: node:sluice_sync_seconds:mean
        expr: |
          max by (cluster_id, node, zone) (
            max without (node, zone) (rate(sluice_wal_fsync_duration_seconds_sum[2m]) / rate(sluice_wal_fsync_duration_seconds_count[2m]))
            * on (job, instance) group_left (cluster_id, node, zone) instance:sluice_node:info > 0)

      - record: cluster:sluice_backlog_messages:sum
        expr: |
          sum by (cluster_id) (max by (cluster_id, node) (
            max without (node, zone) (last_over_time(sluice_backlog_waiting_messages[1m]))
            * on (job, instance) group_left (cluster_id, node) instance:sluice_node:info))
      - record: cluster:sluice_flush_interval_seconds:max
        expr: max by (cluster_id) (sluice_shard_flush_interval_seconds * on (job, instance) group_left (cluster_id) instance:sluice_node:info)
      # 1 if as much waits as has come in ten minutes, or in two flush intervals if they are longer.
      - record: cluster:sluice_backlog_intake:ratio
        expr: |
          cluster:sluice_backlog_messages:sum
          / clamp_min(sum by (cluster_id) (max by (cluster_id, node) (
            max without (node, zone) (increase(sluice_ingest_messages_total{outcome="applied"}[10m]))
            * on (job, instance) group_left (cluster_id, node) instance:sluice_node:info)), 1)
          / clamp_min(cluster:sluice_flush_interval_seconds:max / 300, 1)
      # Of the disk, or of wal.max_mib if the log has used more of that.
      - record: node:sluice_disk_used:ratio
        expr: |
          max by (cluster_id, node, zone) (max without (node, zone) (
            label_replace(1 - last_over_time(sluice_node_disk_free_bytes[2m]) / last_over_time(sluice_node_disk_size_bytes[2m]), "of", "disk", "", "")
            or last_over_time(sluice_backlog_log_bytes[2m]) / (last_over_time(sluice_backlog_budget_bytes[2m]) > 0)
          ) * on (job, instance) group_left (cluster_id, node, zone) instance:sluice_node:info >= 0)

      - alert: SluiceDown
        expr: |
          last_over_time(cluster:sluice_node_scraped:count[1d]) unless cluster:sluice_node_scraped:count
          or absent(last_over_time(cluster:sluice_node_scraped:count[1d]))
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: Prometheus cannot scrape any node of the cluster.
          runbook_url: https://github.com/sluice-iot/sluice/blob/main/docs/runbooks/down.md

      # A leader that is not scraped is not counted, so then the replicas have to miss one, too.
      - alert: SluiceQuorumLost
        expr: |
          cluster:sluice_shards_leaderless:count > 0 unless on (cluster_id) (
            count by (cluster_id) (node:sluice_member:unscraped)
            and sum by (cluster_id) (sluice_shard_replicas_leaderless * on (job, instance) group_left (cluster_id) instance:sluice_node:info) == 0
          )
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} shards have no leader: messages from their devices are not acknowledged."
          runbook_url: https://github.com/sluice-iot/sluice/blob/main/docs/runbooks/quorum-lost.md

      # A zone of one node is a lost node at first: that is how a reboot looks.
      - alert: SluiceZoneLost
        expr: |
          zone:sluice_member_up:sum == 0
          and (count by (cluster_id, zone) (node:sluice_member_up:majority) > 1 or max_over_time(zone:sluice_member_up:sum[20m]) == 0)
          unless on (cluster_id) ALERTS{alertname="SluiceQuorumLost", alertstate="firing"}
        for: 4m
        labels: {severity: critical}
        annotations:
          summary: "Zone {{ $labels.zone }} is down: one more failure will make shards unavailable."
          runbook_url: https://github.com/sluice-iot/sluice/blob/main/docs/runbooks/zone-lost.md

      - alert: SluiceNodeLost
        expr: |
          node:sluice_member_up:majority == 0
          unless on (cluster_id, zone) ALERTS{alertname="SluiceZoneLost", alertstate="firing"}
          unless on (cluster_id) ALERTS{alertname="SluiceQuorumLost", alertstate="firing"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The other nodes cannot reach {{ $labels.node }}.
          runbook_url: https://github.com/sluice-iot/sluice/blob/main/docs/runbooks/node-lost.md

      # Not by process_start_time_seconds, which also changes when the clock is set.
      - alert: SluiceNodeRestarting
        expr: |
          max by (cluster_id, node, zone) (
            max without (node, zone) (changes(sluice_node_start_timestamp_seconds[1h]))
            * on (job, instance) group_left (cluster_id, node, zone) instance:sluice_node:info) >= 4
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} has restarted {{ $value }} times within an hour."
          runbook_url: https://github.com/sluice-iot/sluice/blob/main/docs/runbooks/node-restarting.md

      - alert: SluiceNetworkDegraded
        expr: |
          count by (cluster_id) (link:sluice_round_trip_seconds:max > 0.25)
          unless on (cluster_id) ALERTS{alertname="SluiceQuorumLost", alertstate="firing"}
        for: 4m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} connections between running nodes are down or have a round-trip time above 250 ms."
          runbook_url: https://github.com/sluice-iot/sluice/blob/main/docs/runbooks/network-degraded.md

      - alert: SluiceDatabaseDown
        expr: |
          count by (cluster_id) (max by (cluster_id, node) (
            max without (node, zone) (last_over_time(sluice_postgres_up[1m]))
            * on (job, instance) group_left (cluster_id, node) instance:sluice_node:info) == 0)
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} nodes cannot use the database: rows are buffered in the log and queries fail."
          runbook_url: https://github.com/sluice-iot/sluice/blob/main/docs/runbooks/database-down.md

      # With a long flush interval, an hour at most, a burst rightly waits although nothing else comes.
      - alert: SluiceBacklogGrowing
        expr: |
          cluster:sluice_backlog_messages:sum >= cluster:sluice_backlog_messages:sum offset 5m
          and cluster:sluice_backlog_intake:ratio >= 1
          unless (cluster:sluice_flush_interval_seconds:max > 300 and min_over_time(cluster:sluice_backlog_messages:sum[70m]) == 0)
          unless on (cluster_id) ALERTS{alertname=~"SluiceDatabaseDown|SluiceQuorumLost|SluiceDiskFilling", alertstate="firing", severity="critical"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} messages are waiting for the store, which is more than ten minutes behind and not catching up."
          runbook_url: https://github.com/sluice-iot/sluice/blob/main/docs/runbooks/backlog-growing.md

      # The first cause that applies. "fast": the last hour has taken a quarter of what is left.
      - alert: SluiceDiskFilling
        expr: |
          max by (cluster_id, node, zone, cause) (max without (node, zone) (
            label_replace(max_over_time(sluice_wal_full[1m]) + max_over_time(sluice_backlog_refusing[1m]) > 0, "cause", "full", "", "")
            or on (job, instance) label_replace(last_over_time(sluice_node_disk_free_inodes[2m]) < 1000, "cause", "inodes", "", "")
            or on (job, instance) label_replace(
              last_over_time(sluice_node_disk_free_bytes[2m]) < 0.4 * sluice_node_disk_size_bytes
              and sluice_node_disk_free_bytes < 4 * (sluice_node_disk_free_bytes offset 1h - sluice_node_disk_free_bytes), "cause", "fast", "", "")
          ) * on (job, instance) group_left (cluster_id, node, zone) instance:sluice_node:info)
          or on (cluster_id, node) label_replace(node:sluice_disk_used:ratio > 0.85, "cause", "low", "", "")
        for: 2m
        labels:
          severity: '{{ if eq $labels.cause "full" }}critical{{ else }}warning{{ end }}'
        annotations:
          summary: >-
            The disk of {{ $labels.node }} {{ if eq $labels.cause "full" }}has no space for the log{{ else if eq $labels.cause "inodes" }}has almost no inodes
            left{{ else if eq $labels.cause "fast" }}will be full within four hours{{ else }}is {{ $value | humanizePercentage }} used{{ end }}.
          runbook_url: https://github.com/sluice-iot/sluice/blob/main/docs/runbooks/disk-filling.md

      - alert: SluiceMemoryFilling
        expr: |
          max by (cluster_id, node, zone, cause) (max without (node, zone) (
            label_replace(max_over_time(sluice_memory_level[1m]) > 1, "cause", "full", "", "")
            or on (job, instance) label_replace(max_over_time(sluice_memory_level[1m]) > 0, "cause", "low", "", "")
          ) * on (job, instance) group_left (cluster_id, node, zone) instance:sluice_node:info)
        for: 2m
        labels:
          severity: '{{ if eq $labels.cause "full" }}critical{{ else }}warning{{ end }}'
        annotations:
          summary: >-
            {{ $labels.node }} is near its memory limit{{ if eq $labels.cause "full" }}, so its shards refuse new devices{{ end }}.
          runbook_url: https://github.com/sluice-iot/sluice/blob/main/docs/runbooks/memory-filling.md

      # Not increase(): damage that is found at a start is counted before the first scrape.
      - alert: SluiceDataDamaged
        expr: |
          max by (cluster_id, node, zone, kind) (
            max without (node, zone) (last_over_time(sluice_node_damages_total[2m]))
            * on (job, instance) group_left (cluster_id, node, zone) instance:sluice_node:info) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} has found a damaged {{ $labels.kind }} on its disk."
          runbook_url: https://github.com/sluice-iot/sluice/blob/main/docs/runbooks/data-damaged.md

      - alert: SluiceClockSkew
        expr: |
          max by (cluster_id, node, zone) (
            max without (node, zone) (abs(last_over_time(sluice_node_clock_offset_seconds[2m])))
            * on (job, instance) group_left (cluster_id, node, zone) instance:sluice_node:info) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The system clock of {{ $labels.node }} is off by {{ $value | humanizeDuration }}.
          runbook_url: https://github.com/sluice-iot/sluice/blob/main/docs/runbooks/clock-skew.md

      - alert: SluiceCertificateExpiring
        expr: |
          min by (cluster_id, node, zone, setting) (max without (node, zone) (
            last_over_time(sluice_node_certificate_expiry_timestamp_seconds[2m]) - time()
            and last_over_time(sluice_node_certificate_renewal_timestamp_seconds[2m]) < time()
          ) * on (job, instance) group_left (cluster_id, node, zone) instance:sluice_node:info)
        for: 5m
        labels:
          severity: "{{ if lt $value 86400.0 }}critical{{ else }}warning{{ end }}"
        annotations:
          summary: >-
            The certificate of {{ $labels.setting }} on {{ $labels.node }} {{ if gt $value 0.0 }}expires in {{ $value | humanizeDuration }}{{ else }}has expired{{ end }}.
          runbook_url: https://github.com/sluice-iot/sluice/blob/main/docs/runbooks/certificate-expiring.md

      # However long a rollout takes, it changes a node every few minutes.
      - alert: SluiceDeploymentFailed
        expr: |
          count by (cluster_id) (version:sluice_release_members:max) > 1
          unless count by (cluster_id) (changes(version:sluice_release_members:max[15m]) > 0)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: The nodes are running {{ $value }} different versions, and the upgrade has made no progress for 15 minutes.
          runbook_url: https://github.com/sluice-iot/sluice/blob/main/docs/runbooks/failed-deployment.md

      - alert: SluiceHighErrorRate
        expr: |
          kind:sluice_errors:ratio > 0.05
          and sum by (cluster_id, kind) (node_kind_outcome:sluice_answers:rate{outcome=~"refused|unknown|5xx"}) > 0.1
          unless on (cluster_id) ALERTS{alertname="SluiceQuorumLost", alertstate="firing"}
          unless on (cluster_id) count by (cluster_id) (ALERTS{alertname="SluiceDiskFilling", alertstate="firing", cause="full"}) > 1
          unless on (cluster_id, kind) label_replace(ALERTS{alertname="SluiceDatabaseDown", alertstate="firing"}, "kind", "request", "", "")
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $value | humanizePercentage }} of {{ if eq $labels.kind "mqtt" }}MQTT publishes{{ else if eq $labels.kind "http" }}messages over
            HTTP{{ else }}HTTP requests{{ end }} are failing.
          runbook_url: https://github.com/sluice-iot/sluice/blob/main/docs/runbooks/high-error-rate.md

      # A slow disk counts although leaders leave it: with one more, or a lost node, everybody waits for it.
      - alert: SluiceHighLatency
        expr: |
          (
            label_replace(max by (cluster_id, node, zone) (node_step:sluice_latency_seconds:p99) > 1, "step", "ack", "", "")
            or label_replace(node:sluice_sync_seconds:mean > 0.1, "step", "sync", "", "")
          )
          and on (cluster_id, node) node:sluice_member_up:majority == 1
          unless on (cluster_id) ALERTS{alertname=~"SluiceQuorumLost|SluiceNetworkDegraded", alertstate="firing"}
          unless on (cluster_id) count by (cluster_id) (ALERTS{alertname="SluiceDiskFilling", alertstate="firing", cause="full"}) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ if eq $labels.step "ack" }}The p99 acknowledgement latency{{ else }}The log sync latency{{ end }} on {{ $labels.node }} is {{ $value | humanizeDuration }}.
          runbook_url: https://github.com/sluice-iot/sluice/blob/main/docs/runbooks/high-latency.md

      # Nodes of a release without sluice_node_info are no news during an upgrade.
      - alert: SluiceMetricsMissing
        expr: |
          node:sluice_member:unscraped unless on (cluster_id) count by (cluster_id) (version:sluice_release_members:max) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} is running, but Prometheus does not scrape it: most alerts cannot fire for it."
          runbook_url: https://github.com/sluice-iot/sluice/blob/main/docs/runbooks/metrics-missing.md

      - record: code_subject:sluice_critical_alarm:max
        expr: |
          max by (cluster_id, code, subject) (
            last_over_time(sluice_cluster_alarm{severity="critical"}[1m])
            * on (job, instance) group_left (cluster_id) instance:sluice_node:info)

      # A node that is down gets the time of a reboot first, as in SluiceZoneLost.
      - alert: SluiceCriticalAlarm
        expr: |
          code_subject:sluice_critical_alarm:max
          unless (code_subject:sluice_critical_alarm:max{code="node_down"} unless code_subject:sluice_critical_alarm:max offset 20m)
          unless (code_subject:sluice_critical_alarm:max{code=~"quorum_lost|shards_leaderless|node_down|zone_lost|audit_failing"}
            and on (cluster_id) ALERTS{alertname="SluiceQuorumLost", alertstate="firing"})
          unless (code_subject:sluice_critical_alarm:max{code=~"node_down|zone_lost"}
            and on (cluster_id) ALERTS{alertname="SluiceZoneLost", alertstate="firing"})
          unless (code_subject:sluice_critical_alarm:max{code="database_down"}
            and on (cluster_id) ALERTS{alertname="SluiceDatabaseDown", alertstate="firing"})
          unless (code_subject:sluice_critical_alarm:max{code=~"disk_full|telemetry_rejected"}
            and on (cluster_id) ALERTS{alertname="SluiceDiskFilling", alertstate="firing", severity="critical"})
          unless (code_subject:sluice_critical_alarm:max{code="disk_filling"}
            and on (cluster_id) ALERTS{alertname="SluiceDiskFilling", alertstate="firing"})
          unless (code_subject:sluice_critical_alarm:max{code="growth_refused"}
            and on (cluster_id) ALERTS{alertname="SluiceMemoryFilling", alertstate="firing", severity="critical"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The cluster has the critical alarm {{ $labels.code }}{{ with $labels.subject }} for {{ . }}{{ end }}."
          runbook_url: https://github.com/sluice-iot/sluice/blob/main/docs/runbooks/critical-alarm.md

      # Whatever else a node has to say: archive, webhook, settings, a twin.
      - alert: SluiceStatusAlarm
        expr: |
          max by (cluster_id, node, zone) (
            max without (node, zone) (last_over_time(sluice_node_alarms[2m]))
            * on (job, instance) group_left (cluster_id, node, zone) instance:sluice_node:info) > 0
          unless on (cluster_id, node) ALERTS{alertname=~"Sluice(NodeLost|DiskFilling|DataDamaged|ClockSkew|CertificateExpiring)", alertstate="firing"}
          unless on (cluster_id) ALERTS{alertname=~"Sluice(QuorumLost|ZoneLost|DatabaseDown|BacklogGrowing|MemoryFilling)", alertstate="firing"}
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} has {{ $value }} alarms in sluice status."
          runbook_url: https://github.com/sluice-iot/sluice/blob/main/docs/runbooks/status-alarm.md
