#!/bin/sh
# Makes the passwords of compose.yaml, once. Each can be read by the user of its container and by the database, which sets it.
set -eu
cd /run/passwords
umask 077

# password FILE UID [PREFIX]
password() {
	[ ! -s "$1" ] || return 0
	printf '%s%s' "${3:-}" "$(od -An -N16 -tx1 /dev/urandom | tr -d ' \n')" >"$1.new"
	chown "$2:$(id -g postgres)" "$1.new"
	chmod 0440 "$1.new"
	mv "$1.new" "$1"
}

password postgres 0
password sluice 65532 '*:*:*:sluice:' # a line of .pgpass
password grafana 472
password grafana-admin 472

# The API token of Prometheus and Grafana. An open cluster ignores it.
printf '%s' "${VIEWER_TOKEN:-none}" | tee grafana-token >prometheus
chown 65534 prometheus
chown 472 grafana-token
sync
