package membership

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/footprint"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// Kind is the number of the component.
const Kind device.Kind = 61

const (
	// staysMax bounds the record of a device. The periods that ended first make room.
	staysMax = 256
	// sweepEvery is the number of records after which those of forgotten devices are removed.
	sweepEvery = 4096
	// stayBytes is the estimated memory of a period.
	stayBytes = 96
)

// stay is a period in one group.
type stay struct {
	group string
	Period
}

// State implements device.Component.
type State struct {
	// stays has a period for each current group of a device, unless it has none for the device. The lists are never changed.
	stays map[string][]stay
	// known reports whether the shard has a device, or remembers it as deleted without its data.
	known func(id string) bool
}

// New returns a state without records.
func New(known func(id string) bool) *State { return &State{stays: map[string][]stay{}, known: known} }

// Regrouped is called when the groups of a device change, with the values of its attribute.
func (s *State) Regrouped(id, from, to string, now int64) {
	before, after := slices.Collect(telemetry.Items(from)), slices.Collect(telemetry.Items(to))
	list, recorded := s.stays[id]
	if !recorded && len(before) == 0 { // its first groups get its history
		return
	}
	list = slices.Clone(list)
	for i := 0; !recorded && i < len(before); i++ {
		list = append(list, stay{before[i], always})
	}
	for i, x := range list {
		if x.To == math.MaxInt64 && !slices.Contains(after, x.group) {
			list[i].To = max(now, x.From)
		}
	}
	for _, group := range after {
		if !slices.Contains(before, group) {
			list = append(list, stay{strings.Clone(group), Period{now, math.MaxInt64}})
		}
	}
	if !recorded && len(s.stays)%sweepEvery == sweepEvery-1 {
		maps.DeleteFunc(s.stays, func(id string, _ []stay) bool { return !s.known(id) })
	}
	s.put(id, list)
}

// put stores a list in its shortest form.
func (s *State) put(id string, list []stay) {
	byGroup := map[string]Periods{}
	for _, x := range list {
		byGroup[x.group] = append(byGroup[x.group], x.Period)
	}
	var short []stay
	for _, group := range slices.Sorted(maps.Keys(byGroup)) {
		for _, p := range union(byGroup[group]) {
			short = append(short, stay{group, p})
		}
	}
	slices.SortStableFunc(short, func(a, b stay) int { return cmp.Compare(a.To, b.To) })
	if len(short) > 0 && !slices.ContainsFunc(short, func(x stay) bool { return x.Period != always }) {
		delete(s.stays, id)
		return
	}
	s.stays[id] = slices.Clone(short[max(0, len(short)-staysMax):])
}

// Of returns the periods in which a device belonged to any of some groups.
func (s *State) Of(id string, groups []string) Periods {
	list, recorded := s.stays[id]
	if !recorded || groups == nil {
		return nil
	}
	periods := Periods{}
	for _, x := range list {
		if slices.Contains(groups, x.group) {
			periods = append(periods, x.Period)
		}
	}
	if periods = union(periods); len(periods) == 1 && periods[0] == always {
		return nil
	}
	return periods
}

// Groups returns those of some groups that a device with a record has belonged to, as the value of its attribute.
func (s *State) Groups(id string, groups []string) string {
	own := slices.DeleteFunc(slices.Clone(groups), func(group string) bool {
		return !slices.ContainsFunc(s.stays[id], func(x stay) bool { return x.group == group })
	})
	return strings.Join(own, ",")
}

// Limits reports whether any device has belonged to some groups for only a part of its time.
func (s *State) Limits(groups []string) bool {
	for _, list := range s.stays {
		if slices.ContainsFunc(list, func(x stay) bool { return x.Period != always && slices.Contains(groups, x.group) }) {
			return true
		}
	}
	return false
}

// The requests. The numbers are in the log.
const (
	opGrant  = 'g'
	opCopy   = 'c'
	opRevoke = 'r'
)

func request(op byte, group string, names []string) []byte {
	b := wire.AppendString(append(device.Request(Kind, feature.Version14), op), group)
	b = wire.AppendUint(b, uint64(len(names)))
	for _, name := range names {
		b = wire.AppendString(b, name)
	}
	return b
}

