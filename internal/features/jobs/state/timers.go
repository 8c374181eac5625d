package state

import (
	"time"

	"github.com/sluice-iot/sluice/shard/device"
)

// Silence is how long a device may say nothing about an execution that it has begun, if no timer is set. Without it, a device
// that has forgotten a job would never get another one.
const Silence = 24 * time.Hour

// deadline is when an execution times out, 0 for never.
func (j *job) deadline(e *execution) int64 {
	if e.status != InProgress && e.status != Confirming {
		return 0
	}
	switch end := e.started + j.TimeoutSeconds*1e6; {
	case j.TimeoutSeconds > 0 && (e.step == 0 || end < e.step):
		return end
	case j.TimeoutSeconds == 0 && e.step == 0:
		return e.updated + Silence.Microseconds()
	}
	return e.step
}

// Due implements device.Component.
func (s *State) Due(now, _ int64) bool {
	e, ok := s.timers.Min()
	return ok && e.deadline <= now
}

// Tick implements device.Component.
func (s *State) Tick(at device.At, _ int64) {
	for n := 0; n < changesMax && s.Due(at.Now, 0); n++ {
		e, _ := s.timers.Min()
		why := byTimer
		switch {
		case e.job.confirms(s.fleet, e):
			s.put(at, e, e.moved(at.Now, Succeeded, byAttribute))
			continue
		case e.status == Confirming:
			why = byNoConfirmation
		case e.deadline == e.step:
			why = byStepTimer
		case e.job.TimeoutSeconds == 0:
			why = bySilence
		}
		s.fail(at, e, e.moved(at.Now, TimedOut, why))
	}
}

// fail replaces an execution by one that has failed or timed out, and that by the next attempt if there is one.
func (s *State) fail(at device.At, old, e *execution) {
	j, next := e.job, e.again(at.Now, Queued)
	may := int(e.failures)+int(e.timeouts) < j.Retries.All
	if e.status == Failed {
		may = may || int(e.failures) < j.Retries.Failed
		next.failures++
	} else {
		may = may || int(e.timeouts) < j.Retries.TimedOut
		next.timeouts++
	}
	if !may || j.control.Stop != Running || s.obsolete(old) {
		s.put(at, old, e)
		return
	}
	next.queued, next.order = at.Now, at.Serial()
	if j.control.Hold {
		next.status = Held
	}
	s.put(at, old, next)
	s.announce(at, e)
}
