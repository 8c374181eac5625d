package state

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"unique"

	"github.com/google/btree"

	"github.com/sluice-iot/sluice/api/v1/jobspec"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/targets"
)

// Kind is the number of the component.
const Kind device.Kind = 15

const (
	// changesMax executions are changed by one entry: a millisecond or two, in which other entries wait.
	changesMax = 256
	// bytesMax bounds the executions of a shard, about 600,000 of them. Beyond it no device is added to a job, and the job
	// says so. Details of devices are taken until it is twice that.
	bytesMax = 128 << 20
	// goneMax deleted jobs are remembered, so that a plan which was under way does not bring one back.
	goneMax = 256
	// degree of the trees: a change copies few pointers while a view shares the nodes.
	degree = 16
)

type tree = btree.BTreeG[*execution]

// State has the jobs of a shard, and their executions.
type State struct {
	// WithheldBefore returns a time, or 0. Devices are not offered the jobs that were created before it. It may be nil.
	WithheldBefore func() int64

	// Budget may be nil. Jobs are charged to it.
	Budget *device.Budget

	fleet  *targets.Fleet
	notify device.Notify

	jobs     []*job // by number
	byID     map[string]*job
	gone     []uint64 // numbers of the jobs that were deleted last
	bytes    int
	bytesMax int
	changes  int // see TakeChanges; not replicated

	all    *tree // byDevice; the others follow from it
	open   *tree // byStatus: those that have not ended
	queues *tree // byQueue: those that devices see
	timers *tree // byDeadline
}

// job is the part of a job that a shard has.
type job struct {
	number uint64
	*Definition
	matcher  *targets.Matcher      // of Targets; nil if they are empty
	document unique.Handle[string] // all shards of a node share it

	progress
	counts   jobspec.Counts
	released int // executions that have been queued

	executionBytes int
}

// progress is what changes of a job, beside its executions.
type progress struct {
	control  Control
	credit   int            // executions that are granted and not released yet
	cursor   targets.Cursor // of the search for its devices
	after    string         // the same among those of another job
	resolved bool           // that search is over
}

// New returns the component before the first job.
func New(fleet *targets.Fleet, notify device.Notify) *State {
	return &State{
		fleet: fleet, notify: notify, byID: map[string]*job{}, bytesMax: bytesMax,
		all: btree.NewG(degree, byDevice), open: btree.NewG(degree, byStatus), queues: btree.NewG(degree, byQueue), timers: btree.NewG(degree, byDeadline),
	}
}

// The first byte of a request, or of a question.
const (
	opDevice   = 'd'
	opPlan     = 'p'
	opReview   = 'r'
	opCancel   = 'c'
	opRetarget = 'g'
	opTally    = 't'
	opDrift    = 'f'
	opList     = 'l'
	opWaits    = 'w'
	opQueue    = 'q'

	opOverdue    = 'o'
	opEndOverdue = 'e'
)

func encode(head []byte, op byte, v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic(err) // types of this package, which all can be written
	}
	return append(append(head, op), b...)
}

func propose(op byte, v any) []byte { return encode(device.Request(Kind, feature.Management), op, v) }

// serve decodes what is asked, and encodes the answer.
func serve[In, Out any](body []byte, do func(*In) (Out, error)) ([]byte, error) {
	var in In
	if err := json.Unmarshal(body, &in); err != nil {
		return nil, fmt.Errorf("%w: decode job request: %w", device.ErrInvalid, err)
	}
	out, err := do(&in)
	if err != nil {
		return nil, err
	}
	return marshal(out)
}

var errOperation = fmt.Errorf("%w: %w", device.ErrInvalid, format.Unknown("job request"))

// Apply implements device.Component. Every request is harmless to apply twice.
func (s *State) Apply(at device.At, request []byte) ([]byte, error) {
	if len(request) == 0 {
		return nil, errOperation
	}
	switch body := request[1:]; request[0] {
	case opEndOverdue:
		return serve(body, func(r *EndOverdue) (int, error) { return s.endOverdue(at, r) })
	case opDevice:
		return serve(body, func(r *Request) (Answer, error) { return s.change(at, r), nil })
	case opPlan:
		return serve(body, func(p *Plan) (Tally, error) { return s.follow(at, p) })
	case opReview:
		return serve(body, func(r *Review) (struct{}, error) { return struct{}{}, s.review(at, r) })
	case opRetarget:
		return serve(body, func(r *Retarget) (struct{}, error) { return struct{}{}, s.retarget(r) })
	case opCancel:
		return serve(body, func(c *Cancellation) (Execution, error) { return s.cancel(at, c) })
	}
	return nil, errOperation
}

