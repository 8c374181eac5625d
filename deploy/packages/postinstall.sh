#!/bin/sh
# Neither starts nor restarts the node: upgrades of two machines at once would take the quorum away.
set -e

getent group sluice >/dev/null || groupadd --system sluice
getent passwd sluice >/dev/null ||
	useradd --system --gid sluice --home-dir /var/lib/sluice --no-create-home --shell /usr/sbin/nologin --comment Sluice sluice

[ -e /etc/sluice ] || install -d -m 0750 -g sluice /etc/sluice
if [ ! -e /etc/sluice/sluice.yaml ] && [ ! -L /etc/sluice/sluice.yaml ]; then
	install -m 0640 -g sluice /usr/share/sluice/sluice.yaml /etc/sluice/sluice.yaml
	echo "sluice: write /etc/sluice/sluice.yaml, or copy a directory created by 'sluice cert init' there; then: systemctl enable --now sluice"
fi

for old in /usr/local/bin/sluice /etc/systemd/system/sluice.service; do
	[ ! -f "$old" ] || [ -L "$old" ] || echo "sluice: $old is used instead of the packaged file: remove it" >&2
done

if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
	if systemctl is-active --quiet sluice; then
		echo "sluice: the node is still running the previous binary; restart one node at a time: systemctl restart sluice"
	fi
fi
