#!/usr/bin/env bash
# summary.sh DIRECTORY: lists the slowest tests, the skipped and failed tests, and the skipped steps of make test.
set -euo pipefail
shopt -s nullglob

logs=("$1"/*.json)
if [ ${#logs[@]} -gt 0 ]; then
	PATH=$(deploy/tools.sh gotestsum):$PATH
	printf '\n=== Slowest tests (full logs in %s)\n' "$1"
	cat "${logs[@]}" | gotestsum tool slowest --num 10
	gotestsum --format none --raw-command -- cat "${logs[@]}" | sed -e '/^$/d' -e '/^DONE/d' -e '/^=== [A-Z][a-z]*$/{x;p;x;}'
fi
printf '\n=== Skipped steps\n'
cat "$1/skipped-steps" 2>/dev/null || echo none
