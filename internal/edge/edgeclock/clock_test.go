package edgeclock

import (
	"fmt"
	"testing"
)

const (
	minute = int64(60_000_000)
	hour   = 60 * minute
	year   = 365 * 24 * hour
	origin = 56 * year
)

// gateway simulates a machine, and knows the true time of each stamp.
type gateway struct {
	Clock
	Sample
	truth  int64
	stamps []stamp
}

type stamp struct {
	time, truth int64
	epoch       uint32
}

func (g *gateway) pass(d int64) { g.truth, g.Uptime, g.Wall = g.truth+d, g.Uptime+d, g.Wall+d }

// boot follows a power cut of an hour.
func (g *gateway) boot(wall int64) {
	g.truth += hour
	g.Sample = Sample{Boot: fmt.Sprint(g.truth), Wall: wall}
	g.restart()
}

func (g *gateway) bootWithError(d int64) { g.boot(g.truth + hour + d) }

func (g *gateway) restart() {
	var last stamp
	if len(g.stamps) > 0 {
		last = g.stamps[len(g.stamps)-1]
	}
	g.pass(minute)
	g.Start(g.Sample, last.time, last.epoch)
	g.record()
}

func (g *gateway) record() {
	g.pass(minute)
	g.Observe(g.Sample)
	g.stamps = append(g.stamps, stamp{g.Now(g.Sample), g.truth, g.Epoch})
}

func (g *gateway) step(wall int64) {
	g.Wall = wall
	g.record()
}

func (g *gateway) contact() { g.Confirm(g.Sample, g.truth, 0) }

func TestTimesAreRepaired(t *testing.T) {
	for name, c := range map[string]struct {
		run       func(*gateway)
		estimated int // the first stamps, which may be late by the power cuts after them
	}{
		"correct clock":           {run: func(g *gateway) { g.bootWithError(0); g.bootWithError(0) }},
		"1970":                    {run: func(g *gateway) { g.boot(0); g.record() }},
		"1970 with a restart":     {run: func(g *gateway) { g.boot(0); g.restart() }},
		"stale":                   {run: func(g *gateway) { g.bootWithError(-5 * hour) }},
		"ten years ahead":         {run: func(g *gateway) { g.bootWithError(10 * year) }},
		"set by NTP":              {run: func(g *gateway) { g.boot(0); g.Synchronized = true; g.step(g.truth); g.boot(0) }},
		"set while stopped":       {run: func(g *gateway) { g.boot(0); g.Wall = g.truth; g.restart() }},
		"set wrongly by hand":     {run: func(g *gateway) { g.boot(0); g.step(g.truth + 2*hour) }},
		"steps after contact":     {run: func(g *gateway) { g.boot(0); g.contact(); g.step(g.truth + year); g.step(0) }},
		"correct, then far ahead": {run: func(g *gateway) { g.bootWithError(0); g.bootWithError(10 * year) }},
		"three boots in 1970":     {func(g *gateway) { g.boot(0); g.boot(0); g.boot(0) }, 2},
		"1970, then correct":      {func(g *gateway) { g.boot(0); g.bootWithError(0) }, 1},
		"far ahead, then correct": {func(g *gateway) { g.bootWithError(10 * year); g.bootWithError(0) }, 1},
		"fake-hwclock":            {func(g *gateway) { g.bootWithError(-hour); g.boot(g.Wall) }, 1},
		"boot loop": {func(g *gateway) {
			for range 200 {
				g.boot(0)
			}
		}, 199},
	} {
		t.Run(name, func(t *testing.T) {
			g := &gateway{Clock: Clock{Confirmed: origin - year}, truth: origin}
			c.run(g)
			g.contact()
			g.record()
			final := g.Clone()
			g.boot(0)
			g.contact()
			previous := int64(0)
			for i, s := range g.stamps[:len(g.stamps)-1] {
				got, estimated := final.Repair(s.time, s.epoch)
				if late := got - s.truth; estimated != (i < c.estimated) || late < 0 || late > int64(max(c.estimated-i, 0))*(hour+1) || got <= previous {
					t.Errorf("stamp %d is late by %d µs, estimated %v", i, late, estimated)
				}
				if again, _ := g.Repair(s.time, s.epoch); again != got {
					t.Errorf("stamp %d moved by %d µs after it was final", i, again-got)
				}
				previous = got
			}
			if len(g.Spans) > spansMax || g.Pending() {
				t.Errorf("spans: %+v", g.Spans)
			}
		})
	}
}

// Confirmed decides whether the cluster's certificate has expired, so an error in it would prevent its own correction.
func TestWrongNTPTimeIsNotPermanent(t *testing.T) {
	g := &gateway{Clock: Clock{Confirmed: origin - year}, truth: origin}
	g.bootWithError(0)
	g.Synchronized = true
	g.step(g.truth + 20*year)
	g.step(g.truth)
	if now := g.Now(g.Sample); now != g.truth || g.Confirmed > g.truth {
		t.Errorf("at %d, the time is %d and confirmed up to %d", g.truth, now, g.Confirmed)
	}
}

func TestEpochsOfALostStateAreEstimated(t *testing.T) {
	g := &gateway{Clock: Clock{Confirmed: origin - year}, truth: origin}
	g.boot(0)
	g.contact()
	older := g.Clone()
	g.boot(0)
	g.Clock = *older
	g.boot(0)
	g.contact()
	for i, s := range g.stamps {
		if got, estimated := g.Repair(s.time, s.epoch); estimated != (i == 1) || !estimated && got != s.truth {
			t.Errorf("stamp %d is late by %d µs, estimated %v", i, got-s.truth, estimated)
		}
	}
}
