package aggregate

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/internal/query/sensor"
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
	// steadyGaps similar gaps in a row show that a sensor reports regularly.
	steadyGaps = 3
	// silentGaps of them are an outage, as with a declared interval.
	silentGaps = 3
)

// rhythm follows the gaps between the readings of a series.
type rhythm struct {
	last, gap int64
	steady    int  // the latest gaps that were similar
	told      bool // an assumption about the series' held values was reported
}

func similar(a, b int64) bool { return 4*min(a, b) > 3*max(a, b) }

// followRhythm reports an assumption if the value of a regular sensor is held through an outage that ends at a time.
func (s *series) followRhythm(end int64) {
	r := &s.rhythm
	gap := end - r.last
	if gap <= 0 {
		return
	}
	outage := r.steady >= steadyGaps && gap > silentGaps*r.gap
	if outage && s.maxHold == 0 && s.held.known && (s.held.value != 0 || s.e.states || s.e.needs(kindTWA)) {
		s.assumeHold(r.last, "was silent for "+duration.Approximate(time.Duration(gap)*time.Microsecond),
			"an unchanged value and not as an outage: declare its interval")
	}
	if !similar(gap, r.gap) {
		r.steady = 0
	}
	r.steady++
	r.last, r.gap = end, gap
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
	s.followRhythm(min(end, s.retired))
	s.elapse(end)
}
