#!/usr/bin/env bash
# A nightly import continues the series that e31e947 created, and gives new series the names of 1.0.
# shellcheck source=/dev/null
. "$INPUTS/outside3/lib.sh"
cluster 1 0
store < <(at old "$OLD" '"level.dbl_v":0.5,"starts.long_v":0')
echo key,ts,long_v,dbl_v >night.csv
for i in {1..20}; do
	echo "level,$((OLD + i * 60)),,$i.5"
	echo "starts,$((OLD + i * 60)),$i,"
done >>night.csv
for device in old new; do
	sluice import night.csv --state none --device-id $device --map key=@sensor >out 2>&1 || wrong "$(tail -1 out)"
done
series() { sluice query "$1" --limit 0 --format csv | tail -n +2 | cut -d , -f 2 | sort | uniq -c | xargs; }
is "21 level.dbl_v 21 starts.long_v" series old || wrong "the existing device has $(series old)"
is "20 level 20 starts" series new || wrong "the new device has $(series new)"
right "existing series continue, and new ones have plain names"
