package state

import (
	"strings"
	"sync"

	"github.com/sluice-iot/sluice/shard/device"
)

// One entry announces among at most announceVisits shadows, and stops after it has read announceBytes of them.
const (
	announceVisits = 256
	announceBytes  = 256 << 10
)

func (s *State) withheldBefore() int64 {
	if s.WithheldBefore == nil {
		return 0
	}
	return s.WithheldBefore()
}

// writeSecond returns the timestamp of a value that is written now. Timestamps are whole seconds, so a value that is written
// during a hold gets at least the second after its start. It would otherwise be withheld with the older ones.
func (s *State) writeSecond(now int64) int64 {
	if before := s.withheldBefore(); before != 0 {
		return max(now/second, before/second+1)
	}
	return now / second
}

// since returns the leaves of v that were written in a later second than a time, or nil.
func (v *value) since(time int64) *value {
	if v == nil || v.kind != object {
		if v == nil || v.stamp == nil || v.stamp.at <= time/second {
			return nil
		}
		return v
	}
	var members []member
	for _, m := range v.members {
		if rest := m.since(time); rest != nil {
			members = append(members, member{m.key, rest})
		}
	}
	if members == nil {
		return nil
	}
	return &value{kind: object, members: members}
}

// told returns d as its device may know it: without the desired values from before a time. 0 withholds nothing.
func (d *document) told(before int64) *document {
	if before == 0 {
		return d
	}
	told := *d
	told.state = sections(member{"desired", d.state.find("desired").since(before)}, member{"reported", d.state.find("reported")})
	return &told
}

// hides reports whether a hold since a time withholds a part of the desired state.
func (d *document) hides(before int64) bool {
	desired := d.state.find("desired")
	told := desired.since(before)
	return desired != nil && (told == nil || !equal(told, desired))
}

// eachWithheld visits some of the shadows after a key that have all flags and a withheld part. It returns the key after which to
// continue, or "".
func (s *State) eachWithheld(before int64, after string, flags byte, visit func(ID, *document)) (next string) {
	visits, bytes := 0, 0
	s.records.index.AscendGreaterOrEqual(entry{key: after + "\x00"}, func(e entry) bool {
		visits++
		if e.flags&(flags|flagDeleted) == flags {
			if d, err := s.load(e.key); err == nil {
				bytes += d.state.size()
				if thing, name, _ := strings.Cut(e.key, "/"); d.hides(before) {
					visit(ID{thing, name}, d)
				}
			}
		}
		if visits >= announceVisits || bytes >= announceBytes {
			next = e.key
		}
		return next == ""
	})
	return next
}

// Withheld lists the shadows with desired values from before a time. It takes the lock of the shard for some at a time.
func (s *State) Withheld(lock sync.Locker, before int64) (ids []ID) {
	for after, more := "", true; more; more = after != "" {
		lock.Lock()
		after = s.eachWithheld(before, after, 0, func(id ID, _ *document) { ids = append(ids, id) })
		lock.Unlock()
	}
	return ids
}

// Announce publishes the deltas that a hold since a time has hidden, for some shadows after a key. It returns the key after which to
// continue, or "" at the end.
func (s *State) Announce(at device.At, before int64, after string) (next string) {
	return s.eachWithheld(before, after, flagDiffers, func(id ID, d *document) {
		if delta := d.delta(); delta != nil {
			s.notify(at, device.Notice{Topic: id.Topic() + "/update/delta", Payload: deltaMessage(delta, d.version, at.Now, "")})
		}
	})
}
