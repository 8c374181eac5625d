package state

import (
	"maps"
	"slices"
	"sync"
)

// Query implements device.Component.
func (s *State) Query(lock sync.Locker, request []byte) ([]byte, error) {
	if len(request) == 0 {
		return nil, errOperation
	}
	switch body := request[1:]; request[0] {
	case opDevice:
		return serve(body, func(r *Request) (Answer, error) {
			lock.Lock()
			defer lock.Unlock()
			return s.read(r), nil
		})
	case opTally:
		return serve(body, func(numbers *[]uint64) ([]Tally, error) { return s.tallies(lock, *numbers), nil })
	case opDrift:
		return serve(body, func(d *Drift) ([]Review, error) { return s.drift(lock, d), nil })
	case opOverdue:
		return serve(body, func(o *Overdue) ([]string, error) { return s.overdue(lock, o), nil })
	case opList:
		return serve(body, func(q *Selection) ([]Execution, error) { return s.list(lock, q), nil })
	case opWaits:
		return serve(body, func(number *uint64) ([]Wait, error) { return s.waits(lock, *number), nil })
	case opQueue:
		return serve(body, func(id *string) ([]Execution, error) { return s.ofDevice(lock, *id), nil })
	}
	return nil, errOperation
}

// Tallies asks for the [Tally] of jobs. Those that the shard does not have are left out.
func Tallies(numbers []uint64) []byte { return encode(nil, opTally, numbers) }

func (s *State) tallies(lock sync.Locker, numbers []uint64) (out []Tally) {
	for part := range slices.Chunk(numbers, changesMax) {
		lock.Lock()
		for _, n := range part {
			if j, _ := s.numbered(n); j != nil {
				out = append(out, s.tally(j))
			}
		}
		lock.Unlock()
	}
	return out
}

// Selection asks for executions of a job, in the order of device ids.
type Selection struct {
	Number uint64 // of the job
	Status Status `json:",omitempty"` // 0 is any
	After  string `json:",omitempty"`
	Limit  int
}

// Question is the selection for a query.
func (q *Selection) Question() []byte { return encode(nil, opList, q) }

func (s *State) list(lock sync.Locker, q *Selection) (out []Execution) {
	lock.Lock()
	j, _ := s.numbered(q.Number)
	all, queues := s.all.Clone(), s.queues.Clone()
	lock.Unlock()
	if j == nil {
		return nil
	}
	each(all, j, q.After, func(e *execution) bool {
		if q.Status == 0 || q.Status == e.status {
			out = append(out, listed(queues, e))
		}
		return len(out) < q.Limit
	})
	return out
}

// ahead is the execution that a queued one waits for, nil if it is the next.
func ahead(queues *tree, e *execution) *execution {
	if e.status != Queued {
		return nil
	}
	if first := queue(queues, e.device, e.job.Namespace, 1); len(first) > 0 && first[0] != e {
		return first[0]
	}
	return nil
}

func listed(queues *tree, e *execution) Execution {
	x := e.public()
	if first := ahead(queues, e); first != nil {
		x.Behind = first.job.ID
	}
	return x
}

// OfDevice asks for the executions of a device, in the order of their jobs.
func OfDevice(id string) []byte { return encode(nil, opQueue, id) }

func (s *State) ofDevice(lock sync.Locker, id string) (out []Execution) {
	lock.Lock()
	jobs, all, queues := slices.Clone(s.jobs), s.all.Clone(), s.queues.Clone()
	lock.Unlock()
	for _, j := range jobs {
		if e, ok := all.Get(&execution{job: j, device: id}); ok {
			out = append(out, listed(queues, e))
		}
	}
	return out
}

// Why devices are not done with a job.
const (
	WaitBehind      = "behind"      // another job is first in their queue
	WaitUnknown     = "unknown"     // it is their next job, and the cluster has never heard of them
	WaitUntaken     = "untaken"     // it is their next job, and they have not begun
	WaitWorking     = "working"     // they have
	WaitUnconfirmed = "unconfirmed" // they say that it is done, and do not show it
)

// Wait is devices that a job waits for, for one reason.
type Wait struct {
	Why     string
	Job     string `json:",omitempty"` // that they are behind
	Devices int
	Oldest  Execution // that has not changed for the longest time; of the other job if they are behind one
}

// Add adds more devices with the same reason.
func (w *Wait) Add(devices int, oldest *Execution) {
	if w.Devices == 0 || oldest.UpdatedAt < w.Oldest.UpdatedAt || oldest.UpdatedAt == w.Oldest.UpdatedAt && oldest.Device < w.Oldest.Device {
		w.Oldest = *oldest
	}
	w.Devices += devices
}

// Waits asks what the released executions of a job wait for. The answer is a list of [Wait].
func Waits(number uint64) []byte { return encode(nil, opWaits, number) }

func (s *State) waits(lock sync.Locker, number uint64) (out []Wait) {
	lock.Lock()
	defer lock.Unlock()
	j, _ := s.numbered(number)
	open, queues := s.open.Clone(), s.queues.Clone()
	if j == nil {
		return nil
	}
	found := map[string]*Wait{}
	eachOpen(open, j, Queued, Confirming, yielding(lock, func(e *execution) {
		why, other := WaitUntaken, ""
		switch first := ahead(queues, e); {
		case first != nil:
			why, other, e = WaitBehind, first.job.ID, first
		case e.status == InProgress:
			why = WaitWorking
		case e.status == Confirming:
			why = WaitUnconfirmed
		case !s.fleet.Vitals(e.device).Known:
			why = WaitUnknown
		}
		w := found[why+other]
		if w == nil {
			w = &Wait{Why: why, Job: other}
			found[why+other] = w
		}
		x := e.public()
		w.Add(1, &x)
	}))
	for _, key := range slices.Sorted(maps.Keys(found)) {
		out = append(out, *found[key])
	}
	return out
}
