package attributes

import (
	"iter"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// history has the timelines of a device's attributes that have changed. It is stored as a packedHistory.
type history struct {
	timelines []timeline
	forgotten int64 // 0, or the time before which removed attributes are unknown
}

const (
	// historyBytesMax holds about 140 changes of short values: over four months of daily moves.
	historyBytesMax = 8 << 10
	// volatileMicros is six hours. An attribute that changes with most messages, and faster than this, has no history.
	volatileMicros = 6 * 3600 * 1_000_000
	// aheadMicros is a day, which covers a clock in the wrong time zone.
	aheadMicros = 24 * 3600 * 1_000_000
)

func (h *history) bytes() (bytes int) {
	for i := range h.timelines {
		bytes += h.timelines[i].bytes()
	}
	return bytes
}

func (h *history) index(name string) int {
	return slices.IndexFunc(h.timelines, func(t timeline) bool { return t.name == name })
}

func (s *State) named(l *list, name string) *attribute {
	if key, known := s.devices.Known(name); known {
		return l.find(0, key)
	}
	return nil
}

// timeline returns a copy of the timeline of any name. a is the current attribute, or nil.
func (l *list) timeline(name string, a *attribute) timeline {
	t, past := timeline{name: name}, l.past.unpack()
	switch i := past.index(name); {
	case i >= 0:
		t = past.timelines[i]
	case a != nil:
		t.origin = a.origin
		t.runs = append(make([]run, 0, 2), run{from: a.since, last: a.since, value: a.value})
	case past.forgotten != 0:
		t.origin = originUnknown
		t.runs = []run{{from: past.forgotten, last: past.forgotten}}
	}
	return t
}

// History yields math.MinInt64 and then each time at which one of the named attributes changes, after setting values.
func (s *State) History(dev uint32, names, values []string) iter.Seq[int64] {
	return func(yield func(int64) bool) {
		l := new(*s.lists.Peek(dev))
		l.past = slices.Clone(l.past) // the caller keeps the values
		timelines, times := make([]timeline, len(names)), []int64{math.MinInt64}
		for i, name := range names {
			timelines[i] = l.timeline(name, s.named(l, name))
			for _, r := range timelines[i].runs {
				if times = append(times, r.from); r.bounded {
					times = append(times, r.last+1)
				}
			}
		}
		slices.Sort(times)
		for n, time := range times {
			changed := n == 0
			for i := range timelines {
				value := timelines[i].at(time)
				changed = changed || value != values[i]
				values[i] = value
			}
			if changed && !yield(time) {
				return
			}
		}
	}
}

// keep stores a timeline. While the history exceeds a limit, the largest timeline loses its oldest run. l.of must be writable.
func (s *State) keep(l *list, t timeline, limit int) {
	next := l.past.unpack()
	i := next.index(t.name)
	if i < 0 {
		i = len(next.timelines)
		next.timelines = append(next.timelines, t)
	}
	next.timelines[i] = t
	for s.settle(l, &next, i); next.bytes() > limit; s.settle(l, &next, i) {
		largest := slices.MaxFunc(next.timelines, func(a, b timeline) int { return a.bytes() - b.bytes() })
		i = next.index(largest.name)
		next.timelines[i] = timeline{largest.name, originUnknown, largest.runs[1:]}
	}
	s.devices.Budget.Charge(next.bytes() - l.past.bytes())
	l.past = next.pack()
}

// settle copies the start of a timeline's final run to the attribute, which replaces a timeline that has no other runs.
func (s *State) settle(l *list, h *history, i int) {
	t := &h.timelines[i]
	a := s.named(l, t.name)
	if a != nil {
		a.since, a.origin = t.final().from, t.origin
	}
	if len(t.runs) > 1 {
		return
	}
	if a == nil && t.origin == originUnknown {
		h.forgotten = max(h.forgotten, t.final().from)
	}
	h.timelines = slices.Delete(h.timelines, i, i+1)
}

// reportTime returns the time from which a message's attributes apply: that of its readings, unless it is far ahead.
func reportTime(e *block.Entry) int64 {
	if e.Time > e.Received+aheadMicros {
		return e.Received
	}
	return e.Time
}

// reportLimit stops the growth of histories when memory is short.
func (s *State) reportLimit(l *list) int {
	if s.devices.Budget.Allows(device.FleetGrowth) {
		return historyBytesMax
	}
	return l.past.bytes()
}

// recordLate records a report that does not change the current value.
func (s *State) recordLate(l *list, a *attribute, time int64, value string) {
	name := s.devices.Name(a.key)
	if time < a.since && !l.past.has(name) {
		if a.origin == originUnknown {
			return
		}
		if a.value == value {
			a.since = time
			return
		}
	}
	t := l.timeline(name, a)
	t.final().last = max(t.final().last, a.time)
	t.insert(time, value)
	t.end(time, a.value)
	s.keep(l, t, s.reportLimit(l))
}

// recordChange records that a message has set an attribute. old is its previous state, or nil.
func (s *State) recordChange(l *list, a, old *attribute, e *block.Entry) {
	name, time := s.devices.Name(a.key), reportTime(e)
	volatile := old != nil && a.churn >= churnVolatile && time-old.since < volatileMicros
	switch {
	case old == nil && l.past == nil:
		a.since = time
	case volatile && a.origin == originUnknown && !l.past.has(name):
		a.since = max(a.since, time)
	case volatile && a.churn == churnMax && l.past.hasOnly(name):
		l.past = nil
		a.since, a.origin = max(a.since, time), originUnknown
	case volatile && a.churn == churnMax:
		s.keep(l, timeline{name, originUnknown, []run{{from: max(a.since, time), value: a.value}}}, historyBytesMax)
	case l.past == nil && l.past.begin(name, a, old, time, s.reportLimit(l)):
		s.devices.Budget.Charge(l.past.bytes())
	case old != nil && l.past.extend(name, a, old, time, s.reportLimit(l)):
		s.devices.Budget.Charge(runBytes + len(a.value))
	default:
		t := l.timeline(name, old)
		if old != nil {
			t.final().last = max(t.final().last, min(old.time, time))
		}
		t.insert(time, a.value)
		t.end(e.Received, a.value)
		s.keep(l, t, s.reportLimit(l))
	}
}

// recordPut records the difference between a device's attributes and those before a put.
func (s *State) recordPut(at device.At, dev uint32, before list, received int64) {
	if replaysWithoutHistory(at.Level) {
		return
	}
	l := s.lists.At(dev)
	for i := range l.of {
		if old := before.find(i, l.of[i].key); old != nil {
			l.of[i].since, l.of[i].origin = old.since, old.origin
		}
	}
	d := s.devices.Devices.Peek(dev)
	silent := s.devices.Sensors(dev) == 0 && d.FirstSeen == d.LastSeen
	for _, key := range s.changed {
		old, value := before.find(0, key), ""
		if a := l.find(0, key); a != nil {
			value = a.value
		}
		t := before.timeline(s.devices.Name(key), old)
		if old != nil {
			t.final().last = max(t.final().last, min(old.time, received))
		} else if len(t.runs) == 0 && silent {
			t.origin = originSame
		}
		t.end(received, value)
		s.keep(l, t, historyBytesMax)
	}
}

// putBack returns the history with no time after now.
func (p packedHistory) putBack(now int64) packedHistory {
	if p == nil {
		return nil
	}
	h := p.unpack()
	h.forgotten = min(h.forgotten, now)
	for _, t := range h.timelines {
		for i, r := range t.runs {
			t.runs[i].from, t.runs[i].last = min(r.from, now), min(r.last, now)
		}
	}
	return h.encode()
}

// Confirmed returns the latest time at which an attribute was reported or set.
func (s *State) Confirmed(dev uint32, name string) int64 {
	if a := s.named(s.lists.Peek(dev), name); a != nil {
		return max(a.time, a.since)
	}
	return 0
}
