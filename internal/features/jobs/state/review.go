package state

import (
	"fmt"
	"runtime"
	"sync"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/targets"
)

// Devices join and leave the targets of a continuous job, and report the attribute that confirms one, without a request to this
// component: telemetry is not to pay for jobs. So the leader is asked from time to time whose executions are out of date
// (Drift), which costs no entry, and only those devices go through the log (Review), where every replica looks at them again.

// ReviewMax devices are in one Review.
const ReviewMax = changesMax

// driftMax bounds what one shard names of one job. The others come next time.
const driftMax = 64 * ReviewMax

// Review has a shard look at some devices of a job again.
type Review struct {
	Number  uint64
	Devices []string
}

// Request is the review for the log.
func (r *Review) Request() []byte { return propose(opReview, r) }

// Drift asks for the devices that need a review. The answer is a list of [Review], of any length.
type Drift struct {
	Numbers []uint64 // of jobs
	Now     int64    // microseconds
}

// Question is the drift for a query.
func (d *Drift) Question() []byte { return encode(nil, opDrift, d) }

// growing reports whether devices may still join a job.
func (j *job) growing() bool { return j.Continuous && j.resolved && j.control.Stop == Running }

// targetsNow selects the devices of such a job at a time; nil for another job, and for one without targets of its own.
func (j *job) targetsNow(now int64) *targets.Matcher {
	if !j.growing() || j.matcher == nil {
		return nil
	}
	if j.Targets.Where == "" {
		return j.matcher
	}
	m, _ := targets.Compile(j.Targets, now) // it has been compiled before
	return m
}

// joins reports whether a device with this execution, or none, would get a new one if it were a target.
func (s *State) joins(j *job, e *execution) bool {
	return (e == nil || e.status == Removed) && s.hasRoom(j)
}

// leaves reports whether a device is taken out of a job. What is in progress goes on: a job may well change what its own targets
// select by, such as the version of the firmware. What is obsolete does not.
func (s *State) leaves(m *targets.Matcher, e *execution) bool {
	return m != nil && e.status < InProgress && !s.fleet.Selects(m, e.device) || s.obsolete(e)
}

func (s *State) review(at device.At, r *Review) error {
	j, _ := s.numbered(r.Number)
	if len(r.Devices) > ReviewMax {
		return fmt.Errorf("review of %d devices: %w", len(r.Devices), device.ErrInvalid)
	}
	if j == nil || j.control.Stop == Delete {
		return nil
	}
	m := j.targetsNow(at.Now)
	for _, id := range r.Devices {
		switch e := s.find(j, id); {
		case e == nil || e.status.Ended():
			target := m != nil && s.fleet.Selects(m, id) || j.growing() && j.After != nil && s.follows(j.After, s.find(s.byID[j.After.Job], id))
			if !target || !s.joins(j, e) {
				continue
			}
			if e == nil {
				s.enrol(at, j, id)
			} else {
				s.store(e, e.again(at.Now, Waiting))
			}
		case j.confirms(s.fleet, e):
			why := byAttribute
			if e.queued == 0 {
				why = byHavingIt
			}
			s.put(at, e, e.moved(at.Now, Succeeded, why))
		case s.leaves(m, e):
			s.remove(at, e, byLeaving)
		}
	}
	return nil
}

func (s *State) drift(lock sync.Locker, d *Drift) (out []Review) {
	for _, number := range d.Numbers {
		if ids := s.drifted(lock, number, d.Now); len(ids) > 0 {
			out = append(out, Review{number, ids})
		}
	}
	return out
}

func (s *State) drifted(lock sync.Locker, number uint64, now int64) (ids []string) {
	note := func(id string, drifts bool) {
		if drifts && len(ids) < driftMax {
			ids = append(ids, id)
		}
	}
	lock.Lock()
	defer lock.Unlock()
	j, _ := s.numbered(number)
	if j == nil {
		return nil
	}
	m, from := j.targetsNow(now), Held // whether those that wait are confirmed is seen when they are released
	if m != nil {
		from = Waiting
		for c := targets.Cursor(0); c != targets.Done; yield(lock) {
			c = s.fleet.Walk(m, c, func(id string) { note(id, s.joins(j, s.find(j, id))) })
		}
	}
	if j.growing() && j.After != nil && s.byID[j.After.Job] != nil {
		each(s.all.Clone(), s.byID[j.After.Job], "", yielding(lock, func(e *execution) {
			note(e.device, s.joins(j, s.find(j, e.device)) && s.follows(j.After, e))
		}))
	}
	eachOpen(s.open.Clone(), j, from, Confirming, yielding(lock, func(e *execution) {
		note(e.device, j.confirms(s.fleet, e) || s.leaves(m, e))
	}))
	return ids
}

// yield lets entries have their turn.
func yield(lock sync.Locker) {
	lock.Unlock()
	defer lock.Lock()
	runtime.Gosched()
}

// yielding visits the executions of a clone under the lock, which it lets go of now and then.
func yielding(lock sync.Locker, visit func(*execution)) func(*execution) bool {
	n := 0
	return func(e *execution) bool {
		visit(e)
		if n++; n%changesMax == 0 {
			yield(lock)
		}
		return true
	}
}
