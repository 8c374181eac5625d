#!/usr/bin/env bash
# Prints the path of the binary of an earlier release, built from this repository's history into a cache.
#
#   bench/release.sh [--quick] [REVISION]     default: the release before; exit code 3 if the history lacks it
#
# The binary is static, as that of make build. With --quick it shares the libraries of go test, and its own packages are
# not optimized. That halves the time of the build, and makes it unfit for benchmarks.
# Every release names its predecessor here (docs/formats.md).
set -euo pipefail
name=sluice flags=(-trimpath) cgo=0
if [ "${1:-}" = --quick ]; then
	name=sluice-quick flags=('-gcflags=github.com/sluice-iot/sluice/...=-N -l -dwarf=false') cgo=$(go env CGO_ENABLED)
	shift
fi
revision=${1:-565e9ed6f114}
cache=${XDG_CACHE_HOME:-$HOME/.cache}/sluice/releases
cd "$(dirname "$0")/.."

if ! commit=$(git rev-parse --quiet --verify "$revision^{commit}" 2>/dev/null); then
	case $(git rev-parse --is-shallow-repository 2>/dev/null) in
	true) why="this clone is shallow: run git fetch --unshallow" ;;
	false) why="this clone does not have it: fetch it, or name another revision" ;;
	*) why="this is no clone: use one made by git clone" ;;
	esac
	echo "release $revision is built from the history, and $why" >&2
	exit 3
fi

binary=$cache/$commit/$name
if [ ! -x "$binary" ]; then
	mkdir -p "$cache/$commit"
	tree=$(mktemp -d "$cache/$commit/build.XXXXXX")
	trap 'rm -rf "$tree"' EXIT
	echo "building release $revision, once" >&2
	git archive "$commit" | tar -x -C "$tree"
	version=$(git describe --tags --always "$commit")
	(cd "$tree" && CGO_ENABLED=$cgo go build "${flags[@]}" -buildvcs=false -ldflags "-s -w -X main.version=$version" -o sluice ./cmd/sluice) >&2
	mv "$tree/sluice" "$binary"
fi
echo "$binary"
