#!/usr/bin/env bash
# missing.sh STEP REASON: reports a step that cannot run on this machine, and adds it to the summary of make test.
# Fails if CI is set. Go tests use internal/testing/testenv instead.
set -euo pipefail

if [ -n "${CI:-}" ]; then
	echo "FAIL: $1: $2 (required because CI is set)" >&2
	exit 1
fi
echo "NOT RUN: $1: $2" | tee -a "${SKIPPED_STEPS:-/dev/null}" >&2
