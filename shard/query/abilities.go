package query

// Files is a LocalStore with all abilities that a Reader uses.
type Files interface {
	LocalStore
	manyLocal
	scanLocal
	alertFiles
}

// Database is a SharedStore with all abilities that a Reader uses.
type Database interface {
	SharedStore
	manyShared
	scanShared
	manyAggregator
	tieredStore
}

// Earlier is Others with all abilities that a Reader uses.
type Earlier interface {
	Others
	manyOthers
	scanOthers
	Flushes
}

// abilities has the parts of Files and Database. Those that the store lacks are nil.
type abilities struct {
	manyLocal     manyLocal
	scanLocal     scanLocal
	alertFiles    alertFiles
	manyShared    manyShared
	scanShared    scanShared
	aggregateMany manyAggregator
	tier          tieredStore
}

func newAbilities(local LocalStore, shared SharedStore) (a abilities) {
	a.manyLocal, _ = local.(manyLocal)
	a.scanLocal, _ = local.(scanLocal)
	a.alertFiles, _ = local.(alertFiles)
	a.manyShared, _ = shared.(manyShared)
	a.scanShared, _ = shared.(scanShared)
	a.aggregateMany, _ = shared.(manyAggregator)
	a.tier, _ = shared.(tieredStore)
	return a
}
