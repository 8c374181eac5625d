#!/usr/bin/env bash
# Precedes each step of each scenario. START is the beginning of the fleet's history and BEGAN that of the run, in seconds.
set -euo pipefail

sluice() { "$BINARY" "$@"; }
query() { sluice query --limit 0 --format csv "$@"; }
api() { curl -fsS --retry 5 ${SLUICE_TOKEN:+--oauth2-bearer "$SLUICE_TOKEN"} "$SLUICE_API/api/v1/$1" "${@:2}"; }
publish() { mosquitto_pub -h 127.0.0.1 -p "$MQTT_PORT" ${SLUICE_API_CA:+--cafile "$SLUICE_API_CA"} -q 1 "$@"; }
subscribe() { mosquitto_sub -h 127.0.0.1 -p "$MQTT_PORT" ${SLUICE_API_CA:+--cafile "$SLUICE_API_CA"} -q 1 "$@"; }

# prepare COMMAND...: a precondition, whose output is not compared
prepare() { "$@" >&2 || exit 99; }
store() { prepare api telemetry --data-binary @-; }

# within SECONDS COMMAND...: repeats it until it succeeds
within() {
	local end=$((SECONDS + $1))
	until "${@:2}" >&2; do
		((SECONDS < end)) || return 1
		sleep 0.5
	done
}
await() { prepare within 180 "$@"; }

# outcome LABEL COMMAND...: prints only its exit code
outcome() {
	local code=0
	"${@:2}" >&2 || code=$?
	echo "$1 exits with $code"
}
status() { echo "$1: $(curl -sS -o /dev/null -w '%{http_code}' "$SLUICE_API/api/v1/$1" "${@:2}")"; }

# message DEVICE TIME SENSORS [METADATA]
message() { printf '{"device_id":"%s","timestamp":%s,"sensors":{%s},"metadata":{%s}}\n' "$1" "$2" "$3" "${4:-}"; }
now() { message "$1" "$(date +%s%3N)" "$2" | store; }
series() { query "$1" | awk -F , 'NR > 1 { n[$2]++ } END { for (name in n) print name, n[name] }' | sort; }
has() { api "$1" | jq -e "$2"; }

promql() {
	curl -fsS "$SLUICE_API/prometheus/api/v1/query" -d time=2026-01-23T00:00:00Z --data-urlencode "query=$1" |
		jq -Sc '.data.result[] | [.metric, .value[1]]' | sort
}

# received DEVICE: the commands that it gets over MQTT. Actions keep their order, so that of the rule "barrier" is the last.
received() {
	now "$1" '"barrier":1'
	await has "commands?device=$1" 'any(.commands[]; .name == "barrier")'
	local count
	count=$(api "commands?device=$1" | jq '.commands | length')
	subscribe -i "$1" -t "\$aws/commands/things/$1/executions/+/request/#" -C "$count" -W 120 | jq -r "\"$1 receives \\(.name)\""
}

# alerts FILTER: without those that depend on the speed of the run
alerts() {
	sluice alert list --limit 0 --json | jq -c "select(.cause != \"missing data\" and (.past | not) and ($1)) | del(.id)" | sort
}
