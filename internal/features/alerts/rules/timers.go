package rules

import (
	"cmp"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
)

// A device that reports only changes sends nothing while its door stays open. So a pending or clearing phase also ends by the clock
// of the shard, counted from the receipt of the reading that began it.

const (
	// reconnectGrace is how long a new leader waits before it trusts a silence: after an outage, devices need time to send
	// their buffers.
	reconnectGrace = minute
	// agentGrace lets an edge agent that evaluates a rule report its alert first.
	agentGrace = 30 * second
	// transitionsPerTick keeps one entry to some tens of milliseconds. The leader checks timers every 5 s.
	transitionsPerTick = 5000
)

// phaseEnd is the time at which the clock ends a pending or clearing phase, or math.MaxInt64. since is when the leader began to listen.
func (s *State) phaseEnd(dev uint32, t *track, since int64) int64 {
	if t.phase == firing || t.quiet || t.phase == pending && s.room(dev, t) != anomalies.HasRoom {
		return math.MaxInt64
	}
	delay := t.rule.delay(&t.progress).Microseconds()
	due := max(t.received+delay, since+min(delay, reconnectGrace))
	if t.phase == clearing {
		return due
	}
	if t.until != 0 {
		due = max(due, s.wallTime(dev, t, t.rule.due(&t.progress)))
	}
	if t.monitored {
		due += agentGrace
	}
	return max(due, s.deps.Anomalies.MaintenanceUntil(dev))
}

// windowEnd is the time at which the clock ends the window of a track's schedule, or math.MaxInt64.
func (s *State) windowEnd(dev uint32, t *track) int64 {
	if t.until == 0 || t.quiet || s.delegated(dev, t) {
		return math.MaxInt64
	}
	return s.wallTime(dev, t, t.until)
}

// changeEnd is changeWindows.nextEnd for a track.
func (s *State) changeEnd(dev uint32, t *track) (received, time int64) {
	if !t.rule.usesChange || t.quiet || s.delegated(dev, t) {
		return math.MaxInt64, 0
	}
	return s.devices.Peek(dev).changes.nextEnd(t.rule.Rule, t.checked)
}

// wallTime postpones a time of a schedule while a backlog may still be arriving.
func (s *State) wallTime(dev uint32, t *track, time int64) int64 {
	if t.late {
		return max(time, s.lastSeen(dev)+backlogPatience)
	}
	return time
}

// deadline is the time at which a track expires, or math.MaxInt64.
func (s *State) deadline(dev uint32, t *track, since int64) int64 {
	settles, _ := s.changeEnd(dev, t)
	return min(settles, s.phaseEnd(dev, t, since), s.windowEnd(dev, t), s.catchUpTime(t))
}

// catchUpTime is when a rule of version 0 acts on an alert that a backlog has left open, or math.MaxInt64. Such rules
// accept readings up to legacyStaleAfter.
func (s *State) catchUpTime(t *track) int64 {
	if !t.stale || t.phase != firing || t.quiet || t.rule.Version != 0 || t.rule.OnOpen == nil ||
		t.received-t.alert.Opened > legacyStaleAfter || s.replaysWithoutAlerting() || s.inAgent() {
		return math.MaxInt64
	}
	return t.received + 2*backlogPause
}

// limited reports whether only a limit keeps a pending track from opening.
func (s *State) limited(dev uint32, t *track, now int64) bool {
	return now >= t.since+t.rule.For.Microseconds() && s.room(dev, t) != anomalies.HasRoom
}

// dueSeverity returns the highest severity among the tracks of a device that have expired or are obsolete, or 0.
func (s *State) dueSeverity(dev uint32, now, since int64) (severity float64) {
	d := s.devices.Peek(dev)
	for _, tracks := range [...][]track{d.tracks, d.exact} {
		for i := range tracks {
			if t := &tracks[i]; t.phase != idle && (now >= s.deadline(dev, t, since) || s.obsolete(dev, t)) {
				severity = max(severity, t.rule.Severity)
			}
		}
	}
	return severity
}

// Due implements device.Component.
func (s *State) Due(now, since int64) bool {
	if len(s.queue) > 0 || slices.ContainsFunc(s.index.swept, isUnswept) || since > 0 && s.pollDue(now) {
		return true
	}
	for dev := uint32(0); since > 0 && dev < s.devices.Len(); dev++ {
		if d := s.devices.Peek(dev); d.changed || now >= min(d.backlog.deadline(), d.plan.due(), s.heldUntil(dev)) || s.dueSeverity(dev, now, since) > 0 {
			return true
		}
	}
	return false
}

