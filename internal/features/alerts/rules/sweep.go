package rules

import (
	"cmp"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/filter"
)

// A condition can also begin or end without a reading: when the rule, an attribute or a shadow changes, or as time passes.

const (
	// pollMin is just below the interval at which the leader checks timers.
	pollMin, pollMax = 4 * second, minute
	// pollPerPair is the pause for each pair of a device and a polled rule in microseconds, a thousand times its cost.
	pollPerPair = 100
)

// AttributeChanged is called after an attribute of a device has changed. key is its number in the registry.
func (s *State) AttributeChanged(dev, key uint32) {
	if len(s.rules) == 0 {
		return
	}
	if dev < s.devices.Len() && s.deps.Sensors.SelectsBy(s.deps.Devices.Name(key)) {
		s.devices.At(dev).cache.settled = false
	}
	if _, used := slices.BinarySearch(s.index.attributes, s.deps.Devices.Name(key)); used {
		s.Changed(dev)
	} else if s.index.gauges {
		if w := s.watchedNumber(key); w != nil && w.rank > 0 {
			s.of(dev).changed = true
		}
	}
}

// ShadowChanged is called after a shadow of a device has changed. It reports whether any rule uses shadows.
func (s *State) ShadowChanged(id string) bool {
	if dev, ok := s.deps.Devices.Find(id); ok && s.index.shadows {
		s.Changed(dev)
	}
	return s.index.shadows
}

// Changed makes the next message or tick evaluate a device with its new attributes and shadows.
func (s *State) Changed(dev uint32) {
	d := s.of(dev)
	d.cache.index, d.changed = nil, len(s.index.swept) > 0
}

// Uses reports whether a rule names an attribute.
func (s *State) Uses(attribute string) bool { return slices.Contains(s.index.attributes, attribute) }

func bySeverity(a, b *installed) int {
	return cmp.Or(cmp.Compare(b.Severity, a.Severity), cmp.Compare(a.number, b.number))
}

// eachNumber yields the numbers of all devices.
func (s *State) eachNumber(yield func(uint32) bool) {
	for dev := range s.deps.Devices.Devices.Len() {
		if s.id(dev) != "" && !yield(dev) {
			return
		}
	}
}

// sweepNew evaluates new and edited rules on the values that the devices have.
func (s *State) sweepNew(at device.At, rules []*installed) {
	for dev := range s.eachNumber {
		if s.inAgent() { // its clock advances only with the next message or tick
			s.Changed(dev)
			continue
		}
		d := s.load(dev)
		for _, r := range rules {
			s.reconcile(d, r, effects{s: s, at: at, dev: dev, time: at.Now, now: at.Now})
		}
	}
}

// sweepChanged evaluates the devices whose attributes or shadows have changed.
func (s *State) sweepChanged(at device.At) {
	for dev, n := uint32(0), 0; dev < s.devices.Len() && n < transitionsPerTick; dev++ {
		if !s.devices.Peek(dev).changed {
			continue
		}
		d := s.load(dev)
		for _, r := range s.index.swept {
			s.reconcile(d, r, effects{s: s, at: at, dev: dev, time: at.Now, now: at.Now})
		}
		d.changed = false
		n++
	}
}

func (s *State) pollDue(now int64) bool {
	return (len(s.index.polled) > 0 || s.settles()) && (now >= s.nextPoll || s.nextPoll > now+2*pollMax)
}

// poll evaluates the rules that depend on the time. since is when the leader began to listen.
func (s *State) poll(at device.At, since int64) {
	pairs := int64(s.deps.Devices.Count() * len(s.index.polled))
	if s.settles() {
		pairs += int64(s.deps.Devices.Count() * len(s.index.settling))
	}
	s.pollSettled(at, since)
	s.nextPoll = at.Now + min(max(pairs*pollPerPair, pollMin), pollMax)
	silenceMin := math.Inf(1)
	for _, r := range s.index.polled {
		silenceMin = min(silenceMin, r.silenceMin())
	}
	for dev := range s.eachNumber {
		if s.silence(dev, at.Now) < silenceMin && (dev >= s.devices.Len() || len(s.devices.Peek(dev).tracks) == 0) {
			continue
		}
		d := s.load(dev)
		for _, r := range s.index.polled {
			if at.Now >= since+r.grace {
				s.reconcile(d, r, effects{s: s, at: at, dev: dev, time: at.Now, now: at.Now, skew: s.lastSeen(dev) - at.Now})
			}
		}
	}
}

