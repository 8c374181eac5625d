package window

import (
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// sample is the time of a row, or of a change if sensor is empty.
type sample struct {
	sensor string
	time   int64
}

// samplesOf returns a good reading, a marked one and a change for each hour in which a batch has any.
func samplesOf(b *telemetry.Batch) (samples []sample) {
	type slot struct {
		hour           int64
		marked, change bool
	}
	seen := map[slot]bool{}
	var last slot
	add := func(s sample, marked bool) {
		key := slot{s.time / time.Hour.Microseconds(), marked, s.sensor == ""}
		if (key != last || len(samples) == 0) && !seen[key] {
			seen[key] = true
			samples = append(samples, s)
		}
		last = key
	}
	marked := make([]bool, len(b.Sensors))
	for i, name := range b.Sensors {
		marked[i] = telemetry.IsMarked(name)
	}
	for i := range b.Rows {
		r := &b.Rows[i]
		add(sample{b.Sensors[r.Sensor], r.Time}, marked[r.Sensor])
	}
	for i := range b.Changes {
		add(sample{time: b.Changes[i].Time}, false)
	}
	return samples
}

// Outline returns a small batch that needs the same partitions or chunks as the flush. It has only times and sensors.
func (f *Flush) Outline() *telemetry.Batch {
	b := f.newBatch(f.Head.From, f.Head.To)
	b.Devices = []string{""}
	for _, run := range f.Runs {
		for _, s := range run.samples {
			if s.sensor == "" {
				b.Changes = append(b.Changes, telemetry.Change{Time: s.time})
				continue
			}
			b.Rows = append(b.Rows, telemetry.Row{Time: s.time, Sensor: uint32(len(b.Sensors))})
			b.Sensors = append(b.Sensors, s.sensor)
		}
	}
	return b
}
