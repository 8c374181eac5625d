#!/bin/sh
# Runs as root on a machine with the package, and prints the admin.token of the running node. $1 is the data directory, $2 the mode:
#
#   start   install the files that standard input has as a tar archive, and start or restart the node
#   keep    only compare those files, because the node serves clients
#   check   change nothing
set -eu
umask 077
data=$1
mode=$2
# The checksums of the installed files show which ones have been edited on the machine.
record=/etc/sluice/.installed

fail() {
	echo "$1" >&2
	exit 1
}

fail_with_log() {
	journalctl -u sluice -n 10 --no-pager -o cat >&2 || true
	fail "$1: see journalctl -u sluice"
}

checksum() { sha256sum <"$1" | cut -d ' ' -f 1; }

# replaceable FILE: whether the installed file has no edits that would be lost.
replaceable() {
	if [ "$mode" = keep ]; then
		return 1
	elif [ "$fresh" = true ] || [ ! -e "/etc/sluice/$1" ]; then
		return 0
	elif [ -e "$record" ]; then
		grep -qxF "$(checksum "/etc/sluice/$1") $1" "$record"
	elif grep -qs '"cluster_id": *"[^"]' "$data/node.json"; then
		return 1
	fi
}

install_files() {
	(cd "$new" && find . -type f) | while read -r file; do
		installed=/etc/sluice/$file
		if cmp -s "$new/$file" "$installed"; then
			:
		elif replaceable "$file"; then
			[ "$fresh" = true ] || echo "replacing /etc/sluice${file#.}" >&2
			mkdir -p "$(dirname "$installed")"
			cp "$new/$file" "$installed.new"
			mv "$installed.new" "$installed"
		else
			echo "warning: /etc/sluice${file#.} differs from your copy and was not replaced: update it on the machine, then restart the node" >&2
			continue
		fi
		echo "$(checksum "$installed") $file" >>"$record.new"
	done
	[ ! -e "$record" ] || cat "$record" >>"$record.new"
	sort -u "$record.new" >"$record"
	rm "$record.new"
}

if [ "$mode" != check ]; then
	new=$(mktemp -d)
	trap 'rm -rf "$new"' EXIT
	tar -x -f - -C "$new"
	[ -d /etc/sluice ] || fail "the sluice package is not installed"
	fresh=false
	if ! cmp -s "$new/node.pem" /etc/sluice/node.pem; then
		[ ! -e "$data/node.json" ] || fail "$data belongs to another node: nothing was changed on this machine. If that node is not needed, stop it and empty the directory"
		fresh=true
	fi
	install_files
	systemctl enable sluice >&2
fi
if [ "$mode" = start ]; then
	chown -R root:sluice /etc/sluice
	chmod -R u=rwX,g=rX,o= /etc/sluice
	systemctl stop sluice >&2
	rm -f "$data/admin.token" # every start writes a new one
	systemctl start sluice >&2 || fail_with_log "the node did not start"
fi
for _ in $(seq 120); do
	systemctl is-active --quiet sluice || fail_with_log "the node has stopped"
	if [ -s "$data/admin.token" ]; then
		[ "$mode" != check ] || [ "$(cat "$data/admin.token")" = "$(cat)" ] || fail_with_log "the node has restarted"
		cat "$data/admin.token"
		exit 0
	fi
	sleep 1
done
fail_with_log "the node has not started"
