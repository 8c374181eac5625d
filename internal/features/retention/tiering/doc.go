// Package tiering turns the archive into a storage tier. It uploads or adopts objects, releases the local copies, and applies
// deletions and retention to the bucket.
//
// A [Worker] maintains the catalogs that its node leads: one per shard with the embedded store, or the single one of a
// database. It owns temporary files, and goroutines only while Run lasts.
//
// Invariants:
//
//   - Local rows are released only after their object has been read back in full.
//   - An object is removed only after the catalog lists it as garbage, and only from a folder that this history owns.
//   - A rewritten object keeps its key, so other programs never see a reading twice or miss one.
//
// Every step can be repeated after a crash. A failure raises an alarm and leaves the rows on the nodes. DESIGN.md has the reasons.
package tiering
