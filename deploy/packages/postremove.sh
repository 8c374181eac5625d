#!/bin/sh
set -e

case $1 in
remove | purge | 0)
	[ ! -d /run/systemd/system ] || systemctl daemon-reload || true
	echo "sluice: /var/lib/sluice, /etc/sluice and the sluice user were kept: the directories contain acknowledged data and its keys"
	;;
esac
