package session

import (
	"maps"
	"slices"
)

// Now is the latest time that the state was told.
func (st *State) Now() int64 { return st.now }

// PutBack takes the clock back to now if it is ahead by more than slack, and with it every
// deadline that counts from a later moment. What the wrong time has ended stays ended.
func (st *State) PutBack(now, slack int64) {
	if st.now <= now+slack {
		return
	}
	st.now = now
	st.putFencingBack(now)
	for _, client := range slices.Sorted(maps.Keys(st.sessions)) {
		s := st.sessions[client]
		st.touch(s)
		s.since = min(s.since, now)
		s.endAt = min(s.endAt, now+s.expiry)
		s.willAt = min(s.willAt, now+min(s.willDelay, s.expiry))
		for i := range s.queue {
			s.queue[i].at = min(s.queue[i].at, now)
		}
		st.arm(s)
	}
}
