#!/usr/bin/env bash
# tmpfs.sh COMMAND...: runs a command with TMPDIR in memory, if the machine has room for that.
# A killed process loses the same data on any file system, and power loss is simulated, so
# waiting for a real disk only costs time. A TMPDIR that is already set is kept.
set -euo pipefail

min_kib=$((6 << 20))

usable() {
	[ -z "${TMPDIR:-}" ] && [ -w /dev/shm ] &&
		! grep -q '^[^ ]* /dev/shm .*noexec' /proc/mounts &&
		[ "$(df -Pk /dev/shm | awk 'NR == 2 { print $4 }')" -ge "$min_kib" ] &&
		[ "$(awk '/^MemAvailable/ { print $2 }' /proc/meminfo)" -ge $((2 * min_kib)) ]
}

usable || exec "$@"
dir=$(mktemp -d /dev/shm/sluice.XXX)
trap 'rm -rf "$dir" || true' EXIT
chmod 1777 "$dir" # as root, PostgreSQL runs under another user
TMPDIR=$dir "$@"
