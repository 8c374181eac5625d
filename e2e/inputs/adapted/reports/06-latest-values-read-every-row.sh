#!/usr/bin/env bash
# Once the nodes have listed the series, telemetry_latest reads at most a tenth of the rows.
# shellcheck source=/dev/null
. "$INPUTS/reports/lib.sh"
timescale
cluster 1 0
fleet 50 $((T0 - 1000)) 1 1000
stored 200000
must is -infinity sql "select before from sluice_series_scan"
sql "analyze telemetry"
must is 200 sql "select count(*) from telemetry_latest"
count='[.. | objects | select(has("Relation Name")) | (."Actual Rows" + (."Rows Removed by Filter" // 0)) * ."Actual Loops"] | add | floor'
rows=$(sql "explain (analyze, format json) select * from telemetry_latest" | jq "$count")
((rows <= 20000)) || wrong "200 latest values read $rows rows of 200,000"
right "200 latest values read $rows rows"
