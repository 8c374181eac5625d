#!/usr/bin/env bash
# Two closed clusters of the earlier release, with PostgreSQL. Before the step "restart", each gets the binary TARGET, which is
# the later release for one of them. The operator changes no setting for the upgrade.
# Three days ago, so that the times of readings are not masked.
hour=$((BEGAN / 3600 * 3600 - 72 * 3600))

sql() { psql -XAt -v ON_ERROR_STOP=1 "$DATABASE" -c "$1"; }
flushed() { await has ledger '.totals.pending == 0'; }
setting() { printf -- '---\nkind: %s\nname: %s\nspec: %s\n' "$@"; }
as() { publish -i "$1" -u "$1" -P "$(cat "$1.token")" "${@:2}"; }
values() { echo "$1 has $(api "devices/$1/readings?sensor=$2" | jq -c '[.readings[].value]')"; }

# hourly FROM ARGUMENT...: the results of a query over one hour
hourly() { query "${@:2}" --from "$1" --to $(($1 + 3600)) --step 1h | awk -F , 'NR > 1 { print $NF }' | xargs; }

# commanded DEVICE: its commands. Actions keep their order, so that of the rule "barrier" is the last.
commanded() {
	now "$1" '"barrier":1'
	await has "commands?device=$1" 'any(.commands[]; .name == "barrier")'
	api "commands?device=$1" | jq -r ".commands[] | \"$1 gets \\(.name)\"" | sort
}

# freezer DEVICE MINUTES: a week with three defrost cycles a day. It has been warming to 20 degrees for so many minutes.
freezer() {
	jq -nc --arg id "$1" --argjson failed "$2" --argjson now "$BEGAN" '
		range(7 * 1440; -1; -5) |
		(if . < $failed then 20 - 38 * ((. - $failed) / 60 | exp) else -18 + (. / 7 | sin) + (if . % 480 < 20 then 6 else 0 end) end) as $value |
		{device_id: $id, timestamp: ($now - 60 * .), sensors: {air: (100 * $value + 30 * (. * . | sin) | round / 100)}}' | store
}

# paged DEVICE KIND
paged() { jq -se "any(.[].alerts[]; .device_id == \"$1\" and .kind == \"$2\" and .status == \"firing\")" notifications; }

# pipeline THRESHOLD: a deployment from Git, which loses no data or access, and sends no command
pipeline() {
	setting rule overflow "{condition: depth > $1, on_open: {command: drain}}" >rule.yaml
	outcome 'unchanged settings' sluice apply -f settings.yaml
	outcome 'a new threshold' sluice apply -f rule.yaml
	outcome 'a ready mapping' sluice mapping set --ready tasmota
}

# access VALUE: the oven reports it. Other clients must not.
access() {
	outcome 'the own topic' as oven -t devices/oven/telemetry -m "{\"sensors\":{\"heat\":$1}}"
	outcome 'a mapped topic' as oven -t plant/oven/state -m "{\"heat\":$1.5}"
	outcome 'another device' as lamp -t devices/oven/telemetry -m '{"sensors":{"heat":-1}}'
	outcome 'an anonymous device' publish -i oven -t devices/oven/telemetry -m '{"sensors":{"heat":-2}}'
	status devices
	status devices --oauth2-bearer "$(cat viewer.token)"
	status telemetry --oauth2-bearer "$(cat viewer.token)" -d '{"device_id":"oven","sensors":{"heat":-3}}'
	api 'devices/oven/readings?sensor=heat' | jq -r '.readings[] | "oven has \(.value)"'
}

## settings before the upgrade
for device in oven lamp; do sluice device register $device --token >$device.token; done
sluice token create viewer --role viewer >viewer.token
{
	setting group freezers '{devices: [freezer-failed, freezer-healthy]}'
	setting mapping plant '{rules: [{topic: "plant/{device}/state"}]}'
	setting rule barrier '{condition: barrier > 0, severity: 90, on_open: {command: barrier}}'
	setting rule smoke '{condition: smoke > 0, severity: 90}'
} >settings.yaml
prepare sluice apply -f settings.yaml
echo "rules: [{allow: publish, topics: 'plant/\${device}/state'}]" >policy.yaml
prepare sluice policy set site policy.yaml
prepare sluice notify set webhook on-call --to "$WEBHOOK" --severity critical
prepare sluice rule set tank-full 'level > 90' --on-open-command close-valve
prepare sluice cluster security close --confirm
pipeline 90

