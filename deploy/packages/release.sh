#!/usr/bin/env bash
# release.sh binary|image|packages|sbom: one of the things that are shipped, into DIST. Behind the make targets of the same
# names, which set DIST, ARCH, IMAGE, VERSION and REVISION. The bytes depend on the commit and its tags alone.
# edge-binary and edge-package build the edge agent, for which ARCH may also be armv7.
set -euo pipefail
cd "$(dirname "$0")/../.."

: "${DIST:?}" "${ARCH:?}" "${VERSION:?}"
export BINARY=$DIST/sluice-$ARCH
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || echo 1)}

# pinned COMMAND...: runs it with the Go of go.mod, whatever this machine has and has set.
pinned() {
	GOTOOLCHAIN=go$(awk '$1 == "go" { print $2 }' go.mod) GOFLAGS='-mod=readonly -trimpath -gcflags=all=-dwarf=false -buildvcs=false' GOWORK=off \
		CGO_ENABLED=0 GOAMD64=v1 GOARM64=v8.0 GOARM=7 GOEXPERIMENT='' GOFIPS140=off GO=go "$@"
}

go_pinned() { pinned go "$@"; }

# package_version: VERSION so that dpkg and rpm order it rightly: 1.2.3~rc.1 < 1.2.3 < 1.2.3+git20270101120000.4e0a2cd0a1b2 < 1.2.4
package_version() {
	local version=${VERSION%-dirty} suffix=''
	if [[ $version =~ ^(.*)-[0-9]+-g[0-9a-f]+$ || $version =~ ^(.*)\+[0-9a-f]+$ || $REVISION == "$version"* ]]; then
		suffix=+git$(TZ=UTC git log -1 --format=%cd --date=format-local:%Y%m%d%H%M%S).${REVISION:0:12}
		version=${BASH_REMATCH[1]:-0.0.0}
	fi
	[[ $VERSION != *-dirty ]] || suffix+=+dirty
	[[ $version =~ ^v?([0-9]+\.[0-9]+\.[0-9]+)(-([0-9A-Za-z.]+))?$ ]] ||
		{ echo "$VERSION is not a valid package version: tag the commit as v1.2.3 or v1.2.3-rc.1, or set VERSION=v1.2.3" >&2; exit 1; }
	echo "${BASH_REMATCH[1]}${BASH_REMATCH[3]:+~}${BASH_REMATCH[3]}$suffix"
}

# notices: writes those of BINARY to the file NOTICES.
notices() {
	export NOTICES=$BINARY.notices.txt
	deploy/packages/notices.sh "$BINARY" >"$NOTICES"
}

mkdir -p "$DIST"
case $1 in
binary)
	GOOS=linux GOARCH=$ARCH go_pinned build -ldflags "-s -w -X main.version=$VERSION -X main.revision=$REVISION" -o "$BINARY" ./cmd/sluice
	;;
macos-binary)
	BINARY=$DIST/sluice-darwin-$ARCH
	GOOS=darwin GOARCH=$ARCH go_pinned build -ldflags "-s -w -X main.version=$VERSION -X main.revision=$REVISION" -o "$BINARY" ./cmd/sluice
	notices
	;;
image)
	notices
	go_pinned run ./deploy/packages/image -binary "$BINARY" -notices "$NOTICES" -name "$IMAGE" -version "$VERSION" -revision "$REVISION" \
		-time "$SOURCE_DATE_EPOCH" -out "$DIST/sluice-image-$ARCH.tar"
	echo "$DIST/sluice-image-$ARCH.tar: $IMAGE"
	;;
packages)
	notices
	PACKAGE_VERSION=$(package_version)
	PATH=$(deploy/tools.sh nfpm):$PATH
	export PACKAGE_VERSION
	for format in deb rpm; do
		nfpm package --config deploy/packages/nfpm.yaml --packager $format --target "$BINARY.$format" >/dev/null
		echo "$BINARY.$format: $PACKAGE_VERSION"
	done
	;;
edge-binary)
	BINARY=$DIST/sluice-edge-$ARCH
	GOOS=linux GOARCH=${ARCH%v7} pinned cmd/sluice-edge/build.sh "$BINARY" "$VERSION"
	size=$(wc -c <"$BINARY")
	echo "$BINARY: $size bytes"
	[ "$size" -le 20000000 ] || { echo "$BINARY exceeds the limit of 20 MB" >&2; exit 1; }
	;;
edge-package)
	BINARY=$DIST/sluice-edge-$ARCH
	notices
	PACKAGE_VERSION=$(package_version)
	PATH=$(deploy/tools.sh nfpm):$PATH
	export PACKAGE_VERSION
	ARCH=${ARCH/armv7/arm7} nfpm package --config deploy/packages/edge/nfpm.yaml --packager deb --target "$BINARY.deb" >/dev/null
	echo "$BINARY.deb: $PACKAGE_VERSION"
	;;
sbom)
	PATH=$(deploy/tools.sh cyclonedx-gomod):$PATH
	# The build has fetched and checked all modules whose licences are read.
	GOPROXY=off GOSUMDB=off cyclonedx-gomod bin -json -std -licenses -noserial -notimestamp -version "$VERSION" -output "$BINARY.cdx.json" "$BINARY"
	echo "$BINARY.cdx.json"
	;;
*) echo "unknown target $1: use binary, macos-binary, image, packages, sbom, edge-binary or edge-package" >&2; exit 2 ;;
esac
