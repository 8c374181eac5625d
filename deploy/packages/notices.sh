#!/usr/bin/env bash
# notices.sh BINARY prints the licences and notices of Sluice, of Go and of every module in the binary. It fails if a module has none.
set -euo pipefail
export LC_ALL=C

# section TITLE DIRECTORY [OPTIONS OF find]. Subdirectories count, because modules embed code under other licences.
section() {
	local files file
	files=$(cd "${2:?the source of $1 is missing}" &&
		find . "${@:3}" -type f ! -name '*.go' ! -path '*/testdata/*' | grep -iE '/((un)?licen[cs]e|copying|notice|patents)[^/]*$' | sort) ||
		{ echo "$1 has no licence file in $2" >&2; exit 1; }
	while read -r file; do
		printf '\n======== %s: %s\n\n' "$1" "${file#./}"
		cat "$2/$file"
	done <<<"$files"
}

modules=$(go version -m "$1" | awk '$1 == "dep" { print $2 }')
cd "$(dirname "$0")/../.."
echo "This program contains the following software. The source of a module is available with: go mod download MODULE@VERSION"
section Sluice . -maxdepth 1
section Console internal/console/static/third_party
section Go "$(go env GOROOT)" -maxdepth 1
xargs go list -m -f '{{.Path}}@{{.Version}} {{.Dir}}' <<<"$modules" | while read -r module directory; do
	section "$module" "$directory"
done
