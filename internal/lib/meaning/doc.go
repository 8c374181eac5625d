// Package meaning records where the log of an upgraded cluster was applied as version 1.0 or 1.1 would have applied it.
//
// Versions 1.2 and 1.3 kept such meanings in a setting of kind compatibility, and in a copy in each shard. Replay needs them,
// and so do the shards of a cluster that can still be rolled back to 1.3. Nothing else may depend on them. Package
// internal/features/alerts/conversion removes them when that upgrade is finished.
package meaning
