package machine

import (
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/api/v1/targetspec"
	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/device/health"
	"github.com/sluice-iot/sluice/shard/device/targets"
	"github.com/sluice-iot/sluice/telemetry"
)

// Questions to [Devices] about the fleet as a whole, by their first byte.
const (
	askTargets = 't'
	askVitals  = 'v'
	askCensus  = 'c'
)

// TargetsQuery asks for the ids in a set: the response is one text after the other. now is in microseconds.
func TargetsQuery(set targetspec.Set, now int64) []byte {
	return set.Append(wire.AppendInt([]byte{askTargets}, now))
}

// VitalsQuery asks for their targets.Vitals, one after the other.
func VitalsQuery(set targetspec.Set, now int64) []byte {
	return set.Append(wire.AppendInt([]byte{askVitals}, now))
}

// CensusQuery asks for a [Census] as JSON.
func CensusQuery() []byte { return []byte{askCensus} }

// Census counts devices by their states: all, and those of each group.
type Census struct {
	All    map[string]int
	Groups map[string]map[string]int
}

func (s *state) queryFleet(lock sync.Locker, request []byte) (out []byte, err error) {
	var tell func(id string)
	switch request[0] {
	case askSite:
		return s.querySite(lock, request[1:])
	case askSiteRevision:
		return s.querySiteRevision(lock), nil
	case askCensus:
		return json.Marshal(s.census(lock))
	case askTargets:
		tell = func(id string) { out = wire.AppendString(out, id) }
	case askVitals:
		tell = func(id string) { v := s.fleet.Vitals(id); out = v.Append(out) }
	default:
		return nil, format.Unknown("device query")
	}
	r := wire.NewReader(request[1:])
	now := r.Int()
	m, err := targets.Compile(targetspec.Read(r), now)
	if err = errors.Join(r.Err(), err); err != nil {
		return nil, fmt.Errorf("%w: targets: %w", device.ErrInvalid, err)
	}
	s.fleet.Each(lock, m, tell)
	return out, nil
}

func (s *state) census(lock sync.Locker) Census {
	c, source := Census{map[string]int{}, map[string]map[string]int{}}, &fleet{s: s}
	for at := targets.Cursor(0); at != targets.Done; {
		lock.Lock()
		at = source.Scan(at, devicesAtOnce, func(d filter.Device) {
			state := d.State()
			c.All[state]++
			groups, _ := d.Attribute(telemetry.FleetGroup)
			for name := range telemetry.Items(groups) {
				if c.Groups[name] == nil {
					c.Groups[name] = map[string]int{}
				}
				c.Groups[name][state]++
			}
		})
		lock.Unlock()
	}
	return c
}

// LookAtHealth lets a watch look at the devices, see health.Watch.Look.
func (m *Machine) LookAtHealth(w *health.Watch, rules *health.Rules, now time.Time, micros int64) []byte {
	m.mu.Lock()
	s := m.state // a snapshot puts another one in its place
	w.Superseded = !replaysWithoutHealthRules(s.level)
	m.mu.Unlock()
	return w.Look(&m.mu, s.health, &fleet{s: s}, rules, now, micros)
}
