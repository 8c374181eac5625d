package state

import (
	"fmt"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
)

// Overdue asks for the devices that have not started an execution that was queued before a time. The answer is a list of their
// IDs, which may be incomplete.
type Overdue struct {
	Number uint64 // of the job
	Before int64  // microseconds
}

// Question is the selection for a query.
func (o *Overdue) Question() []byte { return encode(nil, opOverdue, o) }

func (o *Overdue) has(e *execution) bool {
	return e != nil && (e.status == Queued || e.status == Held) && e.queued < o.Before
}

// EndOverdue cancels the executions of up to ReviewMax devices, if they are still overdue. The response is their number.
type EndOverdue struct {
	Overdue
	Devices []string
}

// Request is the cancellation for the log.
func (r *EndOverdue) Request() []byte {
	return encode(device.Request(Kind, feature.Version13), opEndOverdue, r)
}

func (s *State) overdue(lock sync.Locker, o *Overdue) (ids []string) {
	lock.Lock()
	j, _ := s.numbered(o.Number)
	open := s.open.Clone()
	lock.Unlock()
	if j == nil {
		return nil
	}
	eachOpen(open, j, Held, Queued, func(e *execution) bool {
		if o.has(e) {
			ids = append(ids, e.device)
		}
		return len(ids) < driftMax
	})
	return ids
}

// endOverdue cancels rather than times out: the device has not failed, so nothing is retried, aborted or rolled back.
func (s *State) endOverdue(at device.At, r *EndOverdue) (ended int, _ error) {
	if len(r.Devices) > ReviewMax || replaysWithoutOverdueEnds(at.Level) {
		return 0, fmt.Errorf("end %d executions at feature level %d: %w", len(r.Devices), at.Level, device.ErrInvalid)
	}
	j, _ := s.numbered(r.Number)
	for _, id := range r.Devices {
		if e := s.find(j, id); r.has(e) {
			s.put(at, e, e.moved(at.Now, Canceled, byWaiting))
			ended++
		}
	}
	return ended, nil
}
