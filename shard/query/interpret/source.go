package interpret

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

// endBits are those of the NaN by which Prometheus marks a series as stale. No reading is NaN.
const endBits = 0x7ff0000000000002

// IsEnd reports whether a value from a Source with Ends marks the end of the previous one.
func IsEnd(value float64) bool { return math.Float64bits(value) == endBits }

// Source is a scan.Source without invalid readings. Each piece of a declared series' rollup is a summary of its own, see Mixed.
type Source struct {
	Stored scan.Source
	// Declare appends the declaration of each series to a list.
	Declare func(list []*sensor.Declaration, device string, series []scan.Series) []*sensor.Declaration
	// Ends gives a declared series a value for which IsEnd holds, wherever a reading ends the value in force. The request must
	// select only the times and values of good numbers.
	Ends bool
}

// Scan implements scan.Source.
func (s Source) Scan(ctx context.Context, r *scan.Request, visit func(*scan.Slice) error) error {
	stored := *r
	stored.Buckets = nil
	stored.Pieces = r.Rollups
	if s.Ends {
		stored.Include = telemetry.QualityMarked
	}
	var out scan.Slice
	var declared []*sensor.Declaration
	return s.Stored.Scan(ctx, &stored, func(slice *scan.Slice) error {
		out = scan.Slice{Device: slice.Device, Series: out.Series[:0]}
		declared = s.Declare(declared[:0], r.Devices[slice.Device], slice.Series)
		for i := 0; i < len(slice.Series); {
			n := 1
			var series scan.Series
			if s.Ends {
				n = seriesOfSensor(slice.Series[i:])
				series = withEnds(declared[i], slice.Series[i:i+n])
			} else {
				series = valid(declared[i], r, slice.Series[i])
			}
			if len(series.Times)+len(series.Summaries) > 0 {
				out.Series = append(out.Series, series)
			}
			i += n
		}
		if len(out.Series) == 0 {
			return nil
		}
		return visit(&out)
	})
}

// seriesOfSensor counts the series at the start of a list that belong to one sensor.
func seriesOfSensor(list []scan.Series) int {
	n := 1
	for n < len(list) && telemetry.SensorOf(list[n].Name) == telemetry.SensorOf(list[0].Name) {
		n++
	}
	return n
}

func valid(d *sensor.Declaration, r *scan.Request, series scan.Series) scan.Series {
	if telemetry.IsMarked(series.Name) {
		return series
	}
	if d.Restricts() {
		series.Columns = series.Filter(r, d.Allows)
	}
	series.Summaries = validPieces(d, series.Summaries)
	return series
}

func validPieces(d *sensor.Declaration, rollups []scan.Summary) (pieces []scan.Summary) {
	for i := range rollups {
		if !d.Declared() {
			rollups[i].Detail = nil
			continue
		}
		for p := range Pieces(d, &rollups[i]) {
			pieces = append(pieces, *p)
		}
	}
	if !d.Declared() {
		return rollups
	}
	return pieces
}

type event struct {
	time, received int64
	value          float64
}

// withEnds merges the series of one sensor into its numbers and the ends of their values.
func withEnds(d *sensor.Declaration, list []scan.Series) (out scan.Series) {
	if !telemetry.IsMarked(list[0].Name) {
		out = list[0]
		out.Summaries = validPieces(d, out.Summaries)
	}
	invalid := func(value float64) bool { return !d.Allows(value) }
	plain := len(list) == 1 && out.Name != "" && (!d.Restricts() || len(list[0].Summaries) == 0 && !slices.ContainsFunc(out.Values, invalid))
	if plain || !d.Declared() {
		return out
	}
	var events []event
	for i := range list {
		events = appendEvents(events, d, &list[i])
	}
	slices.SortStableFunc(events, func(a, b event) int {
		return cmp.Or(cmp.Compare(a.time, b.time), cmp.Compare(a.received, b.received))
	})
	out.Name = telemetry.SensorOf(list[0].Name)
	out.Columns = scan.Columns{Times: make([]int64, len(events)), Values: make([]float64, len(events))}
	for i, e := range events {
		out.Times[i], out.Values[i] = e.time, e.value
	}
	return out
}

func appendEvents(events []event, d *sensor.Declaration, in *scan.Series) []event {
	var key *telemetry.Key
	if telemetry.IsMarked(in.Name) {
		key = new(telemetry.ParseKey(in.Name))
	}
	end := math.Float64frombits(endBits)
	for i, value := range in.Values {
		if EffectOf(d, key, value) == Ends {
			events = append(events, event{in.Times[i], in.Received[i], end})
		} else if key == nil {
			events = append(events, event{in.Times[i], in.Received[i], value})
		}
	}
	for i := range in.Summaries {
		for _, p := range in.Summaries[i].Pieces() {
			if EffectOf(d, key, p.First) == Ends && (key != nil || d.AllowsNone(p.Min, p.Max)) {
				events = append(events, event{time: p.FirstTime, value: end})
			}
		}
	}
	return events
}
