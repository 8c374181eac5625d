package state

import "github.com/sluice-iot/sluice/shard/device"

// announcedMax devices are told of their jobs by one entry, each with a document.
const announcedMax = 32

// withheld reports whether devices must not be offered a job.
func (s *State) withheld(j *job) bool {
	return s.WithheldBefore != nil && s.WithheldBefore() != 0 && j.Created < s.WithheldBefore()
}

// offered is the queue of a device as the device sees it.
func (s *State) offered(id, namespace string, most int) (out []*execution) {
	from := &execution{job: &job{Definition: &Definition{Namespace: namespace}}, device: id, status: InProgress}
	s.queues.AscendGreaterOrEqual(from, func(e *execution) bool {
		if e.device != id || e.job.Namespace != namespace {
			return false
		}
		if !s.withheld(e.job) {
			out = append(out, e)
		}
		return len(out) < most
	})
	return out
}

// Announce tells some devices after an ID of their queues, if those have a job that was created before a time. It returns the ID
// after which to continue, or "" at the end.
func (s *State) Announce(at device.At, before int64, after string) (next string) {
	var due []*execution
	visited := 0
	last := after
	from := &execution{job: &job{Definition: &Definition{}}, device: after + "\x00", status: InProgress}
	s.queues.AscendGreaterOrEqual(from, func(e *execution) bool {
		if e.device != last && (len(due) >= announcedMax || visited >= changesMax) {
			next = last
			return false
		}
		visited++
		last = e.device
		told := len(due) > 0 && due[len(due)-1].device == e.device && due[len(due)-1].job.Namespace == e.job.Namespace
		if e.job.Created < before && !told {
			due = append(due, e)
		}
		return true
	})
	for _, e := range due {
		s.tellQueue(at, e, nil, true)
	}
	return next
}