// silenceMin returns the seconds for which a device must be silent before a poll can affect the idle rule.
func (r *Rule) silenceMin() (seconds float64) {
	for _, t := range r.condition.Required() {
		if t.Left == nil && r.inputs[t.Sensor].Kind == filter.InputSilence && t.Op[0] == '>' && !r.usesChange {
			seconds = max(seconds, t.Number)
		}
	}
	return seconds
}

// reconcile brings a rule in line with its condition for the device that is loaded. Durations are left to the timers.
func (s *State) reconcile(d *perDevice, r *installed, x effects) {
	if !d.cache.selected.has(r.number) {
		return
	}
	if s.live.received = x.now; r.usesChange {
		s.live.followChanges(r.Rule)
	}
	for _, tags := range s.eachSeries(d, r) {
		s.reconcileSeries(d, r, tags, x)
	}
}

// reconcileSeries is reconcile for one set of tags.
func (s *State) reconcileSeries(d *perDevice, r *installed, tags string, x effects) {
	i, found := s.findSeries(d, r, tags)
	if !found {
		fresh := progress{tags: tags}
		if !s.holds(x.dev, d, r, &fresh, x.now) || !s.mayBegin(x.dev, d, r) {
			return
		}
		d.tracks = slices.Insert(d.tracks, i, track{progress: fresh, rule: r, quiet: s.deps.Anomalies.Imported(x.dev)})
	} else if x.onlyIdle {
		return
	}
	t := &d.tracks[i]
	phase := t.phase
	if t.quiet && r.polled && !s.deps.Anomalies.Imported(x.dev) {
		s.abandon(x.at, x.dev, t, x.now)
		t.quiet = false
	}
	if !s.delegated(x.dev, t) && (t.phase < firing || !d.correcting(r.Rule, math.MinInt64)) {
		x.track, x.holds = t, s.holds(x.dev, d, r, &t.progress, x.now)
		if newest := s.live.newest(); !r.polled && x.holds && newest != math.MinInt64 {
			x.late = x.now-newest > s.staleAfter()
		}
		s.reconcileTrack(x)
	}
	if t.phase != phase && r.indexed {
		d.cache.settled = false
	}
	if t.phase == idle {
		d.tracks = slices.Delete(d.tracks, i, i+1)
	}
}

func (s *State) reconcileTrack(x effects) {
	t := x.track
	switch ended := !x.holds && t.rule.ended(&s.live.inputs) && !t.rule.undecided(&t.cause, &s.live.inputs); {
	case t.phase == pending && !x.holds:
		if t.phase = idle; s.limited(x.dev, t, x.now) {
			s.miss(x.dev, t.rule)
		}
	case t.phase == clearing && !ended:
		t.phase = firing
	case t.phase == idle, t.phase == firing && ended, t.quiet && t.rule.polled:
		s.step(x)
	case t.phase == pending:
		t.cause = t.rule.cause(&s.live.inputs)
	}
	t.holding = x.holds && t.until != 0
}

// mayBegin reports whether a condition that holds without a new reading counts.
func (s *State) mayBegin(dev uint32, d *perDevice, r *installed) bool {
	tags := ""
	if s.live.separate {
		tags = s.live.tags
	}
	switch agentUntil := d.findSeriesHistory(r, tags).agentUntil; {
	case s.deps.Anomalies.Muted(s.id(dev)):
		return false
	case r.polled:
		return s.deps.Device(dev).State() == "active"
	default:
		return !s.deps.Anomalies.Imported(dev) && (agentUntil == 0 || s.live.newest() >= agentUntil)
	}
}