// Grant is the request that extends the periods of some devices in a group to all earlier times.
func Grant(group string, ids []string) []byte { return request(opGrant, group, ids) }

// Copy is the request that gives a group the periods of another, for a rename.
func Copy(from, to string) []byte { return request(opCopy, from, []string{to}) }

// Revoke is the request that forgets the ended periods of some devices in a group. Without IDs, it concerns all devices.
func Revoke(group string, ids []string) []byte { return request(opRevoke, group, ids) }

// Apply implements device.Component. Each request may be repeated.
func (s *State) Apply(_ device.At, request []byte) ([]byte, error) {
	in := wire.NewReader(request)
	op, group := in.Byte(), in.String()
	ids := make([]string, in.Count(1))
	for i := range ids {
		ids[i] = in.String()
	}
	var edit func(x stay) []stay
	switch {
	case op == opGrant:
		edit = func(x stay) []stay { return []stay{{group, Period{math.MinInt64, x.To}}} }
	case op == opCopy && len(ids) == 1:
		heir := ids[0]
		ids = nil
		edit = func(x stay) []stay { return []stay{x, {heir, x.Period}} }
	case op == opRevoke:
		edit = func(x stay) []stay {
			return slices.DeleteFunc([]stay{x}, func(x stay) bool { return x.To != math.MaxInt64 })
		}
	}
	if in.Err() != nil || edit == nil {
		return nil, fmt.Errorf("decode membership request: %w", device.ErrInvalid)
	}
	if len(ids) == 0 && op != opGrant {
		ids = slices.Collect(maps.Keys(s.stays))
	}
	for _, id := range ids { // devices are independent, so the order has no effect
		s.edit(id, group, edit)
	}
	return nil, nil
}

// edit replaces the periods of a device in one group.
func (s *State) edit(id, group string, replace func(stay) []stay) {
	if !slices.ContainsFunc(s.stays[id], func(x stay) bool { return x.group == group }) {
		return
	}
	var list []stay
	for _, x := range s.stays[id] {
		if x.group == group {
			list = append(list, replace(x)...)
		} else {
			list = append(list, x)
		}
	}
	s.put(id, list)
}

// Query asks for the periods of some devices in some groups. The response is a map from those with dates to their Periods, in JSON.
type Query struct{ IDs, Groups []string }

// Query implements device.Component.
func (s *State) Query(lock sync.Locker, request []byte) ([]byte, error) {
	var q Query
	if err := json.Unmarshal(request, &q); err != nil {
		return nil, fmt.Errorf("decode membership query: %w", err)
	}
	found := map[string]Periods{}
	for _, id := range q.IDs {
		lock.Lock()
		if periods := s.Of(id, q.Groups); periods != nil {
			found[id] = periods
		}
		lock.Unlock()
	}
	return json.Marshal(found)
}

// Due implements device.Component.
func (*State) Due(int64, int64) bool { return false }

// Tick implements device.Component.
func (*State) Tick(device.At, int64) {}

// Empty implements device.Sparse.
func (s *State) Empty() bool { return len(s.stays) == 0 }

// Forget implements device.Forgetter.
func (s *State) Forget(_ device.At, id string, data bool) {
	if data {
		delete(s.stays, id)
	}
}

// Take implements device.Taker.
func (s *State) Take(from device.Component, m *device.Move) {
	for id, list := range from.(*State).stays {
		if m.Has(id) {
			s.stays[id] = list
		}
	}
}

// Holdings implements footprint.Accountable.
func (s *State) Holdings(lock sync.Locker) []footprint.Holding {
	h := footprint.ByDevice()
	lock.Lock()
	defer lock.Unlock()
	for id, list := range s.stays {
		h.AddMany(id, len(list), len(list)*stayBytes)
	}
	return []footprint.Holding{h}
}

// UnchargedBytes implements footprint.Accountable. A record usually has two periods.
func (s *State) UnchargedBytes() int { return 2 * len(s.stays) * stayBytes }

// Ending implements footprint.Accountable.
func (*State) Ending() string { return "with the data of the device" }
