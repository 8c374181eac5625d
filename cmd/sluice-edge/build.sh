#!/usr/bin/env bash
# build.sh OUTPUT [VERSION]: builds the agent as it is shipped. The Makefile, releases and tests all use this script.
#
# A plain go build exceeds the agent's limit of 20 MB. Functions are therefore aligned to 8 bytes instead of 32, and nothing
# is inlined in the two large libraries that only read the configuration and Protobuf schemas.
set -euo pipefail

output=${1:?usage: build.sh OUTPUT [VERSION]}
[[ $output = /* ]] || output=$PWD/$output
cd "$(dirname "$0")"
exec "${GO:-go}" build \
	-gcflags='google.golang.org/protobuf/internal/impl=-l -dwarf=false' \
	-gcflags='github.com/goccy/go-yaml/...=-l -dwarf=false' \
	-ldflags "-s -w -funcalign=8 ${2:+-X main.version=$2}" \
	-o "$output" .
