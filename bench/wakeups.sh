#!/usr/bin/env bash
# Measures the peak rate of wake-ups of each named system: sluice, nats or mosquitto. Each of DEVICES (3,000) anonymous devices
# resumes its session with a will, subscribes to cmnd/ID/#, publishes and disconnects, ROUNDS (10) times. SOCKETS (1,000) do so at once.
#
#   SLUICE (bin/sluice) generates the load. NODE_BINARY (the same), NODES (3) and SHARDS (24) describe its cluster.
set -euo pipefail
sluice=${SLUICE:-bin/sluice}
port=${PORT:-25200}
work=$(mktemp -d)
servers=()

stop() {
	kill -INT "${servers[@]}" 2>/dev/null || true
	wait
	servers=()
}
trap 'stop; rm -rf "$work"' EXIT

await() {
	curl -sf -o /dev/null --retry 120 --retry-delay 1 --retry-all-errors "http://127.0.0.1:$1"
}

start_sluice() {
	count=${NODES:-3}
	"${NODE_BINARY:-$sluice}" dev --nodes "$count" --shards "${SHARDS:-24}" --data "$work/sluice" --mqtt-port "$port" --http-port $((port + 10)) &
	servers+=($!)
	for ((n = 0; n < count; n++)); do
		await $((port + 10 + n))/readyz
	done
}

start_nats() {
	count=3
	for n in 0 1 2; do
		cat >"$work/nats$n.conf" <<-CONFIG
			server_name: n$n
			listen: "127.0.0.1:$((port + 3 + n))"
			http: "127.0.0.1:$((port + 10 + n))"
			jetstream { store_dir: "$work/nats$n", sync_interval: always }
			cluster { name: bench, listen: "127.0.0.1:$((port + 6 + n))", routes: [$(seq -s , -f '"nats://127.0.0.1:%g"' $((port + 6)) $((port + 8)))] }
			mqtt { listen: "127.0.0.1:$((port + n))", stream_replicas: 3 }
		CONFIG
		nats-server -c "$work/nats$n.conf" &
		servers+=($!)
	done
	for n in 0 1 2; do
		await $((port + 10 + n))/healthz
	done
}

start_mosquitto() {
	count=1
	printf 'listener %d 127.0.0.1\nallow_anonymous true\nconnection_messages false\n' "$port" >"$work/mosquitto.conf"
	mosquitto -c "$work/mosquitto.conf" &
	servers+=($!)
	sleep 1
}

cat >"$work/fleet.yaml" <<YAML
devices: ${DEVICES:-3000}
groups: [{kind: sleeping, interval: 10ms, habits: [durable, will, commands]}]
YAML
for system in "$@"; do
	"start_$system" >"$work/log" 2>&1
	"$sluice" bench load run "$work/fleet.yaml" --mqtt-only --confirm --broker "$(seq -s , -f 127.0.0.1:%g "$port" $((port + count - 1)))" \
		--duration "${ROUNDS:-10}0ms" --sockets "${SOCKETS:-1000}" --timeout 30s --late-max 0s --json |
		jq -r --arg system "$system" --argjson schedule_ms "${ROUNDS:-10}0" \
			'.groups[0] | "\($system): \(.acknowledged / (.max_ms + $schedule_ms) * 1000 | round) wake-ups/s, \(.failed_attempts) failed attempts"'
	stop
done
