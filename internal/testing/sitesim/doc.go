// Package sitesim speaks the uplink protocol of an edge agent, for tests of the cluster. Unlike the agent, it has no queue
// and checks nothing: the caller decides what is sent, and learns what the cluster has acknowledged.
package sitesim
