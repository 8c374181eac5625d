// Package ageing tests that a cluster does not grow or slow down with its age. It has only tests, which run on the simulated
// cluster.
//
// The nodes are stopped for most of the time, because the heartbeats of two simulated years would take days of CPU time. After
// each step, the cluster starts, and the devices send what they have measured on each day since.
//
//	go test ./internal/testing/simcluster/ageing   # one node, in steps of three weeks
//	make ageing DEVICES=1000               # three nodes, week by week
package ageing
