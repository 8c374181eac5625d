#!/bin/sh
set -e

case $1 in
remove) [ ! -d /run/systemd/system ] || systemctl daemon-reload || true ;;
purge)
	rm -f /etc/systemd/system/multi-user.target.wants/sluice-edge.service
	echo "sluice-edge: /var/lib/sluice-edge, /etc/sluice-edge and the sluice-edge user were kept: the queue may contain acknowledged data"
	;;
esac
