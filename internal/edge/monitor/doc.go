// Package monitor runs the cluster's detectors, rules and models in the edge agent, and then reduces the readings.
//
// It hosts the components of a shard, and applies each message to them as one log entry. It owns no goroutine and reads no
// clock: its output depends only on its snapshot and the calls since. DESIGN.md explains how it shares the work with the cluster.
package monitor
