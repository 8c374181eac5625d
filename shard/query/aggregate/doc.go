// Package aggregate computes buckets of readings for devices, groups and rankings. docs/guides/query.md defines the results.
//
// [Run] executes on the node that received the request, and [Shard.Serve] on the leader of each shard. A shard reduces one
// device at a time to cells, from a scan or from the buckets of a database. It returns finished rows, candidates for a
// ranking, or the merged cells of groups. Both sides drop everything that lies beyond the requested page, so their memory
// does not depend on the number of devices. Percentiles are the exception: they are exact, so their cells hold the values.
//
// Groups and rankings are complete or refused, unless the query accepts a partial result. That result, like a list of devices,
// names what it omits in warnings. The package keeps no state between queries.
// FORMAT.md describes the messages.
package aggregate
