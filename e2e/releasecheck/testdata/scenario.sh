#!/usr/bin/env bash
# A new, open cluster of each release, with the embedded store.
# Each "## NAME" is a step, which runs in a new shell after lib.sh and this preamble. See ../doc.go.
days=(--from 2026-01-22 --to 2026-01-24)

typed_file() {
	echo key,ts,long_v,dbl_v
	for i in {1..20}; do
		echo "level,$((START + 60 * i)),,$i.5"
		echo "starts,$((START + 60 * i)),$i,"
	done
}

## rules
prepare sluice rule set barrier 'barrier > 0' --on-open-command barrier
prepare sluice rule set warm 'temperature > -15' --for 10m --clear 'temperature < -17' --devices 'id like "freezer-*"'
prepare sluice rule set busy 'power > 4.2' --severity 80 --devices 'attributes.model = "meter"'
api rules | jq -c '.rules[]'

## a fault of a whole model
prepare subscribe -c -i desk -t 'anomalies/#' -E
prepare sluice anomalies range celsius --min=-40 --max=125
await has anomalies/settings '.behind | length == 0'
for value in 20 999; do
	for device in {1..60}; do
		message "x1-$device" "$((BEGAN - 60 + value / 100))" "\"celsius\":$value" '"model":"x1"'
	done | store
done

## ingest over HTTP
split -l 2000 fleet.ndjson part-
for part in part-*; do
	api telemetry --data-binary "@$part" | jq -c '{received, quarantined, accepted: (.applied + .duplicate)}'
done
curl -sS -w '%{http_code}\n' "$SLUICE_API/write?precision=s" --data-binary @fleet.lines
await has ledger '.totals.pending == 0'

## stored readings
sluice export --include text,bad --attributes site,model | cut -d , -f 1-4,7-

## export columns
sluice export --sensor level --to 2026-01-22T01:00:00Z
sluice export door-1 --include text,bad --to 2026-01-22T01:00:00Z
api 'export?devices=tank-1&attributes=site&to=2026-01-22T01:00:00Z'

## devices
sluice device list --where 'attributes.site = "paris"' --json | jq -c '[.id, .attributes]'
api devices/meter-main | jq -c 'del(.health, .anomalies)'
api 'latest?devices=freezer-1,door-1,sim-00007' | jq -c '.readings[]'

## readings
query door-1 --to 2026-01-22T03:00:00Z
sluice query freezer-1 tank-1 --order desc --limit 5 --json

## buckets
query --where 'id like "sim-*"' --step 1d "${days[@]}"
query freezer-1 --step 1d --tz Europe/Berlin --agg min,max,count,first,p50,p99
api 'devices/tank-1/readings?step=12h' | jq -c '.buckets[]'

## counters
query --where 'id like "*"' --sensor kwh --step 1d --agg increase "${days[@]}"

## durations
query --where 'id like "*"' --sensor running --step 1d --agg duration:on,share:on,twa "${days[@]}"

## gaps
for fill in null previous linear 0; do
	query tank-1 --from 2026-01-22T11:00:00Z --to 2026-01-22T14:00:00Z --step 1h --agg avg --fill "$fill"
done

## totals and rankings
query --by site --sensor temperature --step 1d --agg avg,count "${days[@]}"
query --by site,model --sensor kwh --step all --agg increase "${days[@]}"
query --top 5 --sensor temperature --step 1d --agg max "${days[@]}"

## integrals and attribute history
query --by site --attributes-at reading --sensor power --step 1d --agg integral --max-hold 4h "${days[@]}"

## PromQL
promql 'power'
promql 'avg by (site) (avg_over_time(temperature[12h]))'
promql 'topk(3, increase(kwh[1d]))'
promql 'sum by (fleet) (fuel)'
promql 'count by (instance) (humidity)'

## alerts of rules
alerts '.rule'

## alerts of detectors
alerts '.rule | not'

## rule test
sluice rule test 'temperature > -15' --for 10m --devices 'id like "freezer-*"' "${days[@]}" --json | jq -c .

## ingest over MQTT
publish -t devices/valve/telemetry -m "{\"timestamp\":$START,\"sensors\":{\"open\":true,\"flow\":{\"in\":1.5},\"mode\":\"AUTO\"}}"
publish -t devices/valve/telemetry -m 'no telemetry'
query valve --include text
api quarantine?device=valve | jq -c '.. | objects | select(.topic) | {device_id, topic, payload}'

## retained messages and sessions
publish -r -t site/config -m retained
subscribe -t 'site/#' -v -C 1 -W 120
subscribe -c -i valve -t devices/valve/commands -E
publish -t devices/valve/commands -m queued
subscribe -c -i valve -t devices/valve/commands -v -C 1 -W 120

## shadows
topic=\$aws/things/lamp/shadow/update
subscribe -c -i lamp -t "$topic/delta" -E
publish -t "$topic" -m '{"state":{"desired":{"on":true,"dim":5},"reported":{"dim":5}}}'
subscribe -c -i lamp -t "$topic/delta" -C 1 -W 120 | jq -c '[.state, .version]'

