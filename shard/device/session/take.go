package session

import (
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/shard/device"
)

// What a shard holds at most.
const (
	SessionsMax      = sessionsMax
	RetainedMax      = retainedMax
	RetainedBytesMax = retainedBytesMax
)

// Take implements device.Taker. Connections go on: a session keeps its epoch, and its queue its numbers. Wills that are due are
// sent by the shard that has them. The change of filters is not among the effects: the leader announces all of them anew.
func (c *Component) Take(from device.Component, m *device.Move) {
	st, other := c.State, from.(*Component).State
	st.now, st.serial = max(st.now, other.now), max(st.serial, other.serial)
	st.level = max(st.level, other.level)
	st.takeFencing(other, m.Has)
	defer st.takeReturned(other, m) // last, because their IDs follow those of the wills
	for _, client := range slices.Sorted(maps.Keys(other.sessions)) {
		if !m.Has(client) {
			continue
		}
		s := other.sessions[client].copy()
		s.timer = 0
		st.adopt(s)
	}
	for _, message := range other.retained.all() {
		if m.Has(HomeOf(message.Topic)) {
			st.retained.put(message)
			st.kept += message.Bytes()
		}
	}
	if !m.Own { // a key does not tell who has got the message
		for _, h := range other.keys[len(other.keys)-m.Latest(len(other.keys), keysMax):] {
			if _, ok := st.known[h]; !ok {
				st.rememberHash(h)
			}
		}
		return
	}
	for filter, g := range st.groups {
		g.turn = other.groups[filter].turn
	}
	// A view has copies of these.
	st.origins, st.keys, st.known, st.givenUp = other.origins, other.keys, other.known, other.givenUp
	st.wills, st.nextWill = other.wills, other.nextWill
	st.drops, st.effects, st.noticed = other.drops, other.effects, other.noticed
}

// Keys calls client for the client id of each session, and retained for the home and the bytes of each retained message.
func (st *State) Keys(client func(id string), retained func(home string, bytes int)) {
	for id := range st.sessions {
		client(id)
	}
	for _, m := range st.retained.all() {
		retained(HomeOf(m.Topic), m.Bytes())
	}
}
