// Package disklog stores the edge agent's queue: four lanes of records and a small
// state, in one write-ahead log of limited size. A lane is a group of package wal.
//
// Every change is durable when its call returns. Damage costs only the damaged records,
// which keep their indexes. If the newest commits are lost entirely, lanes and state
// return to an earlier moment together, and Missing counts the records.
// wal/DESIGN.md has the reasons and limits.
//
// All methods may be called concurrently, with one appender per lane.
package disklog