func (s *State) numbered(number uint64) (j *job, at int) {
	at, ok := slices.BinarySearchFunc(s.jobs, number, func(j *job, n uint64) int { return cmp.Compare(j.number, n) })
	if !ok {
		return nil, at
	}
	return s.jobs[at], at
}

func (s *State) find(j *job, id string) *execution {
	if j == nil {
		return nil
	}
	e, _ := s.all.Get(&execution{job: j, device: id})
	return e
}

// each visits the executions of a job in a tree byDevice, behind an id.
func each(all *tree, j *job, after string, visit func(*execution) bool) {
	all.AscendGreaterOrEqual(&execution{job: j, device: after}, func(e *execution) bool {
		return e.job == j && (e.device == after || visit(e))
	})
}

// first lists as many of them as one entry deals with. j may be nil.
func first(all *tree, j *job, after string) (out []*execution) {
	if j != nil {
		each(all, j, after, func(e *execution) bool { out = append(out, e); return len(out) < changesMax })
	}
	return out
}

// eachOpen visits those in a tree byStatus that have a status from one to another.
func eachOpen(open *tree, j *job, from, to Status, visit func(*execution) bool) {
	open.AscendGreaterOrEqual(&execution{job: j, status: from}, func(e *execution) bool { return e.job == j && e.status <= to && visit(e) })
}

// queue lists the first executions in the queue of a device.
func queue(queues *tree, id, namespace string, most int) (out []*execution) {
	from := &execution{job: &job{Definition: &Definition{Namespace: namespace}}, device: id, status: InProgress}
	queues.AscendGreaterOrEqual(from, func(e *execution) bool {
		if e.device != id || e.job.Namespace != namespace {
			return false
		}
		out = append(out, e)
		return len(out) < most
	})
	return out
}

// store replaces an execution in the trees and in the counts. One of the two may be nil.
func (s *State) store(old, e *execution) {
	s.changes++
	s.charge(e.bytes() - old.bytes())
	if old != nil {
		if e == nil {
			s.all.Delete(old)
		}
		s.index(old, -1, (*tree).Delete)
	}
	if e != nil {
		e.deadline = e.job.deadline(e)
		s.all.ReplaceOrInsert(e)
		s.index(e, +1, (*tree).ReplaceOrInsert)
	}
}

func (s *State) index(e *execution, n int, do func(*tree, *execution) (*execution, bool)) {
	*e.status.In(&e.job.counts) += n
	s.bytes += n * e.bytes()
	e.job.executionBytes += n * e.bytes()
	if e.queued != 0 {
		e.job.released += n
	}
	if !e.status.Ended() {
		do(s.open, e)
	}
	if e.status.pending() {
		do(s.queues, e)
	}
	if e.deadline != 0 {
		do(s.timers, e)
	}
}

// Bytes estimates the memory of all executions.
func (s *State) Bytes() int { return s.bytes }

// TakeChanges returns the number of changes of executions since the last call, or since Restore.
func (s *State) TakeChanges() int {
	n := s.changes
	s.changes = 0
	return n
}

// Forget implements device.Forgetter.
func (s *State) Forget(_ device.At, id string, _ bool) {
	for _, j := range s.jobs {
		if e := s.find(j, id); e != nil {
			s.store(e, nil)
		}
	}
}

// Retire implements targets.Retirer.
func (s *State) Retire(at device.At, id string) {
	for _, j := range s.jobs {
		if e := s.find(j, id); e != nil && !e.status.Ended() {
			s.remove(at, e, byRetirement)
		}
	}
}

// remove takes a device out of a job. One that has never heard of it leaves no trace.
func (s *State) remove(at device.At, e *execution, why cause) {
	if e.status == Waiting && e.earlier == nil {
		s.store(e, nil)
		return
	}
	s.put(at, e, e.moved(at.Now, Removed, why))
}

// Execution is that of a job on a device. The caller holds the lock of the shard.
func (s *State) Execution(job, device string) (Execution, bool) {
	e := s.find(s.byID[job], device)
	if e == nil {
		return Execution{}, false
	}
	return e.public(), true
}

// Walk visits the executions of a job behind a device id, in the order of ids and as many as may be looked at under the lock
// of the shard, which the caller holds. It goes on behind next, unless that is "".
func (s *State) Walk(job, after string, visit func(Execution)) (next string) {
	some := first(s.all, s.byID[job], after)
	for _, e := range some {
		visit(e.public())
	}
	if len(some) < changesMax {
		return ""
	}
	return some[len(some)-1].device
}
