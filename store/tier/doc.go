// Package tier defines the catalog of the readings in object storage.
//
// With the embedded store, each shard replicates a [Catalog] through its log. A database has a single one in a table. Catalogs
// and their objects are immutable, so readers need no lock. [Catalog.Apply] is deterministic, and refuses a change that was
// planned from an outdated catalog.
//
// The package does no I/O. Package tiering maintains the objects, and package parquet reads them. FORMAT.md has the encoding.
package tier
