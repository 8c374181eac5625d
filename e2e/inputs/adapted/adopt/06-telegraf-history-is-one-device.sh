#!/usr/bin/env bash
# History from Telegraf's MQTT input joins the live series through the installed mapping.
# shellcheck source=/dev/null
. "$INPUTS/adopt/lib.sh"
cluster 1 0
map '{topic: "site/{device}/state"}'
for value in 1 2 3; do
	echo "mqtt_consumer,host=collector,topic=site/m1/state temp=$value $((T0 - 600 + value * 60))000000000"
done >history.lp
echo "cpu,host=web1,cpu=cpu0 idle=9 ${T0}000000000" >servers.lp
must pub m1 site/m1/state '{"temp":4}'
sluice import history.lp --dry-run | grep -q -e --mapped || wrong "an import without the flag does not point to it"
sluice import history.lp --mapped || wrong "the import fails"
sluice import servers.lp >last 2>&1
is 9 values web1 || wrong "a server is no longer named by its host tag"
is 4 rows m1 --sensor temp || wrong "m1 has $(rows m1 --sensor temp) of its 4 readings"
right "history and live readings are one series"
