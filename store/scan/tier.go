package scan

import (
	"fmt"
	"time"
)

// TieredError reports that a local request overlaps readings in the tier.
type TieredError struct {
	Last int64 // no tiered reading of the request is later
}

func (*TieredError) Error() string { return "the period has readings in the tier" }

// Outage lets the lookups of one query continue without the tier. After the first failure, they no longer wait for the bucket.
// It is not safe for concurrent use.
type Outage struct {
	// Warn receives a message for each series that may lack readings.
	Warn  func(message string)
	cause error
}

// Occurred reports whether any lookup was incomplete.
func (o *Outage) Occurred() bool { return o != nil && o.cause != nil }

func (o *Outage) report(series Ref, before int64) {
	o.Warn(fmt.Sprintf("device %s: the result for %q ignores any readings before %s, because the tier is unavailable: %v",
		series.Device, series.Sensor, time.UnixMicro(before).UTC().Format(time.RFC3339), o.cause))
}
