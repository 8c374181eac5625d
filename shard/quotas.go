package shard

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/footprint"
	"github.com/sluice-iot/sluice/internal/lib/memory"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/machine"
)

var quotaKinds = [device.Holders]string{
	device.Jobs:             footprint.KindJobs,
	device.OfflineSessions:  footprint.KindOfflineSessions,
	device.RetainedMessages: footprint.KindRetained,
}

// adjustQuotas follows the room that this node has for each holder.
func (s *Shard) adjustQuotas(ctx context.Context, budget *device.Budget) {
	c := &s.memory
	if c.quota == nil || !budget.CoversAll() {
		return
	}
	for h := range device.Holders {
		if request := c.quotaAdjustment(h, budget.Quotas[h], c.quota(quotaKinds[h])); request != nil {
			if err := s.request(ctx, request); err != nil {
				s.logger.Debug("cannot adjust the memory budget", "err", err)
			}
		}
	}
}

// quotaAdjustment is adjustment for a quota.
func (c *memoryControl) quotaAdjustment(h device.Holder, q device.Quota, room memory.Quota) []byte {
	if !room.Limited {
		c.quotaSpent[h] = nil
		if q.Limited {
			return machine.SetQuota(h, device.Quota{})
		}
		return nil
	}
	c.quotaSpent[h] = append(c.quotaSpent[h], q.Spent)
	c.quotaSpent[h] = c.quotaSpent[h][max(0, len(c.quotaSpent[h])-reportLagTicks):]
	next := device.Quota{Limited: true, Ceiling: slices.Min(c.quotaSpent[h]) + room.Bytes, Closed: room.Closed(), Prefix: room.Prefix}
	have := max(0, q.Ceiling-q.Spent)
	want := max(0, next.Ceiling-q.Spent)
	if q.Limited && q.Closed == next.Closed && q.Prefix == next.Prefix && 4*min(have, want) >= 3*max(have, want) {
		return nil
	}
	return machine.SetQuota(h, next)
}

const (
	// idleAge is the silence after which a device's deduplication window may make room. The store recognizes later repeats.
	idleAge = 30 * 24 * time.Hour
	// idleCheck is how often a leader that refuses new devices looks for such windows.
	idleCheck = time.Minute
	// idleRequestsMax keeps one tick short. The search goes on in the next one.
	idleRequestsMax = 8
)

// releaseIdle frees the bookkeeping of long silent devices, while a replica has no room for new ones.
func (s *Shard) releaseIdle(ctx context.Context, now time.Time, room memory.Room) {
	c := &s.memory
	if room.Fleet > 0 || now.Sub(c.idleChecked) < idleCheck {
		return
	}
	for range idleRequestsMax {
		request := s.machine.ReleaseIdle(s.clock.Micros(now) - idleAge.Microseconds())
		if request == nil {
			c.idleChecked = now
			return
		}
		if err := s.request(ctx, request); err != nil {
			s.logger.Debug("cannot adjust the memory budget", "err", err)
			return
		}
	}
}

// RetainedAlarms names the largest owner in each shard led here that is at its limit of retained messages.
func (h *Host) RetainedAlarms() (out []string) {
	for _, s := range h.all() {
		if s.Leading() == 0 {
			continue
		}
		var full *session.Kept
		s.machine.Sessions(func(st *session.State) {
			if st.RetainedFull() {
				full = new(st.Kept())
			}
		})
		if full != nil {
			out = append(out, fmt.Sprintf("shard %d is at its limit with %s, so large owners cannot retain new topics: "+
				"delete them with sluice retained delete", s.id, full.Describe()))
		}
	}
	return out
}
