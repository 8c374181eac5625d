// Package sensor describes what sensors measure, for queries, rollups, rules, detectors and edge agents.
// docs/guides/sensors.md defines the effects, and package interpret applies them to stored readings.
//
// A declaration is a document of the meta group. Each node has them in a [Registry], and each shard replicates them in a [State],
// so that its replicas judge a reading alike. They never change a stored reading, so a corrected declaration corrects past results.
package sensor
