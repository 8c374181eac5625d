package device

import (
	"errors"
	"math/bits"
)

// ErrNoMemory rejects a request that would exceed the shard's Budget. Nothing has changed, and a later retry may succeed.
var ErrNoMemory = errors.New("the cluster is near its memory limit (see sluice status)")

// Growth classifies additions to a shard's state by the order in which they are refused.
type Growth int

// The classes of growth.
const (
	// FleetGrowth is a new device, series or attribute name. It is refused first.
	FleetGrowth Growth = iota
	// QueueGrowth is other state of the known fleet, such as queued messages, commands and shadows.
	QueueGrowth
	// GrowthClasses is the number of classes.
	GrowthClasses
)

// Estimated memory in all components, excluding strings. Replicas must agree on these, so a change needs a feature level.
const (
	DeviceBytes = 1024
	SeriesBytes = 448
	NameBytes   = 80
)

// Budget bounds the growth of a shard. Components charge their estimated allocations, and the leader moves the ceilings
// through the log as nodes measure their free memory. Nothing is refunded: freed memory results in higher ceilings.
// A nil Budget allows everything.
type Budget struct {
	Limited  bool
	Spent    int64                // bytes charged while Limited
	Ceilings [GrowthClasses]int64 // of Spent
	Quotas   [Holders]Quota

	Charged int64 // all bytes charged in this replica; not replicated

	devices *Registry
	level   uint32 // feature level, see Registry.Raise
}

// Allows reports whether the state may grow. The last addition may exceed the ceiling.
func (b *Budget) Allows(class Growth) bool {
	return b == nil || !b.Limited || b.Spent < b.Ceilings[class]
}

// AllowsFor reports whether state may be added under an ID, which is FleetGrowth unless the ID is a known device.
func (b *Budget) AllowsFor(id string) bool {
	if b.Allows(FleetGrowth) {
		return true
	}
	_, known := b.devices.Find(id)
	return known && b.Allows(QueueGrowth)
}

// Charge records growth. It ignores negative amounts.
func (b *Budget) Charge(bytes int) {
	if b == nil || bytes <= 0 {
		return
	}
	b.Charged += int64(bytes)
	if b.Limited {
		b.Spent += int64(bytes)
	}
}

// smallBytes is the size up to which a value may change freely.
const smallBytes = 511

// Outgrows reports whether a replacement passes a power of two, and so counts as growth. Sizes may fluctuate, but
// cannot creep up without bound.
func Outgrows(oldBytes, newBytes int) bool {
	return bits.Len(uint(newBytes)) > bits.Len(uint(max(oldBytes, smallBytes)))
}
