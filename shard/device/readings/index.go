package readings

import "math/bits"

// index spares a long window most searches. It begins as a Bloom filter of 3 to 8 bytes per reading, which is enough for
// a device whose messages are only out of order. If the window must be searched often anyway, as during a resend, it
// becomes an exact set of about 25 bytes per reading. Neither form changes a result.
type index struct {
	filter   []uint64 // each key sets bits in one word; nil once exact is in use
	entered  int      // keys in filter, including those that have left the window
	searches int      // that filter could not prevent

	exact map[uint64]struct{}
}

const (
	filterKeyBits  = 6
	filterWordKeys = 3 // at most, on average: about one false positive in 1,000
	// A filter may cause filterSearches searches, and one more for every filterSearchKeys keys.
	filterSearches   = 8
	filterSearchKeys = 256
)

// place is an identity's key in the index.
func place(t int64, identity uint64) uint64 { return avalanche(identity ^ uint64(t)*prime1) }

func (x *index) locate(key uint64) (word *uint64, mask uint64) {
	at, _ := bits.Mul64(key, uint64(len(x.filter)))
	for range filterKeyBits {
		mask |= 1 << (key % 64)
		key /= 64
	}
	return &x.filter[at], mask
}

func (x *index) enter(m *message) {
	for _, r := range m.readings {
		key := place(m.time, r.identity())
		if x.exact != nil {
			x.exact[key] = struct{}{}
			continue
		}
		word, mask := x.locate(key)
		*word |= mask
		x.entered++
	}
}

// remove forgets the message that s has just read. A filter cannot, and is replaced when it is full.
func (x *index) remove(s *scan) {
	if x.exact == nil {
		return
	}
	s.load()
	for _, r := range s.readings {
		delete(x.exact, place(s.time, r.identity()))
	}
}

func (x *index) full() bool { return x.entered > filterWordKeys*len(x.filter) }

func (x *index) mayHoldAny(t int64, identities []uint64) bool {
	for _, h := range identities {
		if word, mask := x.locate(place(t, h)); *word&mask == mask {
			return true
		}
	}
	return false
}

func (w *window) setIndex(c *codec, empty *index) {
	w.index = empty
	s := &c.scan
	for s.begin(&w.packed, c.shapes); s.next(); {
		s.load()
		w.index.enter(&s.message)
	}
}

// lookup is repeated for a long window.
func (w *window) lookup(c *codec, t int64, identities []uint64, seen []bool) bool {
	if w.index == nil {
		w.setIndex(c, &index{filter: make([]uint64, w.readings)})
	}
	if x := w.index; x.exact == nil {
		if !x.mayHoldAny(t, identities) {
			return false
		}
		if x.searches++; x.searches <= filterSearches+x.entered/filterSearchKeys {
			return w.search(c, t, identities, seen)
		}
		w.setIndex(c, &index{exact: make(map[uint64]struct{}, w.readings)})
	}
	found := false
	for k, h := range identities {
		if _, ok := w.index.exact[place(t, h)]; ok {
			seen[k], found = true, true
		}
	}
	return found
}
