package session

import (
	"fmt"

	"github.com/google/btree"

	"github.com/sluice-iot/sluice/shard/device"
)

// The limits of a shard's retained messages stop only their large owners. The others go on in a
// reserve. A message counts for the device of its topic and for its sender, so that neither invented topics nor random client
// IDs disguise an owner.
const (
	retainedReserveShare = 4   // the reserve is this fraction of the limits
	smallOwnerMessages   = 512 // more than a device with a topic for each of its settings has
	smallOwnerBytes      = 1 << 20
)

type share struct{ messages, bytes int }

func (s share) large() bool { return s.messages >= smallOwnerMessages || s.bytes >= smallOwnerBytes }

// shares is derived from the retained messages. It exists only near a limit, because it takes memory for each device.
type shares struct {
	byDevice, bySender map[string]share
	byExpiry           *btree.BTreeG[*Message]
}

func newShares(all *btree.BTreeG[*Message]) *shares {
	earlier := func(a, b *Message) bool { return a.Expires < b.Expires || a.Expires == b.Expires && a.Topic < b.Topic }
	s := &shares{byDevice: map[string]share{}, bySender: map[string]share{}, byExpiry: btree.NewG(treeDegree, earlier)}
	all.Ascend(func(m *Message) bool {
		s.count(m, 1)
		return true
	})
	return s
}

// count adds a message with the sign 1, and removes it with -1. s may be nil.
func (s *shares) count(m *Message, sign int) {
	if s == nil {
		return
	}
	countShare(s.byDevice, DeviceOf(m.Topic), sign, m.Bytes())
	countShare(s.bySender, m.Origin, sign, m.Bytes())
	switch {
	case m.Expires == 0:
	case sign > 0:
		s.byExpiry.ReplaceOrInsert(m)
	default:
		s.byExpiry.Delete(m)
	}
}

func countShare(all map[string]share, owner string, sign, bytes int) {
	x := all[owner]
	x.messages += sign
	x.bytes += sign * bytes
	if x.messages == 0 {
		delete(all, owner)
	} else {
		all[owner] = x
	}
}

// retainedShares returns the index, and builds it if necessary.
func (st *State) retainedShares() *shares {
	if st.retained.shares == nil {
		st.retained.shares = newShares(st.retained.tree)
	}
	return st.retained.shares
}

// hasLargeOwner reports whether a message is charged to a large owner. The sender does not count on the topics of a known
// device, where a backend may retain a message for every device of the fleet.
func (st *State) hasLargeOwner(m *Message) bool {
	all, id := st.retainedShares(), DeviceOf(m.Topic)
	return id != "" && all.byDevice[id].large() || all.bySender[m.Origin].large() && !st.Budget.Knows(id)
}

// fitsRetained reports whether the shard has room for m, with some reserve in addition to its limits.
func (st *State) fitsRetained(m *Message, reserve share) bool {
	messages, bytes := st.retained.len()+1, st.kept+m.Bytes()
	old := st.retained.get(m.Topic)
	if old != nil {
		messages--
		bytes -= old.Bytes()
	}
	if old != nil && !replaysWithoutRetainedShares(st.level) { // the reserve may be in use
		return bytes <= retainedBytesMax+reserve.bytes || !device.Outgrows(old.Bytes(), m.Bytes()) && bytes <= retainedBytesMax+retainedReserve.bytes
	}
	return messages <= retainedMax+reserve.messages && bytes <= retainedBytesMax+reserve.bytes
}

var retainedReserve = share{retainedMax / retainedReserveShare, retainedBytesMax / retainedReserveShare}

// roomToRetain reports whether a message with a payload can be retained. Expired messages make room first.
func (st *State) roomToRetain(m *Message) bool {
	if st.fitsRetained(m, share{}) {
		if st.retained.len() < retainedMax/2 && st.kept < retainedBytesMax/2 && st.Budget.WithinQuota(device.RetainedMessages) {
			st.retained.shares = nil
		}
		return true
	}
	if replaysWithoutRetainedShares(st.level) {
		return false
	}
	for byExpiry := st.retainedShares().byExpiry; byExpiry.Len() > 0; {
		oldest, _ := byExpiry.Min()
		if !oldest.Expired(st.now) {
			break
		}
		st.retained.remove(oldest)
		st.kept -= oldest.Bytes()
	}
	return st.fitsRetained(m, share{}) || st.fitsRetained(m, retainedReserve) && !st.hasLargeOwner(m)
}

// RetainedFull reports whether the shard is at a limit of its retained messages. Kept.Describe then names the owner.
func (st *State) RetainedFull() bool {
	return st.retained.len() >= retainedMax || st.kept >= retainedBytesMax-smallOwnerBytes
}

// Describe counts the messages, and names their largest owner. It examines all of them.
func (k Kept) Describe() string {
	all := newShares(k.tree)
	var largest share
	owner := ""
	weight := func(s share) int { return max(s.messages*(retainedBytesMax/retainedMax), s.bytes) }
	offer := func(ownerType string, shares map[string]share) {
		for name, s := range shares {
			if name != "" && weight(s) > weight(largest) {
				largest = s
				owner = fmt.Sprintf("%s %q", ownerType, name)
			}
		}
	}
	offer("device", all.byDevice)
	offer("client", all.bySender)
	if owner == "" {
		return fmt.Sprintf("%d retained messages", k.tree.Len())
	}
	return fmt.Sprintf("%d retained messages, of which %s has %d (%d KiB)", k.tree.Len(), owner, largest.messages, largest.bytes>>10)
}
