#!/usr/bin/env bash
# Meters with their own user names and random client IDs are learned by user name, and can reconnect once logins are required.
# shellcheck source=/dev/null
. "$INPUTS/adopt/lib.sh"
cluster 1 0
must sluice device logins learn-users
allow '{for: {identity: "*"}, allow: [connect, publish, subscribe], clients: "*", topics: "site/#"}'
report() { pub "$1" "site/$1/temp" 1 -u "$2" -P "${3:-$2}-secret"; }
for meter in m1 m2 m3; do
	listen "esp-$RANDOM" "$PORT" "site/$meter/set" -u $meter -P $meter-secret
done
must report s1 fleet
must report s2 fleet
sluice device logins required || wrong "the fleet cannot be secured"
for meter in m1 m2 m3; do
	report "esp-$RANDOM" $meter || wrong "$meter cannot reconnect"
done
report s2 fleet || wrong "a shared user name no longer works"
report "esp-$RANDOM" m1 m2 2>last && wrong "another meter's password works"
right "all meters reconnect"
