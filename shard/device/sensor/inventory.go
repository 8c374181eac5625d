package sensor

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// ListedMax bounds an Inventory. The sensors with the fewest series are omitted, so invented names displace no others.
	ListedMax   = 10_000
	examplesMax = 5
	// seriesAtOnce are examined while entries wait: about 100 us.
	seriesAtOnce = 1024
)

// Usage describes the series that have one name, without tags, and one declaration.
type Usage struct {
	Sensor   string
	Setting  string // empty if there is no declaration
	Series   int
	States   int      // series with texts or Booleans
	Stale    int      // series without a current valid value
	Units    []string // that devices report
	Examples []Example
}

// Example identifies a series.
type Example struct{ Device, Series string }

// Inventory lists the sensors of one or more shards.
type Inventory struct {
	Sensors   map[string]*Usage
	Truncated bool
}

// InventoryQuery asks a shard for its Inventory at a time, as JSON.
func InventoryQuery(now int64) []byte { return wire.AppendInt(nil, now) }

func (v *Inventory) usage(sensor, setting string) *Usage {
	if u := v.Sensors[sensor+"\n"+setting]; u != nil {
		return u
	}
	if v.Sensors == nil {
		v.Sensors = map[string]*Usage{}
	}
	u := &Usage{Sensor: sensor, Setting: setting}
	v.Sensors[sensor+"\n"+setting] = u
	return u
}

// Add adds the inventory of another shard.
func (v *Inventory) Add(other *Inventory) {
	v.Truncated = v.Truncated || other.Truncated
	for _, part := range other.Sensors {
		u := v.usage(part.Sensor, part.Setting)
		u.Series += part.Series
		u.States += part.States
		u.Stale += part.Stale
		u.Units = addExamples(u.Units, part.Units...)
		u.Examples = addExamples(u.Examples, part.Examples...)
	}
	v.truncate()
}

func addExamples[T comparable](list []T, more ...T) []T {
	for _, item := range more {
		if len(list) < examplesMax && !slices.Contains(list, item) {
			list = append(list, item)
		}
	}
	return list
}

func (v *Inventory) truncate() {
	if len(v.Sensors) <= ListedMax {
		return
	}
	keys := slices.SortedFunc(maps.Keys(v.Sensors), func(a, b string) int {
		return cmp.Or(v.Sensors[b].Series-v.Sensors[a].Series, strings.Compare(a, b))
	})
	for _, key := range keys[ListedMax:] {
		delete(v.Sensors, key)
	}
	v.Truncated = true
}

// Query implements device.Component. It answers InventoryQuery and DigestQuery.
func (s *State) Query(lock sync.Locker, request []byte) ([]byte, error) {
	if len(request) == 0 {
		return s.digest(lock), nil
	}
	in := wire.NewReader(request)
	now := in.Int()
	if in.Err() != nil {
		return nil, in.Err()
	}
	var v Inventory
	for dev, more := uint32(0), true; more; {
		lock.Lock()
		for work := 0; dev < s.devices.Devices.Len() && work < seriesAtOnce; dev++ {
			if s.devices.Devices.Peek(dev).ID != "" {
				s.addDevice(&v, dev, now)
			}
			work += 1 + int(s.devices.Sensors(dev))
		}
		more = dev < s.devices.Devices.Len()
		lock.Unlock()
		if !more || len(v.Sensors) > 2*ListedMax {
			v.truncate()
		}
	}
	return json.Marshal(&v)
}

func (s *State) addDevice(v *Inventory, dev uint32, now int64) {
	add := func(name string, time int64, isState, absent bool) {
		d := s.ofName(dev, name)
		base, _, _ := strings.Cut(name, "{")
		u := v.usage(base, d.name)
		u.Series++
		if isState {
			u.States++
		}
		if absent || d.Overdue(now-time) {
			u.Stale++
		}
		if unit, ok := s.subject(dev).Attribute(name + ".unit"); ok {
			u.Units = addExamples(u.Units, unit)
		}
		u.Examples = addExamples(u.Examples, Example{s.devices.Devices.Peek(dev).ID, name})
	}
	for n := range s.devices.EachSeries(dev) {
		x := s.devices.Series.Peek(n)
		name := s.devices.Name(x.Sensor)
		if text := s.states.Latest(dev, name); text != nil && text.Time >= x.Time {
			add(name, text.Time, true, text.Interrupted())
		} else {
			add(name, x.Time, x.Quality&telemetry.QualityBool != 0, x.Absent() || !s.Allows(x, x.Value))
		}
	}
	for _, text := range s.states.Of(dev) {
		if s.devices.FindSeries(dev, text.Name) == device.None {
			add(text.Name, text.Time, true, text.Interrupted())
		}
	}
}
