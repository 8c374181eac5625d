#!/usr/bin/env bash
# An empty selector, as from an unset variable in a pipeline, does not extend a rule's command to all devices.
# shellcheck source=/dev/null
. "$INPUTS/ops4/lib.sh"
render() {
	rm -rf git
	setting git/rules.yaml rule full "{condition: level > 90, devices: '$1', on_open: {command: close-valve}}"
}
cluster 1 0
for device in pilot tank-{1..5}; do
	now "$device" '"level":95'
done
render 'id = "pilot"'
must apply -f git --confirm
must is 1 firing
render ''
apply -f git --confirm && wrong "apply accepts the empty selector"
for device in tank-{1..5}; do
	now "$device" '"level":96'
done
sleep 5
for device in tank-{1..5}; do
	[ -z "$(commands "$device")" ] || wrong "$device got a command"
done
right "no other device got the command"
