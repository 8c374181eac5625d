package state

import (
	"slices"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/targets"
)

// Take implements device.Taker. Every shard that a job concerns has been told of it. What the shards were granted and have not
// used is granted anew (see package catalog), and a search for devices that was not over begins again.
func (s *State) Take(from device.Component, m *device.Move) {
	other := from.(*State)
	if m.Own {
		s.gone = slices.Clone(other.gone)
	}
	if !m.Common {
		return
	}
	for _, was := range other.jobs {
		j := s.takeJob(was, m)
		if j == nil {
			continue
		}
		each(other.all, was, "", func(old *execution) bool {
			if m.Has(old.device) {
				e := new(*old)
				if e.job = j; e.earlier != nil {
					e.earlier = new(*e.earlier)
					e.earlier.job = j
				}
				s.store(nil, e)
			}
			return true
		})
	}
}

// takeJob joins a job of another state to the one here. It returns nil if a later job has the id, after a recovery has lost
// the catalog.
func (s *State) takeJob(was *job, m *device.Move) *job {
	if same := s.byID[was.ID]; same != nil && same.number > was.number {
		return nil
	} else if same != nil && same.number < was.number {
		s.drop(same)
	}
	j, place := s.numbered(was.number)
	if j == nil {
		j = &job{number: was.number, Definition: new(*was.Definition), document: was.document, progress: progress{resolved: true}}
		j.Targets.IDs = nil
		s.jobs, s.byID[j.ID] = slices.Insert(s.jobs, place, j), j
	}
	for _, id := range was.Targets.IDs {
		if m.Has(id) {
			j.Targets.IDs = append(j.Targets.IDs, id)
		}
	}
	slices.Sort(j.Targets.IDs)
	if !j.Targets.Empty() {
		j.matcher, _ = targets.Compile(j.Targets, j.Created) // it has been compiled before
	}
	if was.control.Revision > j.control.Revision {
		j.control = was.control
	}
	j.control.Granted, j.resolved = 0, j.resolved && was.resolved
	return j
}

// drop removes a job without a word to its devices.
func (s *State) drop(j *job) {
	for some := first(s.all, j, ""); len(some) > 0; some = first(s.all, j, "") {
		for _, e := range some {
			s.store(e, nil)
		}
	}
	s.jobs = slices.DeleteFunc(s.jobs, func(x *job) bool { return x == j })
	delete(s.byID, j.ID)
}
