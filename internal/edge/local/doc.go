// Package local serves the devices of a site: an embedded mochi-mqtt server and the cluster's HTTP write routes, both in
// front of an edge.Intake. It owns the listeners, the connections, and the sessions and retained messages, which are
// kept in memory. A publish is acknowledged only after the Intake has stored it.
package local
