package shard

import (
	"github.com/sluice-iot/sluice/shard/erase"
	"github.com/sluice-iot/sluice/shard/flush"
	"github.com/sluice-iot/sluice/shard/query"
	"github.com/sluice-iot/sluice/shard/tail"
)

// Files is a LocalStore with all abilities that shards use.
type Files interface {
	flush.Files
	query.Files
	erase.Store
	erase.RangeStore
	tail.Store
}

// Database is a SharedStore with all abilities that shards use.
type Database interface {
	flush.Database
	query.Database
	erase.Store
	erase.RangeStore
	tail.Store
	tail.Journal
	Claimer
}

// InFiles returns the stores of a node whose replicas each have their own rows.
func InFiles(files Files) Stores { return Stores{Local: files} }

// InDatabase returns the stores of a node whose shards share a database.
func InDatabase(database Database) Stores { return Stores{Shared: database} }
