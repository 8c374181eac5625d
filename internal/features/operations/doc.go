// Package operations reports the state of the cluster, and carries out the decisions of operators about nodes, shards and
// upgrades. Package internal/control has the mechanisms.
package operations
