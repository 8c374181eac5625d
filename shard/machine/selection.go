package machine

import (
	"math"
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/telemetry"
)

// selection is the devices that a question is about.
type selection struct {
	query      *DeviceQuery       // nil unless it omits devices
	where      *filter.Expression // nil is all
	search     filter.Search
	lag        int64 // see DeviceQuery.Lag
	registered bool  // also those that have nothing but credentials
	viewer     []string
	former     bool
}

// subject returns a device without an ID, as the selection sees it.
func (sel *selection) subject(s *state) *subject {
	return &subject{s: s, viewer: sel.viewer, former: sel.former}
}

func (q *DeviceQuery) selection() (sel selection, err error) {
	if q.Where != "" {
		if sel.where, err = filter.Parse(q.Where, time.UnixMicro(q.Now)); err != nil {
			return sel, err
		}
	}
	sel.registered = q.Registered || sel.where != nil && sel.where.UsesState()
	sel.lag = q.Lag
	sel.viewer = q.viewer
	sel.former = q.former
	if q.Silent || q.WithoutLogins || len(q.Without) > 0 {
		sel.query = q
	}
	sel.search, err = filter.ParseSearch(q.Search)
	return sel, err
}

func (sel *selection) has(x *subject) bool {
	if sel.lag > 0 && x.lag() <= sel.lag {
		return false
	}
	return (sel.registered || x.dev != device.None) && (sel.where == nil || sel.where.Matches(x)) && (len(sel.search) == 0 || x.found(sel.search)) &&
		(sel.query == nil || !sel.query.omits(x))
}

func (q *DeviceQuery) omits(x *subject) bool {
	_, listed := slices.BinarySearch(q.Without, x.id)
	return listed || q.Silent && !x.silent(q.Now) || q.WithoutLogins && x.isLogin()
}

// found reports whether each word is in the id or in the value of an attribute.
func (x *subject) found(s filter.Search) bool {
	words := s.In(x.id)
	if x.periods() != nil {
		for _, a := range x.attributes() {
			words |= s.In(a.Value)
		}
	} else if words != s.All() && x.dev != device.None {
		x.s.attributes.Each(x.dev, func(_ uint32, value string, _ int64) { words |= s.In(value) })
	}
	return words == s.All()
}

// devicesAtOnce is how many devices are looked at while apply waits: about 100 us.
const devicesAtOnce = 256

// scanAhead is how many devices earlier their ids and attributes are asked for, which lie all over the heap.
const scanAhead = 16

// scan visits the selected devices whose ids are wanted, in no order, and calls between without the lock after every few. One
// that sends its first message meanwhile may come twice.
func (d devices) scan(lock sync.Locker, sel *selection, wanted func(id string) bool, visit func(id string), between func()) {
	x := sel.subject(d.state)
	for row, more := uint32(0), sel.registered; more; row += devicesAtOnce { // first, because devices move from here into the registry
		lock.Lock()
		more = d.credentials.Scan(row, devicesAtOnce, func(id string) {
			if wanted(id) && x.find(id) && x.dev == device.None && sel.has(x) {
				visit(id)
			}
		})
		lock.Unlock()
		between()
	}
	for dev, more := uint32(0), true; more; {
		lock.Lock()
		all := &d.devices.Devices
		for end := min(dev+devicesAtOnce, all.Len()); dev < end; dev++ {
			if next := dev + scanAhead; next < all.Len() {
				d.devices.Prefetch(next)
				if sel.where != nil || len(sel.search) > 0 {
					d.attributes.PrefetchList(next)
				}
			}
			if x.id, x.dev = all.Peek(dev).ID, dev; x.id != "" && wanted(x.id) && sel.has(x) {
				visit(x.id)
			}
		}
		more = dev < all.Len()
		lock.Unlock()
		between()
	}
}

// first lists the n > 0 smallest ids of a selection behind one, in ascending order. Devices are in the order of the log, and an
// index by id would cost memory and time with every new one. So it looks at all ids, and at what else is asked only of those that can
// still be among the first.
func (d devices) first(lock sync.Locker, sel *selection, after string, n int) []string {
	ids := smallest{after: after, n: n}
	d.scan(lock, sel, ids.wants, ids.add, ids.prune)
	return ids.sorted()
}

// smallest collects the n > 0 smallest distinct keys that are greater than after.
type smallest struct {
	after string
	n     int
	keys  []string
	bound string // the nth key at the last sort, if there was one
}

func (s *smallest) wants(key string) bool { return (s.bound == "" || key < s.bound) && key > s.after }
func (s *smallest) add(key string)        { s.keys = append(s.keys, key) }

// prune bounds the memory. It is separate from add so that it can run without the lock.
func (s *smallest) prune() {
	if len(s.keys)/2 >= s.n {
		s.sorted()
	}
}

func (s *smallest) sorted() []string {
	slices.Sort(s.keys)
	if s.keys = slices.Compact(s.keys); len(s.keys) >= s.n {
		s.keys, s.bound = s.keys[:s.n], s.keys[s.n-1]
	}
	return s.keys
}

// ids lists all devices in ascending order.
func (d devices) ids(lock sync.Locker) []string {
	return d.first(lock, &selection{registered: true}, "", math.MaxInt)
}

func (d devices) count(lock sync.Locker, sel *selection) (n int) {
	if !sel.registered && sel.where == nil && len(sel.search) == 0 && sel.lag == 0 && sel.query == nil { // an open Overview asks every two seconds
		lock.Lock()
		defer lock.Unlock()
		return d.devices.Count()
	}
	d.scan(lock, sel, func(string) bool { return true }, func(string) { n++ }, func() {})
	return n
}

// lag returns how much older than the device's latest reading its stalest sensor is. Booleans often report only changes, and do not count.
func (x *subject) lag() int64 {
	if x.dev == device.None {
		return 0
	}
	var newest int64
	oldest := int64(math.MaxInt64)
	for n := range x.s.devices.EachSeries(x.dev) {
		s := x.s.devices.Series.Peek(n)
		if !s.Known || s.Derived() {
			continue
		}
		newest = max(newest, s.Time)
		if s.Absent() { // it has no newer reading to lag behind if all sensors are null
			newest = max(newest, x.s.readings.Newest(x.dev))
		}
		if s.Quality&telemetry.QualityBool == 0 {
			oldest = min(oldest, s.Time)
		}
	}
	return max(0, newest-oldest)
}
