package query

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/anomaly"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/shard/query/interpret"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	cursorExpected = 15
	rerunHeadBytes = 3*8 + 1
	rerunMonitor   = 0x80 // follows the head; cursors of earlier releases have the version of an anomaly.State there

	// bandAfter readings a detector has a scale of their noise.
	bandAfter = 16
	// unboundedBand is less than the width by which a detector in its warm-up accepts any value after a gap. All readings
	// count as gaps if the first ones arrived in a burst.
	unboundedBand = 1e35
)

// rerun is the detector of a series, run again over stored readings. It travels in the cursor, so that who follows a series costs
// the node its new readings and no memory.
type rerun struct {
	detector *anomaly.Detector
	monitor  *anomaly.Monitor
	row      anomaly.Row
	last     store.Point // time and value of the last reading; math.MinInt64 before the first
	whole    bool
}

// newRerun begins a series whose device has so many sensors.
func newRerun(alarmsPerMonth float64, sensors int) *rerun {
	params := anomaly.DefaultParams()
	params.AlarmsPerDeviceMonth = alarmsPerMonth
	return &rerun{detector: anomaly.New(params), monitor: freshMonitor(sensors), last: store.Point{Time: math.MinInt64}}
}

// step takes the next reading.
func (r *rerun) step(p *store.Point, declared *sensor.Declaration) v1.ExpectedReading {
	r.last = *p
	none := v1.Float(math.NaN())
	out := v1.ExpectedReading{Time: v1.Time(p.Time), Value: v1.Float(p.Value), Score: p.Score, Expected: none, Low: none, High: none, Warmup: p.Quality&telemetry.QualityWarmup != 0}
	out.Invalid = interpret.EffectOf(declared, nil, p.Value) == interpret.Ends
	if p.Quality&telemetry.QualityFuture != 0 || declared.IsErrorCode(p.Value) { // which the shard has not scored
		return out
	}
	known := r.monitor.Readings(0) >= bandAfter
	r.monitor.Begin(&r.row, nil)
	v := r.monitor.Add(r.detector, &r.row, p.Time, anomaly.Reading{Value: p.Value})
	r.monitor.Finish(r.detector, &r.row, p.Time)
	if unbounded := v.Warmup && v.High-v.Low > unboundedBand; known && !unbounded {
		out.Expected = v1.Float(v.Expected)
		out.Low = v1.Float(v.Low)
		out.High = v1.Float(v.High)
	}
	return out
}

func rerunScope(q *store.Query) string { return q.Device + " " + q.Sensor }

func (r *rerun) cursor(q *store.Query) string {
	b := binary.LittleEndian.AppendUint64(nil, uint64(r.last.Time))
	b = binary.LittleEndian.AppendUint64(b, math.Float64bits(r.last.Value))
	b = binary.LittleEndian.AppendUint64(b, math.Float64bits(r.detector.Params().AlarmsPerDeviceMonth))
	if b = append(b, 0); r.whole {
		b[len(b)-1] = 1
	}
	return httpapi.EncodeCursor(cursorExpected, rerunScope(q), anomaly.AppendMonitor(append(b, rerunMonitor), r.monitor))
}

func decodeRerun(q *store.Query, cursor string) (*rerun, error) {
	b, err := httpapi.DecodeCursor(cursorExpected, rerunScope(q), cursor)
	if err != nil {
		return nil, err
	}
	if len(b) <= rerunHeadBytes {
		return nil, httpapi.InvalidCursor(cursor)
	}
	r := newRerun(math.Float64frombits(binary.LittleEndian.Uint64(b[16:])), 1)
	r.last.Time, r.last.Value, r.whole = int64(binary.LittleEndian.Uint64(b)), math.Float64frombits(binary.LittleEndian.Uint64(b[8:])), b[24] == 1
	if b = b[rerunHeadBytes:]; b[0] == rerunMonitor {
		b, err = anomaly.DecodeMonitor(b[1:], r.monitor, 1)
	} else {
		r.monitor, b, err = decodeEarlierMonitor(b)
	}
	if err != nil || len(b) > 0 || r.monitor.Len() != 1 {
		return nil, httpapi.InvalidCursor(cursor)
	}
	return r, nil
}

// thinned collects the readings of an answer. With a step it keeps of each such time the lowest, the highest and the most
// surprising one: all that is shown is a real reading with its own band, and no spike gets lost, as it would in a mean.
type thinned struct {
	step  int64
	limit int

	added  int
	done   []v1.ExpectedReading
	open   bool // there are readings of bucket
	bucket int64
	kept   [3]v1.ExpectedReading
}

func (t *thinned) within(time int64) bool { return t.open && time/t.step == t.bucket }

// room reports whether a reading of this time can be added.
func (t *thinned) room(time int64) bool {
	if t.step == 0 {
		return len(t.done) < t.limit
	}
	return t.within(time) || len(t.end()) == 0 || len(t.done)+len(t.kept) <= t.limit
}

// add takes a reading for which there is room.
func (t *thinned) add(r v1.ExpectedReading) {
	t.added++
	switch lowest, highest, surprising := &t.kept[0], &t.kept[1], &t.kept[2]; {
	case t.step == 0:
		t.done = append(t.done, r)
	case !t.open:
		t.open = true
		t.bucket = int64(r.Time) / t.step
		t.kept = [...]v1.ExpectedReading{r, r, r}
	default:
		if !r.Invalid && (r.Value < lowest.Value || lowest.Invalid) {
			*lowest = r
		}
		if !r.Invalid && (r.Value > highest.Value || highest.Invalid) {
			*highest = r
		}
		if r.Score >= surprising.Score { // of equals the latest, so that a flat line reaches to its end
			*surprising = r
		}
	}
}

// end closes the last bucket, and returns all.
func (t *thinned) end() []v1.ExpectedReading {
	if t.open {
		kept := t.kept[:]
		slices.SortFunc(kept, func(a, b v1.ExpectedReading) int {
			return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.Value, b.Value))
		})
		t.done = append(t.done, slices.CompactFunc(kept, func(a, b v1.ExpectedReading) bool { return a.Time == b.Time && a.Value == b.Value })...)
		t.open = false
	}
	return t.done
}
