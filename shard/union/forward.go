// Package union keeps an import path of release 4e0a2cd working.
// The stores of this module still fit; another implementation must adopt the new signature of Aggregate.
//
// Deprecated: use [github.com/sluice-iot/sluice/shard/query].
package union

import (
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/query"
	"github.com/sluice-iot/sluice/telemetry"
)

type (
	// LocalStore is [query.LocalStore].
	LocalStore = query.LocalStore
	// Reader is [query.Reader].
	Reader = query.Reader
	// SharedStore is [query.SharedStore].
	SharedStore = query.SharedStore
)

// New calls [query.New].
func New(shard telemetry.ShardID, m *machine.Machine, local LocalStore, shared SharedStore) *Reader {
	return query.New(shard, m, local, shared)
}
