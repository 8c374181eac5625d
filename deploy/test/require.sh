#!/usr/bin/env bash
# require.sh STEP PREREQUISITE...: succeeds if this machine has every prerequisite. Otherwise it reports the first
# missing one and fails. A prerequisite is one of the names below, or a program.
set -euo pipefail

has() { command -v "$1" >/dev/null; }

for prerequisite in "${@:2}"; do
	case $prerequisite in
	apt)
		has apt-get && { [ "$(id -u)" = 0 ] || has sudo; } && continue
		reason="needs apt-get, and root or sudo"
		;;
	cgo)
		read -r compiler _ < <(go env CC)
		has "$compiler" && continue
		reason="needs a C compiler ($compiler)"
		;;
	clone)
		git rev-parse --git-dir >/dev/null 2>&1 && continue
		reason="needs a Git clone"
		;;
	namespaces)
		[ "$(id -u)" = 0 ] && unshare --mount --net --pid --fork --mount-proc true 2>/dev/null && continue
		reason="needs root on Linux, with permission to create namespaces"
		;;
	nodejs)
		has npm && node -e 'process.exit(parseInt(process.versions.node) >= 26 ? 0 : 1)' 2>/dev/null && continue
		reason="needs Node.js 26 or later, and npm"
		;;
	*)
		has "$prerequisite" && continue
		reason="needs $prerequisite"
		;;
	esac
	"$(dirname "$0")/missing.sh" "$1" "$reason"
	exit 1
done
