#!/usr/bin/env bash
# A rule with --no-data reports a lost probe, a lost device and a clock that has jumped ahead, and no healthy device.
# shellcheck source=/dev/null
. "$INPUTS/known/lib.sh"
cluster 1 0
on_call
declare_sensor temperature 'type: measurement, interval: 2s'
must sluice rule set warm 'temperature > -15' --severity 80 --no-data 1m
now only-door '"door":false'
for round in {1..60}; do
	time=$(date +%s)
	{
		at stays-cold "$time" '"temperature":-20'
		if ((round <= 10)); then
			for device in no-probe no-power summer-time; do
				at $device "$time" '"temperature":-20,"door":false'
			done
		else
			at no-probe "$time" '"temperature":null,"door":false'
			at summer-time $((time + 3600)) '"temperature":8'
		fi
	} | store
	sleep 2
done
paged 'stays-cold\|only-door' && wrong "a healthy device was reported"
for device in no-probe no-power summer-time; do
	paged $device || wrong "no receiver has heard of $device"
done
right "all three were reported"
