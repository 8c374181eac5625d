// Package limits replicates the configuration keys that delete data or grant access.
//
// One document among the cluster's settings has the values in force, and those of each node's configuration.
//
// For store.retention, store.aggregate_retention and store.minute_retention, a longer retention applies at once, and any other
// change when all members agree. A member that is down counts with the values that it last had. A node deletes nothing until it has
// read the document from a quorum.
//
// The keys of one way to log in form a [Section], which changes when all running members agree and are a majority. Its first value needs all members. A node keeps
// a copy of the sections in its data directory.
package limits
