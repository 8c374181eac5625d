#!/usr/bin/env bash
# push.sh DESTINATION ARCHIVE... pushes the archives of make image as one image for all their architectures.
# DESTINATION is docker://REGISTRY/NAME:TAG, or oci:DIRECTORY for a trial.
set -euo pipefail

list=localhost/sluice-push:$$
podman manifest create "$list" >/dev/null
trap 'podman manifest rm "$list" >/dev/null' EXIT
for archive in "${@:2}"; do
	podman manifest add "$list" "oci-archive:$(realpath "$archive")" >/dev/null
done
podman manifest push --all "$list" "$1"