## commands of operators
prepare sluice command send gate --name open --id first
prepare sluice command send gate --name close --id second
received gate
publish -t "\$aws/commands/things/gate/executions/first/response/json" -m '{"status":"SUCCEEDED"}'
publish -t "\$aws/commands/things/gate/executions/second/response/json" -m '{"status":"FAILED"}'
outcome success sluice command show first --wait 60s
outcome failure sluice command show second --wait 60s

## commands with hysteresis
prepare sluice rule set full 'fill > 90' --clear 'fill < 60' --on-open-command close --on-clear-command open
for value in 50 95 70 96 40; do now silo "\"fill\":$value"; done
received silo

## commands for a backlog
message old-silo "$START" '"fill":95' | store
received old-silo

## commands for planned values
prepare sluice rule set expensive 'price > 100' --on-open-command switch-off
now heater '"price":40'
message heater $((BEGAN + 18 * 3600)) '"price":140' | store
received heater

## commands for a wrong clock
message boiler $((BEGAN + 6 * 3600)) '"price":140' | store
alerts '.device_id == "boiler"'
received boiler

## commands for tagged series
prepare sluice rule set overheated 'heat > 50' --on-open-command shut-down
now cabinet '"heat":21,"heat{part=cpu}":64'
alerts '.device_id == "cabinet"'
received cabinet

## commands for an expression
sluice rule set spread 'supply - return > 8' --on-open-command throttle >&2
now pipe '"supply{loop=1}":60,"return{loop=1}":40'
received pipe
sluice alert list --rule spread --json | jq -c 'del(.id)'

## import of new series
typed_file >typed.csv
printf 'Time;Flow (l/s);Pump\n22.01.2026 10:00;1,5;on\n22.01.2026 10:10;2,5;off\n' >wide.csv
outcome typed sluice import typed.csv --state none --device-id new-tank --map key=@sensor
outcome wide sluice import wide.csv --state none --device-id station --time-zone Europe/Berlin
series new-tank
query station --include text

## import into existing series
message old-tank "$START" '"level.dbl_v":1' | store
outcome import sluice import typed.csv --state none --device-id old-tank --map key=@sensor
series old-tank

## export of a changed state
message mixer "$START" '"flow":1,"mode":"RUN"' '"site":"oslo"' | store
message mixer $((START + 10)) '"flow":0,"mode":"IDLE"' | store
sluice export --where 'id = "mixer"' --include text | sed -n 1p

## totals with expired readings
for device in press-a press-b; do
	for i in {0..59}; do message $device $((START + 60 * i)) '"on":1,"load":'$((i % 7 + 1)) '"site":"oslo"'; done
done | store
prepare sluice group add short press-a
prepare sluice retention set --group short --keep 7d --confirm
await has devices/press-a/readings '.readings | length == 0'
hour=(--sensor load --from "$START" --to $((START + 3600)) --step 1h)
query --by site "${hour[@]}" --agg count
outcome total query --by site "${hour[@]}" --agg duration:1
outcome ranking query --top 1 "${hour[@]}" --agg duration:1
outcome list query --where 'id like "press-*"' "${hour[@]}" --agg duration:1
status 'readings?by=site&sensor=load&step=1h&agg=duration:1'

## expired states
query --by site --sensor on --from "$START" --to $((START + 3600)) --step 1h --agg duration:1

## deletions
outcome range sluice device delete-readings freezer-3 --sensor temperature --from 2026-01-23T01:00:00Z --to 2026-01-23T01:00:01Z --confirm
query freezer-3 --step all --agg max,count

## declared sensors
echo '{kind: sensor, name: litres, spec: {sensor: litres, type: lifetime_counter, error_codes: [65535]}}' >litres.yaml
prepare sluice apply -f litres.yaml
minute=0
for value in 10 12 65535 15; do message tap $((START + 60 * minute++)) "\"litres\":$value"; done | store
query tap --step 1d --agg increase "${days[@]}"

## errors
outcome 'an unknown command' sluice nonsense
outcome 'an unknown device' sluice device show nobody
outcome 'an unknown attribute' query --by nothing --step all
outcome 'an invalid rule' sluice rule set broken 'a >'
outcome 'invalid PromQL' sluice promql 'sum('
outcome 'a missing file' sluice import missing.csv
status devices/nobody
status devices/nobody/readings
status 'devices/tank-1/readings?step=never'
status 'export?devices=nobody'
status telemetry -d 'no telemetry'

## alert topics
collect() {
	subscribe -c -i desk -t 'anomalies/#' -W 3 -v >>events || true
	grep -q '^anomalies/model:x1 ' events
}
await collect
sed -nE 's/^(anomalies\/(x1-[0-9]+|model:x1|silo)) .*"event":"(opened|closed)".*/\1 \3/p' events | sort -u
