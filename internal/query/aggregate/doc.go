// Package aggregate computes buckets of readings for devices, groups and rankings. docs/guides/query.md defines the results.
//
// [Run] executes on the node that received the request, and [Shard.Serve] on the leader of each shard. A shard reduces one
// device at a time to cells, from a scan or from the buckets of a database. It returns finished rows, candidates for a
// ranking, or the merged cells of groups. Both sides drop everything that lies beyond the requested page, so their memory
// does not depend on the number of devices. Percentiles are the exception: they are exact, so their cells hold the values.
//
// A result is complete, refused, or has a warning that names the device. The package keeps no state between queries.
// FORMAT.md describes the messages.
package aggregate
