#!/usr/bin/env bash
# npm-install.sh DIRECTORY...: installs the locked npm packages of each directory, unless they are up to date.
set -euo pipefail

for dir in "$@"; do
	[ "$dir/package-lock.json" -nt "$dir/node_modules/.package-lock.json" ] || continue
	echo "installing the npm packages of $dir"
	npm ci --prefix "$dir" --no-audit --no-fund --loglevel error >/dev/null
done
