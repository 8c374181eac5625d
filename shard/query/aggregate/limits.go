package aggregate

import (
	"errors"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/shard/query/querymem"
	"github.com/sluice-iot/sluice/store"
)

const (
	// BucketsMax bounds the buckets of one device that are held at once, and the filled buckets of one sensor.
	BucketsMax = 500_000
	// FuncsMax bounds the aggregates of a query.
	FuncsMax = 32
	// omittedMax devices may be left out of a page. If more fail, the cause is the query and not a faulty device.
	omittedMax = 20
	// warningsMax bounds the other warnings of a page.
	warningsMax = 10
)

// RefusedError reports a valid query that exceeds a limit or needs expired readings. Retrying does not help.
type RefusedError struct{ Reason string }

func (e *RefusedError) Error() string { return e.Reason }

// IsRefusal reports whether only a different query can avoid an error.
func IsRefusal(err error) bool {
	return err != nil && (errors.As(err, new(*RefusedError)) || errors.As(err, new(*querymem.LimitError)))
}

func refuse(format string, args ...any) error {
	return &RefusedError{Reason: fmt.Sprintf(format, args...)}
}

func errBuckets() error {
	return refuse("the query needs more than %d buckets at once: use a longer step, a shorter time range or fewer sensors", BucketsMax)
}

func errExpired(sensor string) error {
	return refuse("readings of sensor %q in this time range have expired, and their rollups lack these aggregates: "+
		"select a later time range, or use only avg, min, max, last, count, sum and increase", sensor)
}

func errDividedRollup(sensor string, at int64) error {
	return refuse("readings of %q at %s have expired: %v", sensor, formatTime(store.HourOf(at)), store.ErrRolledUp)
}

func formatTime(at int64) string { return time.UnixMicro(at).UTC().Format(time.RFC3339) }
