#!/usr/bin/env bash
# Compares "sluice bench plan" with a load test of each fleet file, and fails if the busiest node's CPU or memory differs by
# more than 30%. The plan's constants assume an otherwise idle machine.
set -euo pipefail
sluice=${SLUICE:-bin/sluice}
out=${OUT:-bin/load}
status=0
for fleet in "$@"; do
	result=$out/$(basename "$fleet" .yaml)
	OUT=$result GENERATORS=1 "$(dirname "$0")/load.sh" "$fleet" --duration "${DURATION:-2m}" >/dev/null
	"$sluice" bench plan --fleet "$fleet" --shards "${SHARDS:-24}" --json >"$result/plan.json"
	jq -r --arg fleet "$fleet" --slurpfile run "$result/report.json" '
		def compare(name; planned; measured):
			(planned / measured * 100 - 100 | round) as $error
			| "\(if $error | fabs > 30 then "FAILED" else "passed" end)  \($fleet): \(planned | round) \(name) planned, \(measured | round) measured (\($error)%)";
		compare("millicores"; .node.cores_busy * 1000; [$run[0].nodes[].busy_cores] | max * 1000),
		compare("MiB"; [.node.memory_bytes_used[].value] | add / 1048576; [$run[0].nodes[].memory_peak_bytes] | max / 1048576)
	' "$result/plan.json" | tee "$result/comparison.txt"
	if grep -q FAILED "$result/comparison.txt"; then
		status=1
	fi
done
exit $status
