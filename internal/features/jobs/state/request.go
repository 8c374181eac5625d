package state

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"unicode/utf8"

	"github.com/sluice-iot/sluice/shard/device"
)

// Op is what a device wants.
type Op byte

// The calls of AWS IoT Core. The numbers are in the log.
const (
	Pending   Op = iota + 1 // GetPendingJobExecutions
	Describe                // DescribeJobExecution
	StartNext               // StartNextPendingJobExecution
	Update                  // UpdateJobExecution
)

// Next stands for the first job in the queue, in Describe.
const Next = "$next"

// The limits of AWS IoT Core.
const (
	DetailsMax     = 10
	DetailKeyMax   = 128  // characters
	DetailValueMax = 1024 // characters
	StepMinutesMax = 7 * 24 * 60
)

// pendingMax bounds the answer to Pending: 150 KB.
const pendingMax = 1000

// Request is what a device asks. The response is an [Answer].
type Request struct {
	Op        Op
	Device    string
	Job       string `json:",omitempty"`
	Namespace string `json:",omitempty"`

	Status          Status            `json:",omitempty"`
	Details         map[string]string `json:",omitzero"`  // nil: they stay
	ExpectedVersion int64             `json:",omitempty"` // 0: any
	Number          int               `json:",omitempty"` // of the attempt; 0: the latest
	StepMinutes     int64             `json:",omitempty"` // restarts the step timer; -1 removes it
	NoDocument      bool              `json:",omitempty"` // the answer need not have it

	// An update is applied once. Nonce is random, and the same when a node proposes the request again. Key is a hash of what the
	// device has sent. An equal Key is the same request if Again says that it is unique or was sent before; or if the device has
	// named it by a token, and it could only be refused.
	Nonce uint64 `json:",omitempty"`
	Key   uint64 `json:",omitempty"`
	Again bool   `json:",omitempty"`
	Token bool   `json:",omitempty"`
}

// Changes reports whether the request has to go through the log.
func (r *Request) Changes() bool { return r.Op == StartNext || r.Op == Update }

// Encode is the request for the log if it changes something, and else for a query.
func (r *Request) Encode() []byte {
	if r.Changes() {
		return propose(opDevice, r)
	}
	return encode(nil, opDevice, r)
}

// Answer is a Refusal, or what was asked for. Without an Execution, there is no next one.
type Answer struct {
	Refusal   *Refusal        `json:",omitempty"`
	Execution *Execution      `json:",omitempty"` // also beside a Refusal that is about its state
	Document  json.RawMessage `json:",omitempty"`
	Pending   []Execution     `json:",omitempty"`
}

// Refusal is why a request has changed nothing.
type Refusal struct{ Code, Message string }

// The codes of AWS IoT Core.
const (
	InvalidTopic           = "InvalidTopic"
	InvalidJSON            = "InvalidJson"
	InvalidRequest         = "InvalidRequest"
	InvalidStateTransition = "InvalidStateTransition"
	ResourceNotFound       = "ResourceNotFound"
	VersionMismatch        = "VersionMismatch"
	InternalError          = "InternalError"
	TerminalStateReached   = "TerminalStateReached"
)

// Refuse makes the answer that says no.
func Refuse(code, format string, args ...any) Answer {
	return Answer{Refusal: &Refusal{code, fmt.Sprintf(format, args...)}}
}

// Check refuses what is wrong whatever the state is; the Refusal of the answer is nil if nothing is.
func (r *Request) Check() Answer {
	switch {
	case r.Op == Update && r.Job == Next:
		return Refuse(InvalidRequest, "$next cannot be updated: start the next job with start-next, then update the jobId it returns")
	case r.Op == Update && !slices.Contains([]Status{InProgress, Succeeded, Failed, Rejected}, r.Status):
		return Refuse(InvalidRequest, "status has to be IN_PROGRESS, SUCCEEDED, FAILED or REJECTED")
	case r.StepMinutes < -1 || r.StepMinutes > StepMinutesMax:
		return Refuse(InvalidRequest, "stepTimeoutInMinutes is %d: use 1 to %d, or -1 for no timer", r.StepMinutes, StepMinutesMax)
	case len(r.Details) > DetailsMax:
		return Refuse(InvalidRequest, "statusDetails has %d members, the limit is %d", len(r.Details), DetailsMax)
	}
	for _, key := range slices.Sorted(maps.Keys(r.Details)) {
		if n := utf8.RuneCountInString(key); n == 0 || n > DetailKeyMax {
			return Refuse(InvalidRequest, "a name in statusDetails has %d characters: use 1 to %d", n, DetailKeyMax)
		}
		if n := utf8.RuneCountInString(r.Details[key]); n > DetailValueMax {
			return Refuse(InvalidRequest, "statusDetails.%s has %d characters, the limit is %d", key, n, DetailValueMax)
		}
	}
	return Answer{}
}

func (r *Request) answer(e *execution) Answer {
	a := Answer{Execution: new(e.public())}
	a.Execution.Earlier = nil
	if !r.NoDocument {
		a.Document = json.RawMessage(e.job.Document)
	}
	return a
}

// named finds the execution that a request names, as far as the device may know of it.
func (s *State) named(r *Request) (*execution, Answer) {
	e := s.find(s.byID[r.Job], r.Device)
	if e != nil && e.earlier != nil && (r.Number == int(e.earlier.number) || r.Number == 0 && e.queued == 0) {
		e = e.earlier
	}
	switch {
	case e == nil || e.queued == 0:
		return nil, Refuse(ResourceNotFound, "%s has no job %s: jobs/get lists its jobs", r.Device, r.Job)
	case r.Number != 0 && r.Number != int(e.number):
		return nil, Refuse(ResourceNotFound, "job %s has no executionNumber %d on %s: the latest is %d", r.Job, r.Number, r.Device, e.number)
	}
	return e, Answer{}
}

