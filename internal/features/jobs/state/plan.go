package state

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unique"

	"github.com/sluice-iot/sluice/api/v1/jobspec"
	"github.com/sluice-iot/sluice/api/v1/targetspec"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/targets"
)

// Definition is what never changes of a job, as far as a shard needs it.
type Definition struct {
	ID         string
	Targets    targetspec.Set // those of this shard
	After      *jobspec.After `json:",omitempty"` // in place of them
	Continuous bool           `json:",omitempty"`
	Created    int64          // microseconds: what the times in the targets of a snapshot refer to
	Document   string         `json:",omitempty"` // a JSON object
	Namespace  string         `json:",omitempty"`
	Retries    jobspec.Retries
	Confirm    *jobspec.Confirm `json:",omitempty"`
	// TimeoutSeconds is counted from the start of an execution. With 0 [Silence] counts; below 0 there is no end.
	TimeoutSeconds int64 `json:",omitempty"`
}

// Stop is how far a job has been ended. Each includes those before it.
type Stop byte

// The numbers are in the log.
const (
	Running      Stop = iota
	StopRollout       // what is waiting is canceled, and nothing is retried
	CancelQueued      // what is queued as well
	CancelAll         // and what is in progress
	Delete            // nothing is kept
)

// Control is what a job is to do now.
type Control struct {
	Revision uint64 // of several, the highest counts
	Hold     bool   `json:",omitempty"` // devices do not see what is queued
	Stop     Stop   `json:",omitempty"`
	Granted  int    `json:",omitempty"` // executions that this shard may release, from the beginning
}

// Plan tells a shard what a job is to do. The response is a [Tally].
type Plan struct {
	Number uint64      // of the job: no other one has it, unlike its id
	Define *Definition `json:",omitempty"` // for a shard that does not know the job
	Control
}

// Request is the plan for the log.
func (p *Plan) Request() []byte { return propose(opPlan, p) }

// Tally is how far a job is in one shard. That of a job which the shard does not have is zero.
type Tally struct {
	Number   uint64
	Control  Control
	Counts   jobspec.Counts
	Released int  `json:",omitempty"` // executions that have been queued, or are about to be
	Free     int  `json:",omitempty"` // waiting ones that are not granted
	Resolved bool `json:",omitempty"` // its devices are found
	Busy     bool `json:",omitempty"` // the plan has to be sent again
	Full     bool `json:",omitempty"` // the shard has no room for another execution
}

func (s *State) tally(j *job) Tally {
	credit, full := min(j.credit, j.counts.Waiting), !s.hasRoom(j)
	from, _ := j.due()
	return Tally{
		Number: j.number, Control: j.control, Counts: j.counts, Released: j.released + credit, Free: j.counts.Waiting - credit,
		Resolved: j.resolved, Busy: from != 0 || j.control.Stop == Delete || !j.resolved && !full, Full: full && (!j.resolved || j.Continuous),
	}
}

// follow does the next part of what a plan needs.
func (s *State) follow(at device.At, p *Plan) (Tally, error) {
	j, place := s.numbered(p.Number)
	if j == nil {
		if p.Stop == Delete {
			s.bury(p.Number) // its definition may still be under way
		}
		if p.Define == nil || slices.Contains(s.gone, p.Number) {
			return Tally{}, nil
		}
		if other := s.byID[p.Define.ID]; other != nil { // of a catalog that a recovery has lost
			s.purge(at, other)
			return Tally{Busy: true}, nil
		}
		var err error
		if j, err = newJob(p.Number, p.Define); err != nil {
			return Tally{}, err
		}
		s.jobs, s.byID[j.ID] = slices.Insert(s.jobs, place, j), j
		s.charge(j.bytes())
	}
	if c := p.Control; c.Revision > j.control.Revision {
		c.Stop, c.Granted = min(max(c.Stop, j.control.Stop), Delete), max(c.Granted, j.control.Granted)
		j.credit += c.Granted - j.control.Granted
		j.control, j.resolved = c, j.resolved || c.Stop != Running
	}
	switch {
	case j.control.Stop == Delete:
		if s.purge(at, j) {
			return Tally{}, nil
		}
	case !j.resolved && (s.hasRoom(j) || !s.Budget.CoversAll()): // without room, the devices that were found go ahead
		s.resolve(at, j)
	default:
		s.sweep(at, j)
	}
	j.credit = min(j.credit, j.counts.Waiting)
	return s.tally(j), nil
}

