package targets

import (
	"sync"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/filter"
)

// Source is the devices of a shard. A filter.Device that it gives out is good until the next call of the method that gave it.
type Source interface {
	// Device finds one that is known.
	Device(id string) (filter.Device, bool)
	// Scan visits up to n known devices from a position below 1<<62 on, 0 at first, and returns the next one, or Done.
	Scan(from Cursor, n uint32, visit func(filter.Device)) Cursor
	Retired(id string) bool
	Deleted(id string) bool
	Vitals(id string) Vitals
}

// Retirer is a component that keeps something for devices which is of no use once they are retired.
type Retirer interface {
	// Retire is called when an operator retires a device.
	Retire(at device.At, id string)
}

// Fleet selects among the devices of a shard. Its methods are called under the lock of the shard, except for Each.
type Fleet struct{ source Source }

// NewFleet returns that of a source.
func NewFleet(source Source) *Fleet { return &Fleet{source} }

// Retired reports whether a device is.
func (f *Fleet) Retired(id string) bool { return f.source.Retired(id) }

// Vitals tells how a device is.
func (f *Fleet) Vitals(id string) Vitals { return f.source.Vitals(id) }

// Attribute is the value of one of a device's.
func (f *Fleet) Attribute(id, key string) (string, bool) {
	d, ok := f.source.Device(id)
	if !ok {
		return "", false
	}
	return d.Attribute(key)
}

// Selects reports whether a device is in a set.
func (f *Fleet) Selects(m *Matcher, id string) bool {
	if f.source.Retired(id) {
		return false
	}
	if m.names(id) {
		return !f.source.Deleted(id)
	}
	d, ok := f.source.Device(id)
	return ok && m.describes(d)
}

// Cursor is where a walk goes on: 0 at first, and Done at the end.
type Cursor uint64

// Done ends a walk.
const Done = ^Cursor(0)

const (
	scanning = 1 << 62 // the ids of the set are behind, the rest is a position of the source
	// walkMax devices are looked at while entries wait: about 100 us.
	walkMax = 256
)

// Walk looks at some devices, and visits those that are in the set. One that is in it during the whole walk is visited; twice, if it
// sends its first message meanwhile.
func (f *Fleet) Walk(m *Matcher, from Cursor, visit func(id string)) (next Cursor) {
	if from < scanning {
		n := Cursor(len(m.ids))
		next = min(from+walkMax, n)
		for _, id := range m.ids[min(from, n):next] {
			if !f.source.Retired(id) && !f.source.Deleted(id) {
				visit(id)
			}
		}
		switch {
		case next < n:
			return next
		case len(m.groups) == 0 && m.where == nil:
			return Done
		case n > 0:
			return scanning
		}
		from = scanning
	}
	if from == Done {
		return Done
	}
	return scanning | f.source.Scan(from&^scanning, walkMax, func(d filter.Device) {
		if id := d.ID(); m.describes(d) && !m.names(id) && !f.source.Retired(id) {
			visit(id)
		}
	})
}

// Each walks to the end, and holds the lock for one step at a time; visit is called under it.
func (f *Fleet) Each(lock sync.Locker, m *Matcher, visit func(id string)) {
	for c := Cursor(0); c != Done; {
		lock.Lock()
		c = f.Walk(m, c, visit)
		lock.Unlock()
	}
}
