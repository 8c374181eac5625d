package rules

import "time"

// phase is how far a rule has come for one device. The numbers are in snapshots.
//
//	idle <-> pending -> firing <-> clearing -> idle
type phase byte

const (
	idle     phase = iota
	pending        // the condition holds, and Spec.For has not passed
	firing         // the anomaly is open
	clearing       // the condition has ended, and Spec.ClearAfter has not passed
)

// progress is the state of one rule for one device.
type progress struct {
	phase phase
	exact bool   // it follows the exact inputs, and has no alert
	since int64  // device time at which pending or clearing began
	cause Cause  // the latest one up to the opening
	tags  string // see evaluator.active

	// Only with a schedule:
	until   int64 // the end of the window; since may lie in the future, at its start
	holding bool  // the condition held at the latest evaluation
}

// noProgress is that of an idle rule. It is never changed.
var noProgress progress

// transitions receives what a step decides. Times are those of the device.
type transitions interface {
	// open returns false if the anomaly cannot open now. The rule then stays pending.
	open(time int64, cause Cause) bool
	close(time int64)
	// began is called when a phase begins or a window ends. onTime is false if the schedule determines the time.
	began(onTime bool)
}

// delay is how long a pending or clearing phase lasts.
func (r *Rule) delay(p *progress) time.Duration {
	if p.phase == pending {
		return r.For
	}
	return r.ClearAfter
}

// due is the device time at which a pending or clearing phase ends.
func (r *Rule) due(p *progress) int64 { return p.since + r.delay(p).Microseconds() }

// elapsed reports whether a pending or clearing phase has lasted long enough at a device time.
func (r *Rule) elapsed(p *progress, now int64) bool {
	return (p.phase == pending || p.phase == clearing) && (now >= r.due(p) || r.delay(p) == 0 && (p.until == 0 || p.phase == clearing))
}

// step evaluates the rule after a message with the device time now.
// A value holds until the next one replaces it, so a phase that was due before now ends whatever the new values are.
func (r *Rule) step(p *progress, e *evaluator, holds bool, now int64, out transitions) {
	ended := !holds && (r.ended(&e.inputs) && !r.undecided(&p.cause, &e.inputs) || e.haveEnded())
	start := max(now, e.newest()) // the sensors of a device may report out of order with each other
	if r.schedule != nil {
		now = start
		r.passWindows(p, now, out)
	}
	if p.phase == clearing && !ended {
		if now > r.due(p) {
			r.advance(p, e, holds, out)
		} else {
			p.phase = firing
		}
	}
	if p.phase == idle && holds {
		r.begin(p, start, r.cause(&e.inputs))
		out.began(p.since == start)
	}
	if p.phase == pending && (holds && r.elapsed(p, now) || now > r.due(p)) {
		r.advance(p, e, holds, out)
	}
	if p.phase == pending && !holds {
		p.phase = idle
	}
	if p.phase == firing && ended {
		p.phase, p.since = clearing, start
		out.began(true)
	}
	if p.phase == clearing && r.elapsed(p, now) {
		r.advance(p, e, holds, out)
	}
	p.tags, p.holding = e.active, holds && p.until != 0
	if holds && !e.replaysWithoutAlerting && (p.phase == pending && start <= r.due(p) || p.phase == firing && p.until != 0) {
		p.cause = r.cause(&e.inputs)
	}
}

// begin starts the pending phase, at the earliest in the next window that is long enough.
func (r *Rule) begin(p *progress, start int64, cause Cause) {
	p.phase, p.since, p.cause = pending, start, cause
	r.fitWindow(p, start)
}

// fitWindow finds the window of a progress from a time on.
func (r *Rule) fitWindow(p *progress, now int64) {
	switch {
	case r.schedule == nil:
		p.until, p.holding = 0, false
	case p.phase == pending:
		p.since, p.until = r.schedule.window(now, r.For)
	default:
		p.until = r.schedule.first(now, false)
	}
}

// windowsMax bounds the alerts for the windows between two readings.
const windowsMax = 32

// passWindows ends the windows before a time. A condition that still holds is pending for the next one.
func (r *Rule) passWindows(p *progress, now int64, out transitions) {
	for n := 1; p.phase != idle && p.until != 0 && now >= p.until; n++ {
		switch {
		case p.phase == clearing && r.due(p) < p.until:
			out.close(r.due(p))
		case p.phase != pending || out.open(r.due(p), p.cause):
			out.began(false)
			out.close(p.until)
		}
		switch {
		case !p.holding:
			p.phase = idle
		case n < windowsMax:
			r.begin(p, p.until, p.cause)
		default:
			r.begin(p, now, p.cause)
		}
	}
}

// advance ends a pending or clearing phase whose time has passed.
func (r *Rule) advance(p *progress, e *evaluator, holds bool, out transitions) {
	if p.phase == clearing {
		out.close(r.due(p))
		p.phase = idle
		return
	}
	cause := p.cause
	if holds && (e.replaysWithoutAlerting || e.newest() <= r.due(p)) {
		cause = r.cause(&e.inputs)
	}
	if out.open(r.due(p), cause) {
		p.phase, p.cause = firing, cause
	}
}
