#!/usr/bin/env bash
# summary.sh DIRECTORY: lists the slowest tests, the skipped and failed tests, and the skipped steps of make test.
set -euo pipefail
shopt -s nullglob

logs=("$1"/*.json)
if [ ${#logs[@]} -gt 0 ]; then
	PATH=$(deploy/tools.sh gotestsum):$PATH
	printf '\n=== Slowest tests (full logs in %s)\n' "$1"
	cat "${logs[@]}" | gotestsum tool slowest --num 10
	gotestsum --format none --raw-command -- cat "${logs[@]}" | sed -e '/^DONE/d' -e '/^=== [A-Z][a-z]*$/s/.*/\n&\n/' |
		awk -v RS= '!/deferred to make test-all/ { print (/^=== [A-Z][a-z]*$/ ? "\n" : "") $0 }'
fi
printf '\n=== Skipped steps\n'
cat "$1/skipped-steps" 2>/dev/null || echo none
if [ -s "$1/deferred" ] && [ ! -e "$1/test-deferred.json" ]; then
	printf '\nmake test-all adds %d deferred tests, the other end-to-end tests, linters, the race detector and deployment.\n' "$(wc -l <"$1/deferred")"
fi
