// Package meaning records where a cluster interprets its input as an earlier release did.
//
// A feature level changes formats, not meaning. When a release reinterprets an input, it adds a field to [Set] and to
// [Inherited]. The meta group and each shard store the inherited meanings in the log entry that raises their level, so no
// message is handled in between. Operators change them through the setting of kind compatibility.
package meaning
