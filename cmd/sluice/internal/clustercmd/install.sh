#!/bin/sh
# Runs as root on a machine with the package. Standard input is the node's directory as a tar archive; $1 is its data directory.
set -eu
umask 077
new=$(mktemp -d)
trap 'rm -rf "$new"' EXIT
tar -x -f - -C "$new"
if [ ! -d /etc/sluice ]; then
	echo "the sluice package is not installed" >&2
	exit 1
fi
if [ ! -e "$1/node.json" ]; then
	cp -R "$new/." /etc/sluice/
	chown -R root:sluice /etc/sluice
	chmod -R u=rwX,g=rX,o= /etc/sluice
elif ! cmp -s "$new/node.pem" /etc/sluice/node.pem; then
	echo "$1 belongs to another node: nothing was changed on this machine" >&2
	exit 1
else
	find "$new" -type f | while read -r file; do
		installed=/etc/sluice${file#"$new"}
		if ! cmp -s "$file" "$installed"; then
			echo "warning: $installed differs from your copy and was not replaced: update it on the machine, then restart the node" >&2
		fi
	done
fi
systemctl enable --now sluice >&2
for _ in $(seq 120); do
	if [ -s "$1/admin.token" ]; then
		cat "$1/admin.token"
		exit 0
	fi
	sleep 1
done
echo "the node has not started: see journalctl -u sluice" >&2
exit 1
