// Package tombstones keeps the range deletions of a shard. They outlive the removal of the rows, because a restored
// database or a file from a lagging replica may have those rows again. See shard/erase/DESIGN.md.
package tombstones
