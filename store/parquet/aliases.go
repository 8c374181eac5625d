package parquet

import "github.com/sluice-iot/sluice/store"

// These types are declared in store, so that API clients need not import this package.

type (
	// Range is [store.Range].
	Range = store.Range
	// Segment is [store.Segment].
	Segment = store.Segment
)
