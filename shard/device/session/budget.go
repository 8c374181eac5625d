package session

import (
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/shard/device"
)

// Estimated memory, excluding strings. Replicas must agree on these, so a change needs a feature level.
const (
	sessionBytes      = 512
	subscriptionBytes = 384
	itemBytes         = 96
)

const (
	// inFlightBytes of a connected client's queue are traffic rather than growth.
	inFlightBytes = 64 << 10
	// EssentialSubscriptions are granted to a client regardless of the budget, so that devices can reconnect.
	EssentialSubscriptions = 16
)

// keepsUp reports whether the queue holds only messages in flight, which the budget does not restrict.
func (s *state) keepsUp() bool {
	return s.connected && (s.bytes < inFlightBytes || s.bytes < s.limits.bytes && s.fleetWide())
}

// mayQueue reports whether the budget allows another message for a session.
func (st *State) mayQueue(s *state, m *Message) bool {
	if !st.Budget.WithinQuota(device.OfflineSessions) && st.underQuota(s) {
		return false
	}
	return st.Budget.Allows(device.QueueGrowth) || m == st.admitted || s.keepsUp()
}

// isStray reports whether a session belongs to an offline client that is not a device, and so may have been abandoned.
func (st *State) isStray(s *state) bool { return !s.connected && !st.Budget.Knows(s.client) }

// underQuota reports whether the quota of offline sessions applies to a session.
func (st *State) underQuota(s *state) bool {
	if st.Budget == nil {
		return false
	}
	q := &st.Budget.Quotas[device.OfflineSessions]
	return q.Limited && strings.HasPrefix(s.client, q.Prefix) && st.isStray(s)
}

// mayAddStray reports whether the quota allows a new durable session. own says that the client has proven to be a device.
func (st *State) mayAddStray(client string, own bool) bool {
	return own || !st.Budget.QuotaClosed(device.OfflineSessions) || !st.underQuota(&state{client: client})
}

// chargeQueued charges a new item. The queues that receive a message share it, so it is charged once.
func (st *State) chargeQueued(s *state, m *Message) {
	if s.keepsUp() {
		return
	}
	st.Budget.Charge(itemBytes)
	if st.charged != m {
		st.charged = m
		st.Budget.Charge(m.Bytes())
	}
	if !st.underQuota(s) {
		return
	}
	st.Budget.ChargeQuota(device.OfflineSessions, itemBytes)
	if st.chargedToQuota != m {
		st.chargedToQuota = m
		st.Budget.ChargeQuota(device.OfflineSessions, m.Bytes())
	}
}

// mayRetain reports whether the budget allows a retained message. A replacement of similar size is always allowed.
func (st *State) mayRetain(m *Message) bool {
	if len(m.Payload) == 0 {
		return true
	}
	within := st.Budget.WithinQuota(device.RetainedMessages) || !st.hasLargeOwner(m)
	if within && st.Budget.AllowsFor(HomeOf(m.Topic)) {
		return true
	}
	old := st.retained.get(m.Topic)
	return old != nil && (!device.Outgrows(old.Bytes()-messageOverhead, m.Bytes()-messageOverhead) || within && st.Budget.Allows(device.QueueGrowth))
}

// mayFanOut reports whether the budget allows a message for all of its subscribers.
func (st *State) mayFanOut(m *Message, groups []string) bool {
	if st.Budget.Allows(device.QueueGrowth) {
		return true
	}
	allowed := true
	st.index.Match(m.Topic, func(v *sub) {
		allowed = allowed && (v.QoS == 0 || !m.For(v.s.client, v.NoLocal) || v.s.keepsUp())
	})
	for _, filter := range groups {
		if g := st.groups[filter]; g != nil {
			allowed = allowed && slices.ContainsFunc(g.members, func(v *sub) bool { return v.s.keepsUp() })
		}
	}
	return allowed
}

// maySubscribe reports whether the budget allows subscriptions.
func (st *State) maySubscribe(s *state, add []Subscription) bool {
	if st.Budget.Allows(device.QueueGrowth) || len(s.subs)+len(add) <= EssentialSubscriptions {
		return true
	}
	return !slices.ContainsFunc(add, func(p Subscription) bool { return s.subs.Get(p.Filter) == nil })
}

// StandingBytes estimates the memory of the stored subscriptions with their sessions, and of the retained messages.
func (st *State) StandingBytes() int {
	return st.index.Len()*(sessionBytes+subscriptionBytes) + st.kept
}

// QueuedBytes is the size of all queues. A message counts for each queue that holds it.
func (st *State) QueuedBytes() int { return st.queued }

// Usage is the estimated memory of a shard's sessions.
type Usage struct {
	SessionBytes  int // including subscriptions
	RetainedBytes int
	QueuedBytes   int // a message counts for each queue that holds it

	LargestQueue      string // client ID
	LargestQueueBytes int
}

// Usage takes time proportional to the number of non-empty queues.
func (st *State) Usage() Usage {
	u := Usage{
		SessionBytes:  len(st.sessions)*sessionBytes + st.index.Len()*subscriptionBytes,
		RetainedBytes: st.kept,
		QueuedBytes:   st.queued,
	}
	for s := range st.backlog {
		if s.bytes > u.LargestQueueBytes {
			u.LargestQueue, u.LargestQueueBytes = s.client, s.bytes
		}
	}
	return u
}
