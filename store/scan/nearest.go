package scan

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// Ref identifies a sensor of a device.
type Ref struct{ Device, Sensor string }

// Lookup selects the last readings of some sensors in a range, which is usually long.
type Lookup struct {
	Series   []Ref // distinct, in any order
	From, To int64
	Count    int  // readings per sensor
	First    bool // the first readings instead of the last
	Include  telemetry.Quality
	Rollups  bool          // a rollup contributes its first and last reading
	Pieces   bool          // each of its pieces does, see Request.Pieces
	Span     time.Duration // the period that probably has enough readings; 0 is 15 minutes
	// Outage, unless nil, turns a failure of the tier into warnings, if the end of the range is local.
	Outage *Outage

	local bool // see Request.Local
}

// Reading is one result of a Lookup.
type Reading struct {
	Name     string // a telemetry.Key
	Time     int64
	Value    float64
	received int64
}

// A lookup scans ever longer windows. One that turns out to have far more readings than needed is shortened.
const (
	windowDefault = 15 * time.Minute
	windowGrowth  = 16
	windowOpen    = int64(100 * 365 * 24 * time.Hour / time.Microsecond) // a longer window covers the rest of the range
	surplusFactor = 64
	surplusMin    = 200_000
)

var errWindowTooLong = errors.New("the window has too many readings")

// Nearest returns the readings of each series of a lookup, ascending by time and arrival. Each call decodes the pages of
// its devices, so a caller should pass thousands of series at once. The last readings are searched in the tier only for the series
// that have too few local ones.
func Nearest(ctx context.Context, source Source, l Lookup) ([][]Reading, error) {
	found := make([][]Reading, len(l.Series))
	missing := make([]int, len(l.Series))
	for i := range missing {
		missing[i] = i
	}
	slices.SortFunc(missing, func(a, b int) int {
		return cmp.Or(cmp.Compare(l.Series[a].Device, l.Series[b].Device), cmp.Compare(l.Series[a].Sensor, l.Series[b].Sensor))
	})
	s := search{
		Lookup: l, source: source, found: found, missing: missing,
		width: max(1, cmp.Or(l.Span, windowDefault).Microseconds()), growth: windowGrowth,
	}
	s.local = !l.First
	if err := s.run(ctx); err != nil {
		return nil, err
	}
	if l.First {
		return found, nil
	}
	s.From = l.From
	s.local = false
	if s.To == l.To {
		s.Outage = nil
	}
	if err := s.runTiered(ctx); err != nil {
		return nil, err
	}
	return found, nil
}

// search is one call of Nearest. Its range shrinks to the part that has not been read.
type search struct {
	Lookup
	source        Source
	found         [][]Reading
	missing       []int // sorted positions of the series with fewer than Count readings
	width, growth int64
}

func (s *search) done() bool { return len(s.missing) == 0 || s.From >= s.To }

func (s *search) run(ctx context.Context) error {
	for !s.done() {
		window := s.window(s.width)
		more, err := window.read(ctx, s.source, s.missing, s.width > time.Second.Microseconds() && s.width < windowOpen)
		if tiered, ok := errors.AsType[*TieredError](err); ok {
			if tiered.Last < s.From || tiered.Last >= s.To {
				return nil
			}
			s.From = tiered.Last + 1
			continue
		}
		if errors.Is(err, errWindowTooLong) {
			s.width /= 8
			s.growth = 2
			continue
		}
		if err != nil {
			return err
		}
		for n, i := range s.missing {
			s.found[i] = s.keep(append(more[n], s.found[i]...))
		}
		s.missing = slices.DeleteFunc(s.missing, func(i int) bool { return len(s.found[i]) == s.Count })
		if s.First {
			s.From = window.To
		} else {
			s.To = window.From
		}
		if !s.done() {
			s.width *= s.growth
		}
	}
	return nil
}

