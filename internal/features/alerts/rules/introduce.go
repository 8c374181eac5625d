package rules

import (
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/filter"
)

// A new or edited rule applies to messages at once. The values that devices already have are evaluated over several time entries,
// from the highest device number down, so that no entry delays ingest. The work is counted in steps, which take about 50 ns.
// These constants decide replicated state, so a change needs a feature level.
const (
	stepsPerEvaluation = 8
	// stepsAtInstall finish a shard of about 2,000 devices in the entry that brings the rule.
	stepsAtInstall = 20_000
	stepsPerTick   = 4000
	// A large shard takes more steps in a tick: one rule is done in ticksUsual (20 s), and any number in ticksMax (5 minutes).
	ticksUsual = 80
	ticksMax   = 1200
)

func isUnswept(r *installed) bool { return r.unswept > 0 }

func (s *State) beginIntroduction(at device.At, rules []*installed) {
	if s.inAgent() || s.replaysWithoutIntroductions() {
		s.sweepNew(at, rules)
		return
	}
	for _, r := range rules {
		r.unswept = s.deps.Devices.Devices.Len()
	}
	s.introduce(at, stepsAtInstall)
}

// introduce evaluates some devices. Rules that were installed together advance together, and later edits do not delay them.
func (s *State) introduce(at device.At, steps int) {
	var batch []*installed // those with the fewest devices left, by severity
	for _, r := range s.index.swept {
		switch {
		case r.unswept == 0:
		case batch == nil || r.unswept < batch[0].unswept:
			batch = append(batch[:0], r)
		case r.unswept == batch[0].unswept:
			batch = append(batch, r)
		}
	}
	if batch == nil {
		return
	}
	s.introducing = true
	left := s.introduceBatch(at, batch, steps)
	s.introducing = false
	for _, r := range batch {
		r.unswept = left
	}
}

// introduceBatch returns the number of devices that are left.
func (s *State) introduceBatch(at device.At, batch []*installed, steps int) uint32 {
	var selectors filter.Index
	for i, r := range batch {
		selectors.Add(i, r.devices)
	}
	total := s.deps.Devices.Devices.Len()
	steps = max(steps, int(total)*(1+stepsPerEvaluation)/ticksUsual)
	selected := make(bitset, len(s.dirty))
	start := min(batch[0].unswept, total)
	dev := start
	for dev > 0 && (steps > 0 || start-dev <= total/ticksMax) {
		dev--
		if s.id(dev) == "" {
			continue
		}
		steps -= selectors.Steps()
		selectors.Match(s.deps.Device(dev), selected.set)
		if selected.empty() {
			continue
		}
		d := s.load(dev)
		for i := range selected.drain {
			s.reconcile(d, batch[i], effects{s: s, at: at, dev: dev, time: at.Now, now: at.Now})
			steps -= stepsPerEvaluation
		}
	}
	return dev
}

// takeIntroductions repeats unfinished introductions for devices that arrive from another shard.
func (s *State) takeIntroductions(other *State, m *device.Move) {
	for _, from := range other.index.swept {
		r := s.rules[from.Name]
		for i := 0; from.unswept > 0 && i < len(m.Devices); i++ {
			r.unswept = max(r.unswept, m.Devices[i].To+1)
		}
	}
}

// appendIntroductions appends nothing unless one is unfinished.
func (s *State) appendIntroductions(b []byte) []byte {
	if !slices.ContainsFunc(s.index.swept, isUnswept) {
		return b
	}
	for _, r := range s.index.swept {
		b = wire.AppendUint(b, uint64(r.unswept))
	}
	return b
}

func (s *State) readIntroductions(in *wire.Reader) {
	if in.Len() == 0 {
		return
	}
	for _, r := range s.index.swept {
		r.unswept = uint32(in.Uint())
	}
}