func newJob(number uint64, d *Definition) (j *job, err error) {
	if !json.Valid([]byte(d.Document)) {
		return nil, fmt.Errorf("the document of job %s is not valid JSON: %w", d.ID, device.ErrInvalid)
	}
	j = &job{number: number, Definition: d, document: unique.Make(d.Document)}
	d.Document = j.document.Value()
	if !d.Targets.Empty() {
		if j.matcher, err = targets.Compile(d.Targets, d.Created); err != nil {
			return nil, fmt.Errorf("%w: targets of job %s: %w", device.ErrInvalid, d.ID, err)
		}
	}
	return j, nil
}

// due is the next kind of change that the control of a job asks for; from is 0 if there is none.
func (j *job) due() (from, to Status) {
	for status, stop := range [...]Stop{Waiting: StopRollout, Held: CancelQueued, Queued: CancelQueued, InProgress: CancelAll, Confirming: CancelAll} {
		if stop != Running && j.control.Stop >= stop && *Status(status).In(&j.counts) > 0 {
			return Status(status), Canceled
		}
	}
	switch hold := j.control.Hold; {
	case hold && j.counts.Queued > 0:
		return Queued, Held
	case !hold && j.counts.Held > 0:
		return Held, Queued
	case !hold && j.credit > 0 && j.counts.Waiting > 0:
		return Waiting, Queued
	}
	return 0, 0
}

// noticeBytesMax of documents are in the notices of one entry.
const noticeBytesMax = 512 << 10

// sweep makes those changes.
func (s *State) sweep(at device.At, j *job) {
	for range min(changesMax, 1+noticeBytesMax/len(j.Document)) {
		from, to := j.due()
		if from == 0 {
			return
		}
		var e *execution
		eachOpen(s.open, j, from, from, func(next *execution) bool { e = next; return false })
		switch {
		case to == Canceled:
			s.put(at, e, e.moved(at.Now, to, byJob))
		case s.obsolete(e):
			s.remove(at, e, byLeaving)
		case from != Waiting:
			s.put(at, e, e.moved(at.Now, to, 0))
		case j.confirms(s.fleet, e):
			s.put(at, e, e.moved(at.Now, Succeeded, byHavingIt))
		default:
			next := e.moved(at.Now, Queued, 0)
			next.queued, next.order = at.Now, at.Serial()
			if j.Confirm != nil {
				next.before, _ = s.fleet.Attribute(e.device, j.Confirm.Attribute)
			}
			j.credit--
			s.put(at, e, next)
		}
	}
}

// purge removes executions of a job, and with the last of them the job.
func (s *State) purge(at device.At, j *job) (gone bool) {
	for _, e := range first(s.all, j, "") {
		s.put(at, e, nil)
	}
	if j.counts.Total() > 0 {
		return false
	}
	_, place := s.numbered(j.number)
	s.jobs = slices.Delete(s.jobs, place, place+1)
	delete(s.byID, j.ID)
	s.bury(j.number)
	return true
}

// bury remembers that a job is deleted.
func (s *State) bury(number uint64) {
	if !slices.Contains(s.gone, number) {
		s.gone = append(s.gone[max(0, len(s.gone)-goneMax+1):], number)
	}
}

// walksMax parts of the fleet are looked at by one entry, about a millisecond, unless they bring many executions.
const walksMax = 8

// resolve looks for more devices of a job.
func (s *State) resolve(at device.At, j *job) {
	before := j.counts.Total()
	for n := 0; n < walksMax && !j.resolved && j.counts.Total() < before+changesMax && s.hasRoom(j); n++ {
		switch {
		case j.After != nil:
			some := first(s.all, s.byID[j.After.Job], j.after)
			for _, e := range some {
				if j.after = e.device; s.follows(j.After, e) {
					s.enrol(at, j, e.device)
				}
			}
			j.resolved = len(some) < changesMax
		case j.matcher != nil:
			j.cursor = s.fleet.Walk(j.matcher, j.cursor, func(id string) { s.enrol(at, j, id) })
			j.resolved = j.cursor == targets.Done
		default:
			j.resolved = true
		}
	}
}