func (s *search) runTiered(ctx context.Context) error {
	if s.done() {
		return nil
	}
	if !s.Outage.Occurred() {
		err := s.run(ctx)
		if err == nil || s.Outage == nil || ctx.Err() != nil {
			return err
		}
		s.Outage.cause = err
	}
	for _, i := range s.missing {
		s.Outage.report(s.Series[i], s.To)
	}
	return nil
}

// window returns the near end of the range.
func (l Lookup) window(width int64) *Lookup {
	switch {
	case width >= windowOpen || uint64(l.To-l.From) <= uint64(width):
	case l.First:
		l.To = l.From + width
	default:
		l.From = l.To - width
	}
	return &l
}

// keep sorts readings, and drops those beyond Count.
func (l *Lookup) keep(list []Reading) []Reading {
	slices.SortStableFunc(list, func(a, b Reading) int {
		return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.received, b.received))
	})
	if l.First {
		return list[:min(len(list), l.Count)]
	}
	return list[max(0, len(list)-l.Count):]
}

// request returns the scan for some sorted positions of Series, and where the positions of each device begin.
func (l *Lookup) request(positions []int) (r *Request, starts []int) {
	r = &Request{From: l.From, To: l.To, Include: l.Include, Rollups: l.Rollups, Pieces: l.Pieces, Local: l.local}
	named := map[string]bool{}
	for n, i := range positions {
		ref := l.Series[i]
		if n == 0 || ref.Device != r.Devices[len(r.Devices)-1] {
			r.Devices = append(r.Devices, ref.Device)
			starts = append(starts, n)
		}
		if !named[ref.Sensor] {
			named[ref.Sensor] = true
			r.Sensors.Names = append(r.Sensors.Names, ref.Sensor)
		}
	}
	slices.Sort(r.Sensors.Names)
	return r, append(starts, len(positions))
}

func (l *Lookup) read(ctx context.Context, source Source, positions []int, bounded bool) ([][]Reading, error) {
	request, starts := l.request(positions)
	found := make([][]Reading, len(positions))
	budget := math.MaxInt
	if bounded {
		budget = surplusMin + surplusFactor*l.Count*len(positions)
	}
	return found, source.Scan(ctx, request, func(slice *Slice) error {
		first := starts[slice.Device]
		own := positions[first:starts[slice.Device+1]]
		for i := range slice.Series {
			s := &slice.Series[i]
			n, wanted := slices.BinarySearchFunc(own, telemetry.SensorOf(s.Name), func(position int, sensor string) int {
				return cmp.Compare(l.Series[position].Sensor, sensor)
			})
			if !wanted {
				continue
			}
			if budget -= len(s.Times); budget < 0 {
				return errWindowTooLong
			}
			found[first+n] = l.keep(l.appendCandidates(found[first+n], s))
		}
		return nil
	})
}

func (l *Lookup) appendCandidates(list []Reading, s *Series) []Reading {
	var pieces []Summary
	for i := range s.Summaries {
		pieces = append(pieces, s.Summaries[i].Pieces()...)
	}
	for _, r := range pieces {
		if l.From <= r.FirstTime && r.FirstTime < l.To {
			list = append(list, Reading{Name: s.Name, Time: r.FirstTime, Value: r.First})
		}
		if r.Count > 1 && l.From <= r.LastTime && r.LastTime < l.To {
			list = append(list, Reading{Name: s.Name, Time: r.LastTime, Value: r.Last})
		}
	}
	lo, hi := max(0, len(s.Times)-l.Count), len(s.Times)
	if l.First {
		lo, hi = 0, min(hi, l.Count)
	}
	list = slices.Grow(list, hi-lo)
	for i := lo; i < hi; i++ {
		r := Reading{Name: s.Name, Time: s.Times[i], Value: s.Values[i]}
		if len(s.Received) > 0 {
			r.received = s.Received[i]
		}
		list = append(list, r)
	}
	return list
}
