package aggregate

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/telemetry"
)

// Retirements is an optional part of Devices.
type Retirements interface {
	// Retired returns the times at which some of the devices were retired.
	Retired(ctx context.Context, ids []string) (map[string]int64, error)
}

func (e *evaluator) findRetired(ctx context.Context, ids []string) (err error) {
	if devices := e.shard.Retirements; devices != nil && e.holds {
		e.retired, err = devices.Retired(ctx, ids)
	}
	return err
}

const (
	// steadyGaps similar gaps in a row show that a sensor reports regularly, or that its value has changed regularly.
	steadyGaps = 3
	// rhythmGaps of them are unlikely for a sensor that reports only changes, unless it is a switch. No earlier gap counts.
	rhythmGaps = 16
	// silentGaps of them are an outage, as with a declared interval.
	silentGaps = 3
)

// rhythm follows the gaps between the readings of a series.
type rhythm struct {
	last, gap int64
	steady    int        // the latest gaps that were similar
	values    [2]float64 // of the last reading and the one before it
	// repeated and varied count down from the latest reading that equalled its predecessor, or had a third value.
	repeated, varied int
	told             bool // an assumption about the series' held values was reported
}

func similar(a, b int64) bool { return 4*min(a, b) > 3*max(a, b) }

// add follows a reading. key is nil for a good number.
func (r *rhythm) add(time int64, key *telemetry.Key, value float64) {
	gap := time - r.last
	if gap <= 0 {
		return
	}
	if key != nil {
		value = float64(xxhash.Sum64String(key.Text) >> 16)
	}
	r.repeated = max(0, r.repeated-1)
	r.varied = max(0, r.varied-1)
	switch {
	case !similar(gap, r.gap):
		*r = rhythm{values: r.values, told: r.told}
	case value == r.values[0]:
		r.repeated = rhythmGaps - 1
	case value != r.values[1]:
		r.varied = rhythmGaps - 1
	}
	r.steady++
	r.last, r.gap = time, gap
	r.values = [2]float64{value, r.values[0]}
}

// isPeriodic reports whether the sensor sends its value whether or not that has changed.
func (r *rhythm) isPeriodic() bool {
	return r.steady >= steadyGaps && r.repeated > 0 || r.steady >= rhythmGaps && r.varied > 0
}

// noteSilence ends the held value of a periodic sensor that has been silent until a time, unless the query or a declaration
// says how long values hold.
func (s *series) noteSilence(end int64) {
	r, h := &s.rhythm, &s.held
	gap := end - r.last
	if r.steady < steadyGaps || gap <= silentGaps*r.gap || s.maxHold > 0 || !h.known || s.declared.Type != "" {
		return
	}
	meaning := "an unchanged value and not as an outage: declare its interval"
	if r.isPeriodic() {
		meaning = "an outage and not as an unchanged value: declare its interval or its type"
		h.until = min(h.until, r.last+r.gap)
	}
	if end > s.e.From && (h.value != 0 || s.e.states || s.e.needs(kindTWA)) {
		s.assumeHold(r.last, "was silent for "+duration.Approximate(time.Duration(gap)*time.Microsecond), meaning)
	}
}

// mayEndInOutage reports whether only the next number after the range can tell a late reading from an outage.
func (s *series) mayEndInOutage() bool {
	r, e := &s.rhythm, s.e
	return e.To < e.Now && s.held.known && s.held.text == nil && s.maxHold == 0 && s.declared.Type == "" &&
		r.isPeriodic() && e.To-r.last > r.gap && e.To-r.last <= silentGaps*r.gap
}

// assumeHold reports the first assumption about the held values of a series without a declared type.
func (s *series) assumeHold(at int64, event, meaning string) {
	e := s.e
	if s.rhythm.told || s.declared.Type != "" || len(e.outcome.Assumptions) > assumptionsMax {
		return
	}
	s.rhythm.told = true
	e.outcome.Assumptions = append(e.outcome.Assumptions,
		fmt.Sprintf("device %s: %q %s from %s, which counts as %s in a setting of kind sensor", e.device.id, s.sensor, event, formatTime(at), meaning))
}

// holdToEnd credits the rest of the range to the last reading.
func (s *series) holdToEnd() {
	end := s.e.end(s.held.since)
	if s.declared.Type == sensor.Planned && s.maxHold > 0 && s.e.To != math.MaxInt64 {
		end = s.e.To
	}
	s.noteSilence(min(end, s.retired))
	s.elapse(end)
}