// follows reports whether the execution of another job, which may be nil, makes its device a target.
func (s *State) follows(a *jobspec.After, e *execution) bool {
	if e == nil || e.queued == 0 || a.Before != nil && *a.Before != e.before || s.fleet.Retired(e.device) {
		return false
	}
	if a.Failed {
		return e.status == Failed || e.status == TimedOut
	}
	if c := e.job.Confirm; c != nil {
		switch value, _ := s.fleet.Attribute(e.device, c.Attribute); {
		case value == c.Value: // whatever it has said
			return !s.movedOn(e)
		case value == e.before && (e.status == Failed || e.status == Rejected): // there is nothing to take back
			return false
		}
	}
	return (e.started != 0 || e.status == Succeeded || e.earlier != nil && e.earlier.started != 0) && !s.movedOn(e)
}

// movedOn reports whether the device of an execution, which may be nil, has left its job behind: it is at work on a later one
// that sets the confirming attribute, or it reports a third value, neither that of the job nor the one from before.
func (s *State) movedOn(e *execution) bool {
	if e == nil || e.job.Confirm == nil {
		return false
	}
	c := e.job.Confirm
	value, _ := s.fleet.Attribute(e.device, c.Attribute)
	third := value != "" && value != c.Value && value != e.before
	// If it has claimed success and never shown it, the third value may be what the job has really brought.
	if unproven := e.claimed && e.status != Succeeded; third && !unproven {
		return true
	}
	for _, j := range s.jobs {
		if j.Confirm == nil || j.Confirm.Attribute != c.Attribute || j.Confirm.Value == c.Value || j.After != nil && j.After.Job == e.job.ID {
			continue
		}
		if third && value == j.Confirm.Value {
			return true
		}
		if later := s.find(j, e.device); later != nil && later.order > e.order && (later.status == InProgress || later.status == Confirming) {
			return true
		}
	}
	return false
}

// obsolete reports whether an execution is to undo a job that its device has left behind, so that it would undo something else.
func (s *State) obsolete(e *execution) bool {
	a := e.job.After
	return a != nil && !a.Failed && !e.job.confirms(s.fleet, e) && s.movedOn(s.find(s.byID[a.Job], e.device))
}

// dropObsolete takes those out of the queue of a device, which may be faster than the next review.
func (s *State) dropObsolete(at device.At, id, namespace string) {
	for _, e := range queue(s.queues, id, namespace, changesMax) {
		if s.obsolete(e) {
			s.remove(at, e, byLeaving)
		}
	}
}

// enrol makes a device one of a job, unless it is.
func (s *State) enrol(at device.At, j *job, id string) {
	if s.find(j, id) != nil {
		return
	}
	e := &execution{job: j, device: strings.Clone(id), updated: at.Now, version: 1, number: 1, rank: rankOf(j.number, id), status: Waiting}
	if j.confirms(s.fleet, e) {
		e.status, e.cause = Succeeded, byHavingIt
	}
	s.store(nil, e)
}

// confirms reports whether the device of an execution shows that the job is done. One that has begun another job, and is to go back,
// has the old value for as long as it is at work: that proves nothing.
func (j *job) confirms(fleet *targets.Fleet, e *execution) bool {
	if j.Confirm == nil || j.After != nil && !j.After.Failed && !e.claimed && (e.queued == 0 || e.before == j.Confirm.Value) {
		return false
	}
	value, ok := fleet.Attribute(e.device, j.Confirm.Attribute)
	return ok && value == j.Confirm.Value
}

// Cancellation ends the execution of one device. The response is the [Execution] as it is afterwards.
type Cancellation struct {
	Job, Device string
	Force       bool // also if it is in progress
}

// Request is the cancellation for the log.
func (c *Cancellation) Request() []byte { return propose(opCancel, c) }

func (s *State) cancel(at device.At, c *Cancellation) (Execution, error) {
	e := s.find(s.byID[c.Job], c.Device)
	if e == nil {
		return Execution{}, fmt.Errorf("execution of job %s on device %s: %w", c.Job, c.Device, device.ErrNotFound)
	}
	if e.status < InProgress || c.Force && !e.status.Ended() {
		next := e.moved(at.Now, Canceled, byOperator)
		s.put(at, e, next)
		e = next
	}
	return e.public(), nil
}
