// Package history answers queries for alerts across the cluster, from the lists of the shards and from the store.
//
// A [Service] on any node first asks the shards for their lists. It then takes closed alerts from the database, or from the
// files of every shard, and has the current shard of each device review them: that shard knows of deletions, of changes that
// are not flushed yet, and of current attributes. [Serve] is the shard's side.
//
// If the store fails, the result has the listed alerts and a warning. If a shard fails, so does the query.
//
// A request is an operation byte, the query as a JSON string and a list of alerts. Each frame of the response is a list of
// alerts, or one summary as JSON. Lists are encoded by anomalies.AppendList.
package history
