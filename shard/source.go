package shard

import (
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

// Source is a replica whose files a store migration copies.
type Source struct {
	ID      telemetry.ShardID
	Machine *machine.Machine // only to be read
	Leads   bool             // as far as this node knows
	Verify  func() error     // proves that it leads, and has applied all committed entries
}

// Sources lists the local replicas that have applied their log, except those whose files belong to another history.
func (h *Host) Sources() (out []Source) {
	for _, s := range h.all() {
		leads := s.Leading() > 0
		if (leads || s.fsm.index.Load() >= s.replayTo) && s.filesAhead() == "" {
			out = append(out, Source{ID: s.id, Machine: s.machine, Leads: leads, Verify: s.Verify})
		}
	}
	return out
}

// Deciding reports whether a local leader may be proposing a flush to the embedded store.
func (h *Host) Deciding() bool { return h.flushes.Deciding() }
