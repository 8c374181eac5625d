package store

// AggregateMany asks a database for the buckets of many devices of a shard. First values are not reported.
type AggregateMany struct {
	Devices    []string // ascending
	Groups     []int    // nil, or one number per device; the buckets of devices with the same number may be pooled
	Sensors    []string // ascending; empty selects all
	From, To   int64    // as in Aggregate
	StepMicros int64
	Last       bool // Bucket.Last is needed; Groups must then be nil
	Limit      int  // if there are more buckets, all devices are skipped
}

// DeviceBuckets is the result of an AggregateMany for one device. It may include the readings of others in its group.
type DeviceBuckets struct {
	Buckets []Bucket // several can have the same start and sensor; later ones have readings that arrived later
	Skipped bool     // the device needs a query of its own, and none of its readings are in the result
}
