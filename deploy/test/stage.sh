#!/usr/bin/env bash
# stage.sh TITLE COMMAND...: runs a stage of make ci, and appends its elapsed and CPU time to the file STAGE_TIMES.
set -euo pipefail

printf '\n=== %s %s\n' "$(date +%T)" "$1"
TIMEFORMAT="$(printf '%-36s' "$1") %0R s elapsed, %0U s user, %0S s system"
status=0
{ time "${@:2}" 2>&9 9>&- || status=$?; } 9>&2 2>>"$STAGE_TIMES"
[ $status = 0 ] || echo "$1: FAILED" >>"$STAGE_TIMES"
exit $status
