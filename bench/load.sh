#!/usr/bin/env bash
# Runs "sluice bench load" from several processes against a new, closed cluster of three nodes on this machine.
#
#   bench/load.sh FLEET_FILE [FLAGS OF sluice bench load run]
#
#   SLUICE       the executable (bin/sluice); NODE_BINARY is another one for the nodes
#   OUT          directory for the reports and logs (bin/load); the nodes' data is there until the end
#   GENERATORS   number of processes (2)
#   KILL_AFTER   acknowledged messages after which a node gets SIGKILL (never); it starts again DOWN_FOR seconds later (30)
#   BALANCER=1   connect through HAProxy
#   MEMORY_GIB   memory of all nodes (14): each is configured with a third, and the run fails if their resident total exceeds it
#   SHARDS       (24)
#   PORT         the first of 20 ports (25100)
set -euo pipefail
fleet=$1
shift
sluice=${SLUICE:-bin/sluice}
out=${OUT:-bin/load}
port=${PORT:-25100}
generators=${GENERATORS:-2}
memory_max_mib=$((${MEMORY_GIB:-14} * 1024))
mkdir -p "$out"
work=$(realpath "$(mktemp -d "$out/cluster.XXXXXX")")
nodes=()
loads=()
results=()

cleanup() {
	local running
	mapfile -t running < <(jobs -p)
	disown -a
	kill -KILL "${running[@]}" "${nodes[@]}" 2>/dev/null || true
	sleep 1
	rm -rf "$work"
}
trap cleanup EXIT

# addresses OFFSET [SCHEME]: one kind of address of all nodes.
addresses() {
	seq -s , -f "${2:-}127.0.0.1:%g" $((port + $1)) $((port + $1 + 2))
}

start_node() {
	local at=$((port + $1))
	cat >"$work/n$1.yaml" <<-YAML
		node: {id: n$1, zone: z$1, data: "$work/data$1", memory_mib: $((memory_max_mib / 3))}
		cluster:
		  credentials: "$work/ca/n$1"
		  init_closed: true
		  listen: "127.0.0.1:$((at + 9))"
		  gossip: "127.0.0.1:$((at + 12))"
		  seeds: ["127.0.0.1:$((port + 12))"]
		mqtt: {listen: "127.0.0.1:$at", tls: {listen: "127.0.0.1:$((at + 3))"}}
		http: {listen: "127.0.0.1:$((at + 6))", tls: {enabled: true}, auth: {anonymous: none}}
		debug: {listen: "127.0.0.1:$((at + 15))"}
	YAML
	"${NODE_BINARY:-$sluice}" node --config "$work/n$1.yaml" >>"$out/node$1.log" 2>&1 &
	nodes[$1]=$!
	disown
}

await_node() {
	curl -sf -o /dev/null --cacert "$work/ca/ca.pem" --retry 600 --retry-delay 1 --retry-all-errors "https://127.0.0.1:$((port + 6 + $1))/$2"
}

# start_balancer OFFSET: HAProxy as in docs/getting-started/production.md.
start_balancer() {
	cat >"$work/haproxy.cfg" <<-CONFIG
		listen mqtt
		  bind 127.0.0.1:$((port + 18))
		  mode tcp
		  balance leastconn
		  option redispatch 1
		  option httpchk GET /readyz?scope=node
		  timeout connect 4s
		  timeout check 4s
		  timeout client 1h
		  timeout server 1h
		  default-server check check-ssl ca-file $work/ca/ca.pem inter 5s fall 2 rise 2 on-marked-down shutdown-sessions
	CONFIG
	for n in 0 1 2; do
		echo "  server n$n 127.0.0.1:$((port + $1 + n)) port $((port + 6 + n))"
	done >>"$work/haproxy.cfg"
	haproxy -db -f "$work/haproxy.cfg" >"$out/haproxy.log" 2>&1 &
}

resident_mib() {
	local pid pages total=0
	for pid in "${nodes[@]}"; do
		if read -r _ pages _ 2>/dev/null <"/proc/$pid/statm"; then
			total=$((total + pages))
		fi
	done
	echo $((total * page_bytes >> 20))
}

# acknowledged estimates the messages of all generators from the progress of the first.
acknowledged() {
	awk -v generators="$generators" '$2 == "running:" { n = $6 } END { printf "%d", n * generators }' "$out/generator0.log"
}

fail() {
	echo "FAILED: $*; the logs are in $out" >&2
	exit 1
}

page_bytes=$(getconf PAGESIZE)
"$sluice" cert init "$work/ca" --node n0/z0=127.0.0.1 --node n1/z1=127.0.0.1 --node n2/z2=127.0.0.1 >/dev/null
for n in 0 1 2; do
	: >"$out/node$n.log"
	start_node $n
done
await_node 0 healthz
api=(--api "$(addresses 6 https://)" --api-ca "$work/ca/ca.pem" --token-file "$work/data0/admin.token")
"$sluice" cluster init "${api[@]}" --shards "${SHARDS:-24}" --wait-for 3 >/dev/null
for n in 0 1 2; do
	await_node $n readyz
done
(umask 077 && "$sluice" token create load --role admin "${api[@]}" >"$work/token" 2>"$out/token.log")
api[-1]=$work/token
"$sluice" cluster security "${api[@]}"

listener=0
if grep -q '^tls: true' "$fleet"; then
	listener=3
	set -- --mqtt-ca "$work/ca/ca.pem" "$@"
fi
brokers=$(addresses $listener)
if [ -n "${BALANCER:-}" ]; then
	start_balancer $listener
	brokers=127.0.0.1:$((port + 18))
fi
for ((i = 0; i < generators; i++)); do
	results+=("$out/generator$i.json")
	: >"$out/generator$i.log"
	"$sluice" bench load run "$fleet" "${api[@]}" --broker "$brokers" --generators "$generators" --index $i --json "$@" \
		>"${results[i]}" 2>"$out/generator$i.log" &
	loads+=($!)
done
tail -f --pid "${loads[0]}" "$out/generator0.log" &

peak=0
fault=${KILL_AFTER:+planned}
due=0
while kill -0 "${loads[@]}" 2>/dev/null; do
	resident=$(resident_mib)
	peak=$((resident > peak ? resident : peak))
	[ "$(awk '/^MemAvailable/ { print $2 }' /proc/meminfo)" -gt 524288 ] || fail "the machine is out of memory, with $resident MiB in the nodes"
	if [ "$fault" = planned ] && (($(acknowledged) >= KILL_AFTER)); then
		echo "$(date +%T) killing n2; the nodes have $resident MiB"
		kill -KILL "${nodes[2]}"
		fault=killed
		due=$((SECONDS + ${DOWN_FOR:-30}))
	elif [ "$fault" = killed ] && ((SECONDS >= due)); then
		echo "$(date +%T) starting n2"
		start_node 2
		fault=
	fi
	sleep 1
done

echo "peak resident memory of all nodes: $peak MiB"
"$sluice" bench load merge "${results[@]}" --json >"$out/report.json" 2>/dev/null || true # the next command reports the error
"$sluice" bench load merge "${results[@]}" --html "$out/report.html" || fail "the load test did not pass"
[ -z "$fault" ] || fail "the test ended before the node was killed and restarted"
for pid in "${nodes[@]}"; do
	kill -0 "$pid" || fail "a node has crashed"
done
((peak <= memory_max_mib)) || fail "the nodes used more than $memory_max_mib MiB"
echo "PASSED: $out/report.html"
