// Package limits replicates the configuration keys that delete data: store.retention, store.aggregate_retention and
// store.minute_retention.
//
// One document among the cluster's settings has the values in force, and those of each node's configuration. A longer retention
// applies at once, and any other change when all members agree. A member that is down counts with the values that it last had.
// A node deletes nothing until it has read the document from a quorum. Below feature level 21, each node follows its own file.
package limits
