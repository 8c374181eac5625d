package models

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// publishesMax bounds what a model has in flight, well below the limit that it shares with the node's clients.
	publishesMax = 512
	// keyedAgeMax is the age up to which the outputs of a row have a deduplication key; see DESIGN.md.
	keyedAgeMax = 10 * time.Minute
	// backdateMax keeps the outputs of a replay from looking overdue to retention and to the alarms about lag.
	backdateMax = time.Hour
)

// publish returns without an error only if all outputs are durable.
func (w *worker) publish(ctx context.Context, devices []*device) error {
	var publishes []*telemetry.Publish
	rows, failed, now := 0, 0, clock.Micros(time.Now())
	for _, d := range devices {
		for i := range d.rows {
			pub, complete := w.message(d, i, now)
			if rows++; !complete {
				failed++
			}
			if pub != nil {
				publishes = append(publishes, pub)
			}
		}
	}
	results := make(chan telemetry.Result, publishesMax)
	timeout := time.NewTimer(requestTimeout)
	defer timeout.Stop()
	for open := 0; open > 0 || len(publishes) > 0; open-- {
		for ; len(publishes) > 0 && open < publishesMax; open, publishes = open+1, publishes[1:] {
			w.Publish(publishes[0], func(r telemetry.Result) { results <- r })
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-timeout.C:
			return fmt.Errorf("store outputs: %d are not durable after %v", open, requestTimeout)
		case r := <-results:
			if r.Refused+r.Unknown > 0 {
				return fmt.Errorf("store outputs: %s", cmp.Or(r.Reason, "a shard did not answer"))
			} else if r.Quarantined > 0 {
				w.status.note(fmt.Errorf("an output was quarantined: %s", r.Reason))
			}
			timeout.Reset(requestTimeout)
		}
	}
	w.status.count(rows, failed)
	w.status.countAlerts(devices)
	return nil
}

// message returns the finite outputs of a row, or nil if there are none. It reports whether all outputs are among them.
func (w *worker) message(d *device, i int, now int64) (pub *telemetry.Publish, complete bool) {
	row, finite := &d.rows[i], 0
	m := &telemetry.Message{Device: d.ID, Time: row.Time, Backfill: telemetry.BackfillNotify} // the time is stored as given, even near 1970
	if row.Imported {
		m.Backfill = telemetry.BackfillQuiet
	}
	for k, x := range d.results[i].Values {
		if math.IsNaN(x) || math.IsInf(x, 0) {
			w.status.note(fmt.Errorf("output %s is %v for %s at %v", d.model.Outputs[k], x, d.ID, v1.Time(row.Time)))
			continue
		}
		if r := d.model.Reading(w.name, k, x); telemetry.IsMarked(r.Sensor) {
			m.Marked = append(m.Marked, r)
		} else {
			m.Readings = append(m.Readings, r)
		}
		finite++
	}
	if finite == 0 {
		return nil, false
	}
	// With a receive time before the device's last one, an output is covered by a deletion of the device.
	pub = &telemetry.Publish{Derived: m, Received: max(d.LastSeen-1, now-backdateMax.Microseconds()), QoS: 1}
	if now-row.Time < keyedAgeMax.Microseconds() {
		pub.Client, pub.Dup = consumerOf(w.name), true
		pub.Source = fmt.Appendf(nil, "%s %d %d", d.ID, row.Time, row.Received) // a row that is deleted and sent again has another key
	}
	return pub, finite == len(d.model.Outputs)
}
