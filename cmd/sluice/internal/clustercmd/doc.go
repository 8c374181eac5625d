// Package clustercmd implements the commands that inspect and operate a cluster: status, top, nodes,
// shards, cluster, drain, rebalance and log.
package clustercmd
