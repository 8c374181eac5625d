// Package tables implements the setting of kind table: a table in PostgreSQL or TimescaleDB with a row for each device and time,
// and a column for each sensor. docs/guides/tables.md describes it, and DESIGN.md explains why each row is written once.
//
// A [Service] changes the settings. A [Manager] runs one worker per table on each node, which copies the feed of the shards that
// the node leads. A worker owns one connection to the database. All exported methods may be called from any goroutine.
package tables
