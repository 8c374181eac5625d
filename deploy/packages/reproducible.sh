#!/usr/bin/env bash
# Behind make reproducible: builds what is shipped from two clones of HEAD and compares the bytes. The second has another
# directory, umask, time zone, language and settings of Go, and an empty build cache: it compiles everything anew.
set -euo pipefail
cd "$(dirname "$0")/../.."

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
[ -z "$(git status --porcelain)" ] || echo "uncommitted changes are not included in this check" >&2

# build DIRECTORY UMASK VARIABLE=VALUE...
build() (
	umask "$2"
	git clone -q --no-checkout . "$1"
	git -C "$1" checkout -q --detach "$(git rev-parse HEAD)"
	env "${@:3}" make -s -C "$1" DIST=bin/dist image packages sbom >&2
	cd "$1/bin/dist" && sha256sum -- *
)

build "$work/a" 022 TZ=UTC LC_ALL=C >"$work/first"
build "$work/some other/place" 077 TZ=Asia/Kathmandu LC_ALL=C.UTF-8 GOCACHE="$work/cache" GOAMD64=v2 CGO_ENABLED=1 GOFLAGS=-tags=mutations >"$work/second"
diff "$work/first" "$work/second" || { echo "NOT REPRODUCIBLE: these files differ between two builds" >&2; exit 1; }
cat "$work/first"
echo "both builds are identical"
