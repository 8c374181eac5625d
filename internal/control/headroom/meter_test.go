package headroom

import (
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// run feeds a meter with a sample whose totals are those of one second.
func run(m *Meter, rate Sample, d time.Duration) {
	for range d / time.Second {
		s := rate
		if n := len(m.samples); n > 0 {
			last := m.samples[n-1]
			s.CPU += last.CPU
			s.Idle += last.Idle
			s.MessageCost += last.MessageCost
			s.Entries += last.Entries
			s.Wait += last.Wait
			s.QueryTime += last.QueryTime
			s.Deliveries += last.Deliveries
			s.Reads += last.Reads
			s.Syncs += last.Syncs
			s.Publishes += last.Publishes
			s.RowWrites += last.RowWrites
			s.WindowWrites += last.WindowWrites
		}
		time.Sleep(time.Second)
		m.add(time.Now(), s)
	}
}

func TestHeadroomNamesTheScarcestResource(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		rate       Sample
		resource   Resource
		now, after float64
	}{
		"small batches":          {Sample{CPU: 1000 * ms, Idle: 1000 * ms, MessageCost: 60 * ms, Entries: 9000, Syncs: 2000}, CPU, 0.93, 0.93},
		"full batches":           {Sample{CPU: 1000 * ms, Idle: 1000 * ms, MessageCost: 900 * ms, Entries: 300, Syncs: 80}, CPU, 0.44, 0.4},
		"direct clients":         {Sample{CPU: 1000 * ms, Idle: 1000 * ms, MessageCost: 200 * ms, Publishes: 30_000}, CPU, 0.43, 0.21},
		"work without a counter": {Sample{CPU: 1800 * ms, Idle: 200 * ms, Entries: 10, Syncs: 110}, CPU, 0.02, 0.02},
		"a quota":                {Sample{CPU: 1500 * ms, Idle: time.Minute}, CPU, 0.15, 0.15},
		"a busy neighbor":        {Sample{CPU: 300 * ms, Idle: 100 * ms}, CPU, 0.15, 0.15},
		"a shared machine":       {Sample{CPU: 500 * ms, Idle: 500 * ms, Colocated: 3}, CPU, 0.15, 0.15},
		"idle on a busy host":    {Sample{CPU: 10 * ms, Wait: 40 * ms}, CPU, 0.97, 0.97},
		"starved on a busy host": {Sample{CPU: 100 * ms, Wait: 1900 * ms}, CPU, 0, 0},
		"nodes fill their host":  {Sample{CPU: 600 * ms, Wait: 600 * ms, Colocated: 3}, CPU, 0, 0},
		"long queries":           {Sample{CPU: 1000 * ms, Idle: 1000 * ms, Entries: 5000, QueryTime: 500 * ms}, CPU, 0.71, 0.57},
		"short queries":          {Sample{CPU: 1000 * ms, Idle: 1000 * ms, Entries: 5000, Reads: 2500}, CPU, 0.71, 0.57},
		"subscribers":            {Sample{CPU: 1000 * ms, Idle: 1000 * ms, Entries: 5000, Deliveries: 17_000}, CPU, 0.71, 0.57},
		"memory":                 {Sample{Memory: 1.1, Connections: 0.2}, Memory, 0, 0},
		"connections":            {Sample{Memory: 0.2, Connections: 0.4}, Connections, 0.6, 0.4},
		"rows":                   {Sample{RowWrites: 4000 * ms, Leaders: 8}, Database, 0.5, 0.5},
		"windows":                {Sample{WindowWrites: 500 * ms, Leaders: 8}, Database, 0.5, 0.25},
	} {
		synctest.Test(t, func(t *testing.T) {
			c.rate.Cores = 2
			c.rate.Replicas = 24
			c.rate.Takeover = 1.5
			var m Meter
			run(&m, c.rate, time.Minute)
			now, after, ok := m.Headroom()
			if !ok || now.Resource != c.resource || !(math.Abs(now.Ratio-c.now) < 0.05 && math.Abs(after.Ratio-c.after) < 0.05) {
				t.Errorf("%s: %+v and %+v, want %s with %v and %v", name, now, after, c.resource, c.now, c.after)
			}
		})
	}
}

func TestAlarmComesBeforeAZoneLossWouldOverload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Meter
		for i, step := range []struct {
			connections float64
			lasts       time.Duration
			alarm       bool
		}{{0.55, time.Hour, false}, {0.6, alarmAfter / 2, false}, {0.6, alarmAfter, true}, {0.55, time.Minute, true}, {0.5, time.Second, false}} {
			run(&m, Sample{Connections: step.connections, Memory: 0.95, Takeover: 1.5}, step.lasts)
			if got := m.Alarm(); strings.Contains(got, "limited by connections") != step.alarm || !step.alarm && got != "" {
				t.Errorf("step %d, %+v: alarm %q", i, step, got)
			}
		}
		if len(m.samples) > int(window/time.Second)+1 {
			t.Errorf("%d samples are kept", len(m.samples))
		}
	})
}
