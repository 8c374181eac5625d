#!/usr/bin/env bash
# Runs the program in WRAPPED, and makes its `cluster init` wait for three nodes.
# Some cases initialize the cluster after a fixed delay, which is too short on a busy machine.
if [ "${1:-} ${2:-}" = "cluster init" ]; then
	exec "$WRAPPED" "$@" --wait-for 3 --timeout 2m
fi
exec "$WRAPPED" "$@"
