// Package pod is what the pods of the Helm chart do beside running a node, so that the image needs no shell:
//
//   - [Pod.Secret] makes the cluster's Secret once. No template does, so it is the same after every upgrade,
//     rollback and sync, and is in no history of releases.
//   - [Pod.Prepare] finds the zone and writes the node's configuration.
//   - [Pod.Stop] comes before SIGTERM. A pod that the StatefulSet no longer wants gives its replicas away and
//     leaves the cluster; any other waits until the cluster can do without it.
//
// # Invariants
//
//   - A data directory is deleted only if its node had no replica when it left, and the same cluster says that
//     the node is no member.
//   - A node that cannot leave safely stays a member with its data: scaling out again brings it back.
//
// It speaks to the Kubernetes API with the pod's service account, in three kinds of GET and one POST, for
// which client-go would double the binary. It owns no goroutine, and the node knows nothing of it.
package pod
