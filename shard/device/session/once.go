package session

import (
	"github.com/cespare/xxhash/v2"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

func (st *State) receive(s *state, id uint16, takers string) (Status, []byte) {
	for i := range s.received {
		if x := &s.received[i]; x.id == id {
			return StatusOK, x.answer()
		}
	}
	if len(s.received) >= receivedMax {
		return StatusFull, nil
	}
	st.serial++
	x := receipt{id: id, number: st.serial, takers: takers}
	s.received = append(s.received, x)
	return StatusOK, x.answer()
}

func (x *receipt) answer() []byte {
	return wire.AppendString(wire.AppendBool(wire.AppendUint(nil, x.number), x.delivered), x.takers)
}

// Print is the fingerprint by which a publish is known: 0 for one that has no key, and
// for no other.
func (k Key) Print() uint64 {
	if k == (Key{}) {
		return 0
	}
	return max(k.hash(), 1)
}

func (k Key) hash() uint64 {
	return xxhash.Sum64(wire.AppendUint(append([]byte(k.Client), 0), k.Number))
}

func (st *State) repeats(k Key) bool {
	_, ok := st.known[k.hash()]
	return ok
}

func (st *State) remember(k Key) { st.rememberHash(k.hash()) }

func (st *State) rememberHash(h uint64) {
	st.known[h] = struct{}{}
	st.keys = append(st.keys, h)
	if len(st.keys) > keysMax {
		delete(st.known, st.keys[0])
		st.keys = st.keys[1:]
	}
}