## readings before the upgrade
for i in {0..4}; do
	phases="\"energy{phase=1}\":$((100 + i)),\"energy{phase=2}\":$((100 + i)),\"energy{phase=3}\":$((100 + i))"
	message meter $((hour + 600 * i)) "\"energy\":$((300 + 3 * i)),$phases" '"site":"oslo"'
	message mixer $((hour + 600 * i)) "\"flow\":$i.5,\"mode\":\"STEP$i\"" '"site":"paris"'
done | store
now well '"depth":10'
now tank '"level{probe=a}":50'
now hall '"smoke":1'
as oven -t devices/oven/telemetry -m '{"sensors":{"heat":1}}'
await paged hall rule
flushed

## upgrade check
prepare "$TARGET" cluster upgrade check

## restart
values mixer flow

## access during the upgrade
access 2

## pipeline during the upgrade
pipeline 91

## end of the upgrade
await sluice cluster upgrade
# A shard has the new level when it has a setting that was saved afterwards.
prepare sluice anomalies range unused --min=0 --max=1
await has anomalies/settings '.behind | length == 0'

## access after the upgrade
access 3

## pipeline after the upgrade
pipeline 92

## stored totals after the upgrade
echo "the site used $(hourly $hour meter --by site --sensor energy --agg increase) kWh"
query meter --sensor energy --step all --agg increase | cut -d , -f 2-

## null after the upgrade
{
	message pump $hour '"running":1,"bar":2'
	for i in {1..59}; do message pump $((hour + 60 * i)) '"running":null,"bar":2'; done
} | store
echo "the pump ran for $(hourly $hour pump --sensor running --agg duration:1) s"

## commands after the upgrade
now tank '"level{probe=a}":95'
now basin '"level":95'
now cistern '"level":50,"level{probe=a}":95'
now well '"depth":95'
for device in tank basin cistern well; do commanded $device; done

## notifications after the upgrade
freezer freezer-healthy 0
freezer freezer-failed 360
await has 'alerts?device=freezer-failed&open=true' '.alerts | length > 0'
now hall '"smoke":0'
# Notifications keep their order within a device.
for device in freezer-failed freezer-healthy hall; do now $device '"barrier":1'; done
for device in freezer-failed freezer-healthy hall; do
	await jq -se "any(.[].alerts[]; .device_id == \"$device\" and .rule == \"barrier\")" notifications
	if paged $device detector >&2; then echo "$device pages"; fi
done
jq -c '.alerts[] | select(.rule == "smoke") | del(.id, .url)' notifications | uniq

## SQL after the upgrade
message mixer $((hour + 3600)) '"flow":9,"mode":"IDLE"' '"site":"rome"' | store
flushed
devices="device_id in ('meter', 'mixer', 'pump')"
sql "select to_json(t) from telemetry t where $devices order by device_id, sensor, time" | jq -c '.score |= type'
sql "select to_json(t) from telemetry_states t where $devices order by device_id, sensor, time"
sql "select to_json(t) from telemetry_1h t where $devices order by device_id, sensor, time"
sql "select device_id, attributes from devices where $devices order by 1"
sql "select device_id, attribute, value from device_changes where $devices order by 1, 2, changed"
sql "select sensor, cause, severity, value, closed is null from anomalies where device_id = 'hall' order by opened"

## SQL columns after the upgrade
sql "select jsonb_object_agg(table_name || '.' || column_name, data_type) from information_schema.columns
	where table_name in ('telemetry', 'telemetry_marked', 'telemetry_states', 'telemetry_rollups', 'telemetry_1m', 'telemetry_1h',
		'devices', 'device_changes', 'anomalies', 'dead_letters', 'flush_watermarks') group by table_name order by table_name"
