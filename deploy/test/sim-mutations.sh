#!/usr/bin/env bash
# Removes each of the broker's safeguards in turn (package mutate), and fails unless the simulation notices.
set -euo pipefail
cd "$(dirname "$0")/../../internal/testing/simcluster"
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
go test -vet=off -tags mutations -c -o "$dir/simulation" .
status=0

# check MUTATION TEST: TEST is the scenario of that bug, which runs beside the random faults.
check() {
	MUTATION=$1 "$dir/simulation" -test.run "^($2|TestBrokerKeepsItsPromises)$" >"$dir/log" 2>&1 || true
	local found
	found=$(sed -n 's/^--- FAIL: \([A-Za-z]*\).*/\1/p' "$dir/log" | paste -sd ' ')
	echo "$1: ${found:-NOT FOUND}"
	[[ $found == *"$2"* ]] || status=1
}

check unfenced-publish TestOldPublishNeverFollowsTheNextConnection
check attach-after-will TestConnectionEndsWithItsWill
check unknown-is-empty TestStartingNodeDoesNotAssumeThatNobodySubscribes
check silent-drop TestSubscriberIsClosedAfterAnOverflowDuringAPause
check unfenced-request TestOldShadowUpdateNeverFollowsTheNextConnection
check late-connect TestOldConnectChangesNothing
exit $status
