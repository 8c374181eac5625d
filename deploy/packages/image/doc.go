// Command image makes the container image of a sluice binary, without a container engine or a registry.
//
// The archive is an OCI image layout with Docker's manifest.json beside it, so that docker load,
// podman load, ctr images import and skopeo all read it. Its bytes depend on the binary, the flags
// and the versions in go.mod, and on nothing else: no clock, user, umask or directory.
//
//	go run ./deploy/packages/image -binary bin/sluice -name localhost/sluice:dev -out sluice.tar
package main
