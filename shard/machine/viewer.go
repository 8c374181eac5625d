package machine

import (
	"encoding/json"
	"iter"
	"math"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/shard/device/membership"
	"github.com/sluice-iot/sluice/shard/query/aggregate"
	"github.com/sluice-iot/sluice/shard/query/promql/pushdown"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

func (s *state) newMemberships() {
	s.memberships = membership.New(func(id string) bool {
		_, known := s.devices.Find(id)
		return known || s.departed.Of(id) != nil
	})
	s.attributes.OnMembership = s.changeMembership
}

// changeMembership dates a change after the latest message, which the clock of an idle shard still shows.
func (s *state) changeMembership(at device.At, id, from, to string, received int64) {
	if !replaysWithoutMemberships(at.Level) {
		s.memberships.Regrouped(id, from, to, max(at.Now+1, received))
	}
}

// Viewer is a Machine that shows only the periods in which devices belonged to some groups. It does not hide the devices of other
// groups: the caller selects the devices. In queries of readings, a former member matches the groups that it had.
type Viewer struct {
	*Machine
	groups []string
}

// For returns the view of some groups. Without groups, it shows everything.
func (m *Machine) For(groups []string) Viewer { return Viewer{m, groups} }

// Periods returns the periods of a device.
func (v Viewer) Periods(id string) membership.Periods { return v.periodsOf([]string{id})[0] }

// LockedPeriods is Periods for a caller that holds the lock of AlertList.
func (v Viewer) LockedPeriods(id string) membership.Periods { return v.memberships.Of(id, v.groups) }

func (v Viewer) periodsOf(ids []string) map[int]membership.Periods {
	dated := map[int]membership.Periods{}
	for first := 0; v.groups != nil && first < len(ids); first += inventoryAtOnce {
		v.mu.Lock()
		for i := first; i < min(len(ids), first+inventoryAtOnce); i++ {
			if periods := v.memberships.Of(ids[i], v.groups); periods != nil {
				dated[i] = periods
			}
		}
		v.mu.Unlock()
	}
	return dated
}

// Limit returns the readings of a source that the viewer may read.
func (v Viewer) Limit(source scan.Source) scan.Source {
	if v.groups == nil {
		return source
	}
	return membership.Source{All: source, Of: v.periodsOf}
}

// LimitAggregates gives a shard of AggregateShard the view. A store's own aggregates know no periods, so they are used only if no
// device needs any.
func (v Viewer) LimitAggregates(s *aggregate.Shard) {
	v.mu.Lock()
	limited := v.groups != nil && v.memberships.Limits(v.groups)
	v.mu.Unlock()
	if limited {
		catalog := deviceCatalog{v.Machine, v.groups}
		*s = aggregate.Shard{Devices: catalog, Past: catalog, Retirements: catalog, Source: v.Limit(s.Source)}
	}
}

// Query is Machine.Query with the view of devices and attributes.
func (v Viewer) Query(kind device.Kind, request []byte) ([]byte, error) {
	if v.groups != nil && kind == Devices {
		v.mu.Lock()
		d := devices{v.state}
		v.mu.Unlock()
		return d.query(&v.mu, request, v.groups)
	}
	response, err := v.Machine.Query(kind, request)
	if kind != attributes.Kind || err != nil || v.Periods(string(request)) == nil { // other requests are no device IDs
		return response, err
	}
	var found attributes.Attributes
	if err := json.Unmarshal(response, &found); err != nil {
		return nil, err
	}
	v.mu.Lock()
	x := v.subject(string(request))
	found.Attributes = x.attributes()
	v.mu.Unlock()
	return json.Marshal(found)
}

// subject needs the lock.
func (v Viewer) subject(id string) *subject {
	x := &subject{s: v.state, viewer: v.groups, former: true}
	x.find(id)
	return x
}

// SelectDevices is that of the Machine, with former members.
func (v Viewer) SelectDevices(q DeviceQuery) ([]string, error) {
	q.viewer = v.groups
	q.former = true
	return v.Machine.SelectDevices(q)
}

// EachAttribute is that of the Machine for the visible attributes.
func (v Viewer) EachAttribute(ids []string, visit func(device int, name, value string, state bool)) {
	v.Machine.EachAttribute(ids, func(i int, name, value string, state bool) {
		ok := true
		if v.LockedPeriods(ids[i]) != nil {
			value, ok = v.subject(ids[i]).Attribute(name)
		}
		if ok || state { // the value of a state comes from the readings
			visit(i, name, value, state)
		}
	})
}

// ScanDevices implements pushdown.Inventory.
func (v Viewer) ScanDevices(buf []pushdown.Device, cursor uint32) (_ []pushdown.Device, next uint32) {
	buf, next = v.Machine.ScanDevices(buf, cursor)
	return v.limitInventory(buf), next
}

// FindDevice implements pushdown.Inventory.
func (v Viewer) FindDevice(buf []pushdown.Device, id string) []pushdown.Device {
	return v.limitInventory(v.Machine.FindDevice(buf, id))
}

// DeletedDevices implements pushdown.Past.
func (v Viewer) DeletedDevices(after int64) (list []pushdown.Device, dropped int64) {
	list, dropped = v.Machine.DeletedDevices(after)
	for i := range list {
		if periods := v.Periods(list[i].ID); !periods.Contains(math.MinInt64) {
			list[i].Attributes = slices.DeleteFunc(list[i].Attributes, func(a pushdown.Attribute) bool { return !isFleet(a.Key) })
		}
	}
	return list, dropped
}

// Moves implements pushdown.Past. The readings of a device with dates count only for the groups that it had at their time.
func (v Viewer) Moves(id string, names []string, after int64) []attributes.Move {
	if v.Periods(id) != nil {
		return nil
	}
	return v.Machine.Moves(id, names, after)
}

func (v Viewer) limitInventory(list []pushdown.Device) []pushdown.Device {
	if v.groups == nil {
		return list
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	for i := range list {
		d := &list[i]
		periods := v.LockedPeriods(d.ID)
		if len(periods) == 0 { // it has no dates, or the selector omits it
			continue
		}
		volatile := map[string]bool{}
		for _, a := range d.Attributes {
			volatile[a.Key] = a.Volatile
		}
		d.Attributes = d.Attributes[:0]
		for _, a := range v.subject(d.ID).attributes() {
			d.Attributes = append(d.Attributes, pushdown.Attribute{Key: a.Key, Value: a.Value, Volatile: volatile[a.Key]})
		}
		for k := range d.Sensors {
			s := &d.Sensors[k]
			s.Known = s.Known && periods.Contains(s.Time*1000) && periods.Contains(s.Time*1000-999) && periods.Contains(s.Time*1000+999)
		}
	}
	return list
}

func isFleet(attribute string) bool { return strings.HasPrefix(attribute, telemetry.FleetPrefix) }

// periods returns nil unless dates limit the viewer.
func (x *subject) periods() membership.Periods {
	if x.viewer == nil {
		return nil
	}
	return x.s.memberships.Of(x.id, x.viewer)
}

// datedAttribute returns an attribute of a device with dates. Members see those of the fleet, on which rights depend.
func (x *subject) datedAttribute(key string, periods membership.Periods) (string, bool) {
	left := periods.Current() == math.MaxInt64
	if key == telemetry.FleetGroup && left && x.former && len(periods) > 0 {
		return x.s.memberships.Groups(x.id, x.viewer), true
	}
	confirmed := x.s.attributes.Confirmed(x.dev, key)
	if text := x.s.readings.States.Latest(x.dev, key); text != nil {
		confirmed = text.Time
	}
	if isFleet(key) && (!left || !x.former) || periods.Contains(confirmed) {
		return x.s.attributes.Value(x.dev, key)
	}
	return "", false
}

// attributes returns the visible attributes, sorted by key.
func (x *subject) attributes() []telemetry.Attribute {
	if x.dev == device.None {
		return nil
	}
	all := x.s.attributes.Of(x.dev)
	if x.periods() == nil {
		return all
	}
	at, found := slices.BinarySearchFunc(all, telemetry.FleetGroup, func(a telemetry.Attribute, key string) int { return strings.Compare(a.Key, key) })
	if !found {
		all = slices.Insert(all, at, telemetry.Attribute{Key: telemetry.FleetGroup})
	}
	visible := all[:0]
	for _, a := range all {
		if value, ok := x.Attribute(a.Key); ok {
			visible = append(visible, telemetry.Attribute{Key: a.Key, Value: value})
		}
	}
	return visible
}

// history is attributes.State.History with only the values that began within the periods, or that are visible now.
func (x *subject) history(names, values []string) iter.Seq[int64] {
	periods := x.periods()
	if periods == nil {
		return x.s.attributes.History(x.dev, names, values)
	}
	return func(yield func(int64) bool) {
		actual, previous := make([]string, len(names)), make([]string, len(names))
		clear(values)
		for from := range x.s.attributes.History(x.dev, names, actual) {
			for i, name := range names {
				if actual[i] == previous[i] {
					continue
				}
				previous[i] = actual[i]
				if current, _ := x.Attribute(name); periods.Contains(from) || actual[i] == current {
					values[i] = actual[i]
				} else {
					values[i] = ""
				}
			}
			if !yield(from) {
				return
			}
		}
	}
}
