package store

import (
	"cmp"
	"errors"
	"fmt"
	"math"

	"github.com/sluice-iot/sluice/telemetry"
)

// ErrUnavailable wraps every error that may go away by itself: the database
// cannot be reached, a segment is still being fetched from a peer.
var ErrUnavailable = errors.New("store unavailable")

// ErrUnclaimed refuses a read or write of a shard whose watermarks refer to another history than that of its leader.
var ErrUnclaimed = fmt.Errorf("the database has failed over or has another writer, and is being compared with the log: %w", ErrUnavailable)

// ErrBehind refuses a query whose answer would lack rows.
var ErrBehind = fmt.Errorf("the database has lost rows of that shard, and they are not refilled yet (see `sluice status`): %w", ErrUnavailable)

// Required are the watermarks that other shards must have reached in a database for an answer to be complete.
type Required map[telemetry.ShardID]telemetry.Watermarks

// WatermarkError refuses a batch because the shard's watermark is not where the
// batch begins: somebody else flushed meanwhile (or this very batch was
// committed and its answer lost). Nothing was written.
type WatermarkError struct {
	Shard    telemetry.ShardID
	Lane     telemetry.Lane
	Want     uint64 // Batch.From
	Have     uint64 // what the store has
	WantTerm uint64
	HaveTerm uint64
}

func (e *WatermarkError) Error() string {
	return fmt.Sprintf("%s watermark of shard %d is %d (term %d), the batch begins at %d (term %d)", e.Lane, e.Shard, e.Have, e.HaveTerm, e.Want, e.WantTerm)
}

// Query asks for the readings of one device in ascending order of Point, or in
// descending order.
type Query struct {
	Device string
	Sensor string // "" is every sensor
	From   int64  // microseconds, inclusive; math.MinInt64 is open
	To     int64  // microseconds, exclusive; math.MaxInt64 is open
	Limit  int    // > 0
	After  *Point // resume behind this point; only Time, Sensor and Value count
	Desc   bool   // the latest first
	Since  int64  // 0, or only what was received later counts, because the device was deleted then

	Include telemetry.Quality         // bits of telemetry.QualityMarked; a marked reading is returned if all of its bits are included
	Deleted *telemetry.RangeDeletions // set by the shard; readings that they cover are omitted

	Required *Required // nil: the device has never been in another shard
}

// Point is one stored reading.
type Point struct {
	Time     int64  // microseconds since the epoch
	Received int64  // microseconds since the epoch
	Sensor   string // a telemetry.Key if the reading is marked
	Value    float64
	Score    float32
	Quality  telemetry.Quality
}

// Fresh are the readings of a device that a store lacks, ascending and each once. Doubtful says that it may have some
// of them all the same, because the device has sent readings again.
type Fresh struct {
	Points   []Point
	Doubtful bool
}

// Row returns the point without its sensor.
func (p *Point) Row() telemetry.Row {
	return telemetry.Row{Time: p.Time, Received: p.Received, Value: p.Value, Score: p.Score, Quality: p.Quality}
}

// Compare orders points by (time, sensor, value bits); points of one device
// that compare equal are the same reading.
func (p *Point) Compare(q *Point) int {
	if c := cmp.Compare(p.Time, q.Time); c != 0 {
		return c
	}
	if c := cmp.Compare(p.Sensor, q.Sensor); c != 0 {
		return c
	}
	return cmp.Compare(math.Float64bits(p.Value), math.Float64bits(q.Value))
}

// Matches reports whether a point of the queried device belongs to the answer.
func (q *Query) Matches(p *Point) bool {
	return p.Time >= q.From && p.Time < q.To && q.Selects(p.Sensor) && (q.Since == 0 || p.Received > q.Since) &&
		(q.After == nil || q.Compare(q.After, p) < 0) && !q.Deleted.List().Covers(p.Sensor, p.Time, p.Received)
}

// Selects reports whether the query asks for readings with a stored name.
func (q *Query) Selects(name string) bool {
	sensor := telemetry.SensorOf(name)
	return (q.Sensor == "" || q.Sensor == sensor) &&
		(len(sensor) == len(name) || telemetry.ParseKey(name).Quality()&^q.Include == 0 && (q.Include&IncludeRollups != 0 || !telemetry.IsRollup(name)))
}

// Compare orders points as the answer does.
func (q *Query) Compare(a, b *Point) int {
	if q.Desc {
		return b.Compare(a)
	}
	return a.Compare(b)
}
