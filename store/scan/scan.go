package scan

import (
	"context"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/telemetry"
)

// Source is the readings of one shard.
type Source interface {
	// Scan calls visit for the devices that have selected readings. An error from visit ends the scan and is returned.
	// visit may start another scan.
	Scan(ctx context.Context, r *Request, visit func(*Slice) error) error
}

// Request selects readings. Times are in microseconds.
type Request struct {
	Devices  []string // ascending and distinct
	Sensors  Sensors
	From, To int64             // To is exclusive; math.MinInt64 and math.MaxInt64 are open
	Include  telemetry.Quality // as in store.Query
	// Details adds Received, Scores and Qualities, which doubles the cost. Include also adds Received, so that readings
	// with the same time can be ordered across series.
	Details bool
	// Rollups adds the hourly rollups of expired readings, for every hour that overlaps the range.
	Rollups bool
	// Pieces adds Summary.Detail to rollups, and the rollups of the marked readings in Include.
	Pieces bool
	// MainlyRollups lets a store omit stored readings that are expensive to read.
	MainlyRollups bool
	// Buckets, unless nil, lets a store replace good numbers by summaries that each lie within one bucket. It returns
	// the bucket that contains a time.
	Buckets func(time int64) (start, end int64)
	// Memory bounds the bytes that are decoded ahead of the current device. 0 is DefaultMemory.
	Memory int
	// Local makes a scan that needs the tier fail with a TieredError, before any request to the bucket.
	Local bool
}

// DefaultMemory holds a page of each of about a hundred files.
const DefaultMemory = 32 << 20

// Sensors selects sensors by name. The zero value selects all.
type Sensors struct {
	Names    []string // ascending
	Prefixes []string
}

// NoTags after a name selects only the series without tags.
const NoTags = "{}"

// WithTags selects some sensors with their tagged series.
func WithTags(names []string) (s Sensors) {
	for _, name := range names {
		s.Names = append(s.Names, strings.TrimSuffix(name, NoTags))
		if !strings.Contains(name, "{") {
			s.Prefixes = append(s.Prefixes, name+"{")
		}
	}
	slices.Sort(s.Names)
	s.Names = slices.Compact(s.Names)
	return s
}

// All reports whether every sensor is selected.
func (s *Sensors) All() bool { return len(s.Names) == 0 && len(s.Prefixes) == 0 }

// Has reports whether a sensor is selected.
func (s *Sensors) Has(sensor string) bool {
	if _, found := slices.BinarySearch(s.Names, sensor); found || s.All() {
		return true
	}
	return slices.ContainsFunc(s.Prefixes, func(prefix string) bool { return strings.HasPrefix(sensor, prefix) })
}

// Selects reports whether the request includes the rows with a stored name.
func (r *Request) Selects(name string) bool {
	sensor := telemetry.SensorOf(name)
	switch {
	case !r.Sensors.Has(sensor):
		return false
	case len(sensor) == len(name):
		return true
	case strings.HasPrefix(name[len(sensor):], telemetry.RollupMark):
		return r.Rollups && r.Pieces && r.Selects(telemetry.RolledKey(name))
	case telemetry.IsRollup(name):
		return r.Rollups
	}
	return telemetry.ParseKey(name).Quality()&^r.Include == 0
}

// Slice is the readings of one device in a period. A device with many readings has several consecutive slices, in order of
// time. Readings with the same time are in the same slice.
//
// A slice and its lists are valid until visit returns. Its strings may be kept.
type Slice struct {
	Device int      // position in Request.Devices
	Series []Series // ascending by name, so that the marked series of a sensor follow its good numbers
}

// Series is the readings that have one stored name. They ascend by time, and then by arrival.
type Series struct {
	Name string // a telemetry.Key
	Columns
	// Summaries stand for further readings, and ascend by time. A rollup is in the slice that has the start of its hour,
	// and late readings can lie within it. Other summaries overlap no reading.
	Summaries []Summary
}

// Columns holds readings. The last three lists depend on Request.Details.
type Columns struct {
	Times     []int64
	Values    []float64
	Received  []int64
	Scores    []float32
	Qualities []telemetry.Quality
}

// Summary describes one or more good numbers of a series.
type Summary struct {
	Count               uint64
	Min, Max, Sum       float64
	First, Last         float64
	FirstTime, LastTime int64
	Rollup              bool    // the readings have expired; there is one rollup per UTC hour
	NoFirst             bool    // First and FirstTime repeat the last reading: the aggregates of TimescaleDB lack the first
	Coverage            uint64  // of a rollup: its store.Coverage
	Detail              *Detail // of a rollup; may be nil
}
