package device

// Holder is a kind of state that has a Quota, because a few owners can make it grow without bound.
type Holder int

// The holders. Their numbers are in the log and in snapshots.
const (
	// Jobs are the records and executions of jobs.
	Jobs Holder = iota
	// OfflineSessions are the sessions and queues of offline clients that are not devices.
	OfflineSessions
	// RetainedMessages are limited only for their large owners.
	RetainedMessages
	// Holders is the number of holders.
	Holders
)

// Quota stops the growth of a Holder before the Budget has to refuse new devices. The leader moves it through the log.
// The zero value allows everything.
type Quota struct {
	Limited bool
	Spent   int64 // bytes charged while Limited
	Ceiling int64 // of Spent
	// Closed means that the holder has reached its share of the memory. An exhausted quota that is not closed is soon raised.
	Closed bool
	// Prefix limits the quota of OfflineSessions to the client IDs that begin with it.
	Prefix string
}

// CoversAll reports whether the shard's feature level charges jobs to the budget, and has quotas.
func (b *Budget) CoversAll() bool { return b != nil && !replaysWithoutQuotas(b.level) }

// WithinQuota reports whether the quota of a holder allows growth. The last addition may exceed it.
func (b *Budget) WithinQuota(h Holder) bool {
	if b == nil {
		return true
	}
	q := &b.Quotas[h]
	return !q.Limited || q.Spent < q.Ceiling
}

// QuotaClosed reports whether a holder has reached its share of the memory.
func (b *Budget) QuotaClosed(h Holder) bool { return b != nil && b.Quotas[h].Closed }

// ChargeQuota records the growth of a holder, in addition to Charge. It ignores negative amounts.
func (b *Budget) ChargeQuota(h Holder, bytes int) {
	if b != nil && bytes > 0 && b.Quotas[h].Limited {
		b.Quotas[h].Spent += int64(bytes)
	}
}

// Knows reports whether the shard's registry has a device.
func (b *Budget) Knows(id string) bool {
	if b == nil || b.devices == nil {
		return false
	}
	_, known := b.devices.Find(id)
	return known
}
