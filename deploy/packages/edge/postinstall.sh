#!/bin/sh
set -e
[ "$1" = configure ] || exit 0

getent group sluice-edge >/dev/null || groupadd --system sluice-edge
getent passwd sluice-edge >/dev/null ||
	useradd --system --gid sluice-edge --groups dialout --home-dir /var/lib/sluice-edge --no-create-home \
		--shell /usr/sbin/nologin --comment 'Sluice edge agent' sluice-edge

# enroll gives its files to the owner of this directory.
install -d -m 0700 -o sluice-edge -g sluice-edge /var/lib/sluice-edge
[ -e /etc/sluice-edge ] || install -d -m 0750 -g sluice-edge /etc/sluice-edge
if [ ! -e /etc/sluice-edge/edge.yaml ] && [ ! -L /etc/sluice-edge/edge.yaml ]; then
	install -m 0640 -g sluice-edge /usr/share/sluice-edge/edge.yaml /etc/sluice-edge/edge.yaml
fi

# $2 is the previous version. An upgrade leaves a disabled service alone.
if [ -z "${2:-}" ]; then
	systemctl --quiet enable sluice-edge || true
	echo "sluice-edge: to enroll this gateway, run as root the command that 'sluice gateway create' prints"
fi
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
	deb-systemd-invoke restart sluice-edge.service || true
fi
