package rules

import (
	"math"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// effects carries out the transitions of one track.
type effects struct {
	s       *State
	at      device.At
	dev     uint32
	track   *track
	message *block.Entry // nil if no message causes the step
	time    int64        // device time
	skew    int64        // from time to the time that identifies the event
	now     int64        // receive time
	late    bool         // the reading is too old for an action
	holds   bool         // the condition
	full    bool         // a limit has refused the alert

	onlyIdle bool // reconcile leaves existing tracks alone
}

// step advances a track on the inputs of the live evaluator.
func (s *State) step(step effects) {
	s.effects = step
	x, t := &s.effects, step.track
	phase, since := t.phase, t.since
	if t.rule.usesChange {
		t.checked = x.now
	}
	t.rule.step(&t.progress, &s.live, x.holds, x.time, x)
	if t.phase != phase || t.since != since {
		t.received, t.late = x.now, x.late
		if !s.live.replaysWithoutAlerting {
			t.monitored = x.message != nil && x.message.Monitored && !t.rule.polled
			t.late = t.late && t.since < x.now
		}
	}
	if t.phase == idle && x.full && !t.exact {
		s.miss(x.dev, t.rule)
	}
	x.confirm()
}

// miss records an alert that a limit has suppressed.
func (s *State) miss(dev uint32, r *installed) {
	r.counters.Missed++
	if !s.replaysWithoutAlerting() {
		s.devices.At(dev).history(r).missed = true
	}
}

// record returns an alert of the rule.
func (r *Rule) record(id string, opened int64, c *Cause) telemetry.Anomaly {
	return telemetry.Anomaly{
		Device: id, Sensor: c.Sensor, Opened: opened, Severity: r.Severity, Cause: anomalies.RulePrefix + r.Name,
		Value: c.Value, Expected: c.Threshold, Low: math.NaN(), High: math.NaN(), Shares: c.Detail(),
	}
}

func (x *effects) began(onTime bool) {
	if x.track.skew = 0; onTime {
		x.track.skew = x.skew
	}
}

func (x *effects) open(time int64, c Cause) bool {
	s, t := x.s, x.track
	if x.now < s.deps.Anomalies.MaintenanceUntil(x.dev) {
		return false
	}
	if x.full = s.room(x.dev, t) != anomalies.HasRoom; x.full {
		return false
	}
	if t.rule.Health {
		c = s.healthCause(x.dev, t.rule.Rule, x.now)
	}
	if t.exact {
		t.alert.Opened = time
	} else {
		t.alert, _ = s.deps.Anomalies.OpenRuleAlert(x.at, t.rule.record(s.id(x.dev), time, &c), t.quiet)
	}
	over := !x.holds || t.until != 0 && x.time >= t.until
	t.stale = x.late || over && !s.replaysWithoutAlerting() && x.now-time > s.staleAfter()
	if t.pace = (pace{}); !t.quiet {
		s.actOnOpen(x.at, x.dev, t, time+t.skew)
	}
	return true
}

// confirm runs the action that a backlog has skipped, once a current reading shows that the condition still holds.
func (x *effects) confirm() {
	s, t, e := x.s, x.track, x.message
	if !t.stale || t.phase != firing || !x.holds || e == nil || e.Quiet || s.live.replaysWithoutAlerting || s.live.newest() != x.time {
		return
	}
	if t.pace.follow(e); !x.late || t.pace.confirms(e) {
		s.catchUp(x.at, x.dev, t)
	}
}

// catchUp runs the opening action of a stale track, which then no longer counts as failed.
func (s *State) catchUp(at device.At, dev uint32, t *track) {
	if c := &t.rule.counters; t.rule.OnOpen != nil && c.ActionsFailed > 0 {
		if c.ActionsFailed--; c.ActionsFailed == 0 {
			c.Error = ""
		}
	}
	t.stale = false
	s.shareAction(dev, t)
	s.enqueue(at, dev, queued{t.rule, false, t.alert.Opened + t.skew}, false)
}

// close acts even on a late reading if the opening did, so that a device that was switched on is switched off.
func (x *effects) close(time int64) {
	s, t := x.s, x.track
	if s.inAgent() {
		s.deps.Cleared(t.alert.ID)
	}
	if s.closeAlert(x.at, x.dev, t, time); !t.quiet {
		s.actOnClear(x.at, x.dev, t, heldClear{time + t.skew, x.now}, x.late)
	}
}

func (s *State) closeAlert(at device.At, dev uint32, t *track, time int64) {
	if t.exact {
		return
	}
	if t.inherited() {
		s.deps.Health.Lower(at, dev, t.rule.ID())
		return
	}
	s.deps.Anomalies.EndRuleAlert(at, t.alert, time, s.endReason(dev, t))
	if !s.replaysWithoutAlerting() && !s.inAgent() && s.rules[t.rule.Name] == t.rule {
		s.devices.At(dev).remember(t.rule, s.tagsOf(t), t.alert.Opened, time)
	}
}

func (s *State) room(dev uint32, t *track) anomalies.Room {
	return s.deps.Anomalies.RoomFor(s.id(dev), t.rule.Name, t.rule.Severity)
}
