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

# token FILE [VALUE]: an API token of the nodes, which a value from .env replaces
token() {
	password "$1" 65532
	[ -z "${2:-}" ] || printf '%s' "$2" >"$1"
	chmod 0400 "$1"
}

token admin-token "${ADMIN_TOKEN:-}"
token viewer-token "${VIEWER_TOKEN:-}"
tee grafana-token <viewer-token >prometheus
chown 65534 prometheus
chown 472 grafana-token
sync