// read answers a request that changes nothing.
func (s *State) read(r *Request) (a Answer) {
	switch {
	case r.Op == Pending:
		for _, e := range s.offered(r.Device, r.Namespace, pendingMax) {
			x := e.public()
			x.Details, x.Earlier = nil, nil
			a.Pending = append(a.Pending, x)
		}
		return a
	case r.Op != Describe:
		return Refuse(InvalidRequest, "operation %d is not a query", r.Op)
	case r.Job == Next:
		if first := s.offered(r.Device, r.Namespace, 1); len(first) > 0 {
			return r.answer(first[0])
		}
		return a
	}
	e, refusal := s.named(r)
	if e == nil {
		return refusal
	}
	if s.withheld(e.job) && !e.status.Ended() {
		return refuseWithheld(r)
	}
	return r.answer(e)
}

func refuseWithheld(r *Request) Answer {
	return Refuse(InvalidStateTransition, "job %s is on hold after a restore or rollback of the cluster, until an operator resumes it", r.Job)
}

func (s *State) change(at device.At, r *Request) Answer {
	if a := r.Check(); a.Refusal != nil {
		return a
	}
	switch r.Op {
	case StartNext:
		s.dropObsolete(at, r.Device, r.Namespace)
		first := s.offered(r.Device, r.Namespace, 1)
		if len(first) == 0 {
			return Answer{}
		}
		if first[0].status == InProgress { // so a device finds its work after a restart
			return r.answer(first[0])
		}
		return r.answer(s.move(at, first[0], r, InProgress))
	case Update:
		return s.update(at, r)
	}
	return Refuse(InvalidRequest, "operation %d is not an update", r.Op)
}

func (s *State) update(at device.At, r *Request) Answer {
	e, refusal := s.named(r)
	if e == nil {
		return refusal
	}
	if s.withheld(e.job) { // the device may report what it did before the hold, but not begin
		if r.Status == InProgress && e.status != InProgress {
			return refuseWithheld(r)
		}
		r.NoDocument = true
	}
	if e.earlier != nil && (r.Nonce != 0 && r.Nonce == e.earlier.nonce || e.started == 0 && r.repeats(e.earlier, false)) {
		return r.answer(e.earlier) // and the retry has not failed with it
	}
	switch {
	case e.status.ForDevice().Ended():
		refusal = Refuse(InvalidStateTransition, "job %s is %s on %s, and cannot become %s", r.Job, e.status.ForDevice(), r.Device, r.Status)
		if why := causeTexts[e.cause]; why != "" {
			refusal.Refusal.Message += ": " + why
		}
	case r.ExpectedVersion != 0 && r.ExpectedVersion != int64(e.version):
		refusal = Refuse(VersionMismatch, "expectedVersion is %d, but the execution has version %d", r.ExpectedVersion, e.version)
	}
	switch {
	case r.repeats(e, refusal.Refusal != nil):
		if r.StepMinutes > 0 && e.status == InProgress && e.nonce != r.Nonce { // a sign of life all the same
			next := *e
			next.step = at.Now + r.StepMinutes*60e6
			s.store(e, &next)
			e = &next
		}
		return r.answer(e)
	case e.cause == byAttribute && r.Status == Succeeded: // its attribute was faster than its word
		return r.answer(e)
	case refusal.Refusal != nil:
		refusal.Execution = r.answer(e).Execution
		return refusal
	}
	return r.answer(s.move(at, e, r, r.Status))
}

// repeats reports whether a request is the one that has changed an execution last.
func (r *Request) repeats(e *execution, refused bool) bool {
	return r.Nonce != 0 && r.Nonce == e.nonce || r.Key != 0 && r.Key == e.key && (r.Again || r.Token && refused)
}

// detailsDropped stands for details that a shard has no room for.
const detailsDropped = `{"dropped":"no room for details: delete jobs that have ended"}`

// move does what a device says.
func (s *State) move(at device.At, e *execution, r *Request, to Status) *execution {
	next := e.moved(at.Now, to, 0)
	next.version, next.nonce, next.key = e.version+1, r.Nonce, r.Key
	if next.started == 0 && to != Rejected {
		next.started = at.Now
		if c := e.job.Confirm; c != nil { // a job before it in the queue may have changed the attribute
			if value, _ := s.fleet.Attribute(e.device, c.Attribute); value != c.Value {
				next.before = value
			}
		}
	}
	switch {
	case r.Details == nil:
	case len(r.Details) == 0:
		next.details = ""
	case s.bytes >= 2*s.bytesMax, !s.mayKeep(e, r.Details):
		next.details = detailsDropped
	default:
		b, _ := marshal(r.Details) // texts, sorted by name
		next.details = string(b)
	}
	if r.StepMinutes > 0 {
		next.step = at.Now + r.StepMinutes*60e6
	} else if r.StepMinutes < 0 {
		next.step = 0
	}
	if next.claimed = to == Succeeded; next.claimed && e.job.Confirm != nil && !e.job.confirms(s.fleet, next) {
		next.status, next.step = Confirming, 0
	}
	if to == Failed {
		s.fail(at, e, next)
	} else {
		s.put(at, e, next)
	}
	if e.job.Confirm != nil && e.job.After == nil {
		s.dropObsolete(at, e.device, e.job.Namespace)
	}
	return next
}
