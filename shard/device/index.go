package device

import "hash/maphash"

// index finds devices by their id. It is a hash table as a map is one, but what a search
// is going to read can be asked for ahead of time, see Registry.Prefetch.
type index struct {
	seed    maphash.Seed // other than that of any replica elsewhere; the state does not depend on it
	slots   []slot       // a power of two; at most half of them are taken
	devices *Column[Device]
}

type slot struct {
	hash   uint32
	device uint32 // + 1; 0 is free
}

const slotsMin = 64

func newIndex(devices *Column[Device]) index {
	return index{seed: maphash.MakeSeed(), slots: make([]slot, slotsMin), devices: devices}
}

func (x *index) hash(id string) uint32 { return uint32(maphash.String(x.seed, id)) }

// find returns the device with an id.
func (x *index) find(id string) (dev uint32, ok bool) { return x.findHashed(id, x.hash(id)) }

func (x *index) findHashed(id string, hash uint32) (dev uint32, ok bool) {
	for at := int(hash); ; at++ {
		s := x.slots[at&(len(x.slots)-1)]
		if s.device == 0 {
			return None, false
		}
		if s.hash == hash && x.devices.Peek(s.device-1).ID == id {
			return s.device - 1, true
		}
	}
}

// probably returns the first device with a hash, or None. It reads no ID.
func (x *index) probably(hash uint32) uint32 {
	for at := hash; ; at++ {
		if s := x.slot(at); s.hash == hash || s.device == 0 {
			return s.device - 1
		}
	}
}

// slot is where the search for a hash begins.
func (x *index) slot(hash uint32) *slot { return &x.slots[int(hash)&(len(x.slots)-1)] }

// add takes in a device, which has the next number and no other's id.
func (x *index) add(dev uint32, hash uint32) {
	if 2*int(dev+1) > len(x.slots) {
		old := x.slots
		x.slots = make([]slot, 2*len(old))
		for _, s := range old {
			if s.device != 0 {
				x.put(s)
			}
		}
	}
	x.put(slot{hash, dev + 1})
}

func (x *index) put(s slot) {
	at := int(s.hash)
	for x.slots[at&(len(x.slots)-1)].device != 0 {
		at++
	}
	x.slots[at&(len(x.slots)-1)] = s
}

// remove takes a device out, and moves those up that would no longer be found behind the free slot.
func (x *index) remove(dev uint32, hash uint32) {
	mask := len(x.slots) - 1
	at := int(hash) & mask
	for x.slots[at].device != dev+1 {
		at = (at + 1) & mask
	}
	for next := (at + 1) & mask; x.slots[next].device != 0; next = (next + 1) & mask {
		home := int(x.slots[next].hash) & mask
		if (next-home)&mask >= (next-at)&mask {
			x.slots[at] = x.slots[next]
			at = next
		}
	}
	x.slots[at] = slot{}
}
