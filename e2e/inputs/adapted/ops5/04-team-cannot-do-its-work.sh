#!/usr/bin/env bash
# An operator with --manage does the everyday work on one group, and neither sees nor changes another team's device.
# shellcheck source=/dev/null
. "$INPUTS/ops5/lib.sh"
task() {
	as north "$@" >last 2>&1 || wrong "$*: $(tail -1 last)"
	grep -q foreign last && wrong "$* shows the other team's device"
}
closed
now n1 '"temperature":4'
now foreign '"temperature":5'
must sluice group add north n1
setting git/all.yaml dashboard Plant '{panels: [{title: Temperature, promql: temperature, period: 1h}]}'
setting git/all.yaml rule warm '{condition: temperature > 3}'
must apply -f git --owner platform
token north --role operator --group north --manage
setting team/rule.yaml rule north-warm "{condition: temperature > 9, devices: 'group = \"north\"'}"

task curl -fsSm 30 "$SLUICE_API/dashboards/Plant"
task sluice rule show warm
task sluice trace n1
task sluice quarantine list --device n1
task sluice notify silence add --group north --for 1h
task sluice device attributes set n1 room=4
task sluice device register n1 --token
task sluice apply -f team --owner north

as north sluice device attributes set foreign fleet.group=north 2>last && wrong "the team can take another team's device"
as north sluice rule set all 'temperature > 0' --on-open-command stop 2>last && sleep 5
[ -z "$(commands foreign)" ] || wrong "the team's rule sends commands to another team's device"
right "the team can do all its tasks"