// Tick implements device.Component.
func (s *State) Tick(at device.At, since int64) {
	s.introduce(at, stepsPerTick)
	if since > 0 {
		s.advancePlans(at.Now)
		if s.sweepChanged(at); s.pollDue(at.Now) {
			s.poll(at, since)
		}
		timed := s.timedDevices()
		s.tickTimers(at, since, timed)
		s.tickBacklogs(at, timed)
		s.releaseHeld(at, timed)
	}
	s.runActions(at)
}

// timedDevices returns the devices that may have a deadline.
func (s *State) timedDevices() (list []uint32) {
	for dev := range s.devices.Len() {
		if d := s.devices.Peek(dev); len(d.tracks)+len(d.exact)+len(d.histories) > 0 || d.backlog != nil {
			list = append(list, dev)
		}
	}
	return list
}

// urgent is a device with the severity of its waiting work.
type urgent struct {
	dev      uint32
	severity float64
}

// sortUrgent puts the highest severity first.
func (s *State) sortUrgent(list []urgent) {
	if !s.replaysWithoutAlerting() {
		slices.SortStableFunc(list, func(a, b urgent) int { return cmp.Compare(b.severity, a.severity) })
	}
}

func (s *State) tickTimers(at device.At, since int64, devices []uint32) {
	var due []urgent
	for _, dev := range devices {
		if severity := s.dueSeverity(dev, at.Now, since); severity > 0 {
			due = append(due, urgent{dev, severity})
		}
	}
	s.sortUrgent(due)
	for n := 0; len(due) > 0 && n < transitionsPerTick; due = due[1:] {
		dev := due[0].dev
		if s.dueSeverity(dev, at.Now, since) == 0 { // the shard has filled up
			continue
		}
		d := s.load(dev)
		for i := range d.tracks {
			s.split(dev, d, d.tracks[i].rule)
		}
		s.update(dev, func(t *track) {
			if s.obsolete(dev, t) {
				s.abandon(at, dev, t, at.Now)
			} else if at.Now >= s.deadline(dev, t, since) {
				s.expire(at, dev, d, t)
			}
		})
		n++
	}
}

// expire ends the phase or the window of a track.
func (s *State) expire(at device.At, dev uint32, d *perDevice, t *track) {
	holds := s.holds(dev, d, t.rule, &t.progress, at.Now)
	s.effects = effects{s: s, at: at, dev: dev, track: t, time: at.Now, now: at.Now, late: t.late, holds: holds}
	switch settles, time := s.changeEnd(dev, t); {
	case at.Now >= settles:
		s.effects.time = time
		s.step(s.effects)
	case at.Now >= s.catchUpTime(t):
		s.catchUp(at, dev, t)
	case at.Now >= s.windowEnd(dev, t):
		t.holding = holds
		t.rule.passWindows(&t.progress, at.Now, &s.effects)
		if t.received, t.late = min(t.since, at.Now), t.late && t.since < at.Now; s.effects.full {
			s.miss(dev, t.rule)
		}
	case (t.rule.polled || d.changed) && holds != (t.phase == pending): // since the last sweep
		s.reconcileTrack(s.effects)
	default:
		t.rule.advance(&t.progress, &s.live, holds, &s.effects)
	}
}

// Latest implements device.Clocked. Receive times are those of the registry, which reports them.
func (s *State) Latest() int64 { return 0 }

// PutBack implements device.Clocked: phases that began by a clock that was ahead begin now.
func (s *State) PutBack(_ device.At, now, latest int64) {
	for dev := range s.devices.Len() {
		if b := s.devices.Peek(dev).backlog; b != nil && b.received > latest {
			b.received, b.waiting, b.due = now, now, now
		}
		d := s.devices.At(dev)
		if d.plan != nil && d.plan.applied > latest {
			d.plan.applied = now
			s.Changed(dev)
		}
		if d.lead.received > latest {
			d.lead.received = now
		}
		if len(d.exact) > 0 || slices.ContainsFunc(d.tracks, func(t track) bool { return t.received > latest }) {
			s.update(dev, func(t *track) {
				if t.received > latest {
					t.received, t.since = now, min(t.since, now)
					t.rule.fitWindow(&t.progress, now)
				}
			})
		}
	}
}
