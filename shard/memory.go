package shard

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/memory"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// reportLagTicks is the number of leader ticks until the reports of all replicas include an allocation.
	reportLagTicks = 6
	// namesCheck is how often a leader looks for unused names.
	namesCheck = 5 * time.Second
	// retainedCheck is how often it looks for expired retained messages.
	retainedCheck = time.Minute
)

// memoryControl is a leader's side of the memory budget. See DESIGN.md.
type memoryControl struct {
	room     func(telemetry.ShardID) (memory.Room, bool) // nil: no budget
	quota    func(kind string) memory.Quota              // nil: no quotas
	refusing atomic.Bool                                 // the budget was exhausted at the last tick

	// Owned by lead.
	term            uint64
	spent           []int64 // at the latest ticks of that term
	quotaSpent      [device.Holders][]int64
	idleChecked     time.Time
	namesChecked    time.Time
	retainedChecked time.Time
}

// useMemory adjusts the budget to the free memory of the replicas, and frees unused state.
func (s *Shard) useMemory(ctx context.Context, now time.Time) {
	c := &s.memory
	if c.room == nil {
		return
	}
	if term := s.Leading(); c.term != term {
		c.term, c.spent = term, nil
		clear(c.quotaSpent[:])
	}
	budget := s.machine.Budget()
	c.refusing.Store(!budget.Allows(device.FleetGrowth))
	if room, known := c.room(s.id); known {
		if request := c.adjustment(&budget, room); request != nil {
			if err := s.request(ctx, request); err != nil {
				s.logger.Debug("cannot adjust the memory budget", "err", err)
			}
		}
		s.adjustQuotas(ctx, &budget)
		s.releaseIdle(ctx, now, room)
	}
	s.freeUnused(ctx, now)
}

func (s *Shard) freeUnused(ctx context.Context, now time.Time) {
	c := &s.memory
	if now.Sub(c.retainedChecked) >= retainedCheck {
		c.retainedChecked = now
		var retained session.Kept
		s.machine.Sessions(func(st *session.State) { retained = st.Kept() })
		if retained.HasExpired(s.clock.Micros(now)) {
			if err := s.request(ctx, machine.ExpireRetained()); err != nil {
				s.logger.Debug("cannot free expired retained messages", "err", err)
			}
		}
	}
	if now.Sub(c.namesChecked) >= namesCheck {
		c.namesChecked = now
		if s.machine.NamesDue() {
			if err := s.request(ctx, machine.CompactNames()); err != nil {
				s.logger.Debug("cannot free unused names", "err", err)
			}
		}
	}
}

// adjustment returns the request that brings a budget within a quarter of the room, or nil. It is called once per tick.
func (c *memoryControl) adjustment(budget *device.Budget, room memory.Room) []byte {
	if room == memory.Ample {
		c.spent = nil
		if budget.Limited {
			return machine.Unlimit()
		}
		return nil
	}
	if len(c.spent) == reportLagTicks {
		c.spent = slices.Delete(c.spent, 0, 1)
	}
	c.spent = append(c.spent, budget.Spent)
	reported := slices.Min(c.spent) // later growth may be missing from the reports, and must not be granted twice
	ceilings := [...]int64{device.FleetGrowth: reported + room.Fleet, device.QueueGrowth: reported + room.Queues}
	for class, ceiling := range ceilings {
		have := max(0, budget.Ceilings[class]-budget.Spent)
		want := max(0, ceiling-budget.Spent)
		if !budget.Limited || 4*min(have, want) < 3*max(have, want) {
			return machine.Limit(ceilings)
		}
	}
	return nil
}

// screen removes the messages that the budget refuses from a proposal.
func (s *Shard) screen(p *proposal) {
	if !s.memory.refusing.Load() || s.Leading() == 0 { // before its barrier, a leader may not know all devices
		return
	}
	if p.parts == nil {
		p.data = s.machine.Screen(p.data)
	}
	for i := range p.parts {
		p.parts[i].data = s.machine.Screen(p.parts[i].data)
	}
}

// memoryRoom is Deps.MemoryRoom for the replicas of a shard.
func (h *Host) memoryRoom(id telemetry.ShardID) (memory.Room, bool) {
	h.mu.RLock()
	s := h.shards[id]
	h.mu.RUnlock()
	if s == nil || h.deps.MemoryRoom == nil {
		return memory.Room{}, false
	}
	return h.deps.MemoryRoom(s.replica().Peers)
}

// Growth implements memory.Node.
func (h *Host) Growth() (charged int64, replicas int) {
	all := h.all()
	for _, s := range all {
		charged += s.machine.Charged()
	}
	return charged, len(all)
}

// AddUsage implements memory.Node.
func (h *Host) AddUsage(u *memory.Usage) {
	for _, s := range h.all() {
		s.machine.AddUsage(u)
	}
}

// MemoryAlarms reports the effects of the budget on the shards led here. The node that lacks memory may be offline.
func (h *Host) MemoryAlarms() (out []string) {
	var refusing []telemetry.ShardID
	refused := "new devices and series"
	quarantined := 0
	for _, s := range h.all() {
		if s.Leading() == 0 {
			continue
		}
		budget := s.machine.Budget()
		if !budget.Allows(device.QueueGrowth) {
			refused = "new devices, series and queue growth"
		}
		if !budget.Allows(device.FleetGrowth) {
			refusing = append(refusing, s.id)
		}
		quarantined += s.machine.QuarantinedFor(telemetry.ReasonNoMemory)
	}
	if len(refusing) > 0 {
		slices.Sort(refusing)
		out = append(out, fmt.Sprintf("shards %v refuse %s, because a replica has too little free memory", refusing, refused))
	}
	if quarantined > 0 {
		out = append(out, fmt.Sprintf("%d valid messages were quarantined for lack of memory, and expire after 7 days: "+
			"free memory, then replay or drop them (sluice quarantine list)", quarantined))
	}
	return out
}
