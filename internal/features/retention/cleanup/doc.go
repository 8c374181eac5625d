// Package cleanup has the setting that ends waiting job executions, forgets silent devices and removes expired tokens, and the
// worker that applies it.
//
// The [Worker] of the node that leads the meta group makes passes. It asks each shard for what is silent, asks the store whether
// readings of it are left, and has the shard forget the rest.
//
// # Invariants
//
//   - Without the setting, only a device near its limit of series loses any: those that have been silent for 30 days or
//     the retention, and have at most rollups.
//   - Nothing else is forgotten while a query could return one of its readings or rollups. A failed query keeps it.
//   - A shard checks each condition again when it applies a request, so two workers at once do no harm.
//   - Passes take at most a hundredth of the time, or rest for an hour.
package cleanup
