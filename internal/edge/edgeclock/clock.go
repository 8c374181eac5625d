package edgeclock

import "slices"

// tolerance is the largest error that is left uncorrected, in microseconds.
const tolerance = 2_000_000

// spansMax keeps a stored Clock within 4 KiB. A boot with a wrong clock takes two spans.
const spansMax = 48

// Clock is the agent's time and its corrections, in microseconds. Its JSON is stored. Call Start before other methods.
type Clock struct {
	Epoch      uint32 `json:"epoch"` // the current one, from 1
	Boot       string `json:"boot"`
	Offset     int64  `json:"offset"`      // the agent's time minus uptime
	WallOffset int64  `json:"wall_offset"` // the system's time minus uptime, to notice steps
	Confirmed  int64  `json:"confirmed"`   // the cluster's latest time; an error of NTP must not become permanent
	Spans      []Span `json:"spans"`       // the pending ones are last
}

// Span is the correction of the epochs from First up to the next span.
type Span struct {
	First     uint32 `json:"first"`
	Shift     int64  `json:"shift,omitempty"`
	Estimated bool   `json:"estimated,omitempty"`
	Pending   bool   `json:"pending,omitempty"`

	// These describe pending spans only.
	Unset bool  `json:"unset,omitempty"` // the system clock was behind a time that had already passed
	Gap   int64 `json:"gap,omitempty"`   // if the span begins a boot: the apparent time since the last record
}

// Clone returns an independent copy.
func (c *Clock) Clone() *Clock {
	clone := *c
	clone.Spans = slices.Clone(c.Spans)
	return &clone
}

// Start begins the epoch of a new process. last is the time of the latest stored record, and epoch is its epoch.
func (c *Clock) Start(s Sample, last int64, epoch uint32) {
	if epoch > c.Epoch && len(c.Spans) > 0 && !c.Pending() { // damage has left an older Clock
		c.Boot = ""
		c.begin(c.Offset, Span{Estimated: true})
	}
	last, _ = c.Repair(last, epoch)
	c.Epoch = max(c.Epoch, epoch)
	if s.Boot == c.Boot && len(c.Spans) > 0 {
		c.Epoch++
	} else {
		last = max(last, c.Confirmed)
		now := s.Wall
		unset := now < last-tolerance
		if unset {
			now = last + s.Uptime
		}
		c.Boot, c.WallOffset = s.Boot, s.Wall-s.Uptime
		c.begin(now-s.Uptime, Span{Pending: true, Unset: unset, Gap: max(now-s.Uptime-last, 1)})
	}
	c.Observe(s)
}

// Now returns the agent's time.
func (c *Clock) Now(s Sample) int64 { return s.Uptime + c.Offset }

// Pending reports whether the time awaits confirmation.
func (c *Clock) Pending() bool { return c.Spans[len(c.Spans)-1].Pending }

// Observe follows a step of the system clock, and reports whether the Clock changed.
func (c *Clock) Observe(s Sample) (changed bool) {
	offset := s.Wall - s.Uptime
	if changed = !within(offset-c.WallOffset, tolerance); changed {
		c.WallOffset = offset
	}
	if s.Wall < c.Confirmed-tolerance {
		return changed
	}
	if changed && !within(offset-c.Offset, tolerance) {
		c.correct(offset - c.Offset)
		c.begin(offset, Span{Pending: true})
	}
	if s.Synchronized && c.Pending() {
		return c.finalize(s, s.Wall, 0)
	}
	return changed
}

// Confirm takes the cluster's time at s, give or take uncertainty, and makes all corrections final. It reports whether
// corrections or the offset changed.
func (c *Clock) Confirm(s Sample, now, uncertainty int64) (changed bool) {
	c.Confirmed = now - uncertainty
	return c.finalize(s, now, uncertainty)
}

func (c *Clock) finalize(s Sample, now, uncertainty int64) (changed bool) {
	shift := now - c.Now(s)
	if within(shift, tolerance+uncertainty) {
		shift = 0
	}
	changed = shift != 0 || c.Pending()
	c.correct(shift)
	for i, span := range c.Spans {
		c.Spans[i] = Span{First: span.First, Shift: span.Shift, Estimated: span.Estimated}
	}
	c.Spans = slices.CompactFunc(c.Spans, func(a, b Span) bool { return a.Shift == b.Shift && a.Estimated == b.Estimated })
	if shift != 0 {
		c.begin(c.Offset+shift, Span{})
	}
	return changed
}

// correct adds the error of the current epoch to the pending spans.
func (c *Clock) correct(shift int64) {
	earlierBoot := false
	for i := len(c.Spans) - 1; i >= 0 && c.Spans[i].Pending; i-- {
		span := &c.Spans[i]
		span.Shift += shift
		span.Estimated = span.Estimated || earlierBoot && (shift != 0 || span.Unset)
		if span.Gap == 0 || i == 0 {
			continue
		}
		earlierBoot = true
		if c.Spans[i-1].Unset { // its position meant nothing, so close the gap
			shift, span.Gap = shift+span.Gap-1, 1
		} else if shift < 0 { // it may have been right, so move it only to keep the order
			shift, span.Gap = min(shift+span.Gap, 0), max(shift+span.Gap, 1)
		}
	}
}

func (c *Clock) begin(offset int64, span Span) {
	c.Epoch++
	c.Offset, span.First = offset, c.Epoch
	if len(c.Spans) >= spansMax {
		// Boots during one outage can share a span. Otherwise the oldest span goes, whose messages were sent long ago.
		drop := 0
		for i := len(c.Spans) - 1; i > 0 && c.Spans[i-1].Pending; i-- {
			if c.Spans[i].Shift == c.Spans[i-1].Shift {
				drop = i
			}
		}
		c.Spans = slices.Delete(c.Spans, drop, drop+1)
	}
	c.Spans = append(c.Spans, span)
}

// Repair corrects a time of an epoch. Times of epoch 0 did not come from this clock, and stay unchanged.
func (c *Clock) Repair(t int64, epoch uint32) (repaired int64, estimated bool) {
	if epoch == 0 || t == 0 {
		return t, false
	}
	for _, span := range slices.Backward(c.Spans) {
		if span.First <= epoch {
			return t + span.Shift, span.Estimated
		}
	}
	return t, true
}

func within(difference, limit int64) bool { return -limit <= difference && difference <= limit }
