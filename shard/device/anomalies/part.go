package anomalies

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// Alert groups replace the alerts of devices only in a replay without types. See summary.go.

// part counts the anomalies that open among the devices of one model: many at about the same time
// have one reason (a firmware release, the weather), and become one anomaly, that of an alert group.
// A shard can be deterministic about its own devices alone, so it has its part of the group. Times
// are of receipt, so that every replica counts alike.
type part struct {
	model   string
	last    int64    // when the latest anomaly of the model opened, us
	count   uint32   // anomalies since the model was last calm
	of      uint32   // devices of the model, when they were last counted
	alert   uint64   // sequence number of the part's own anomaly, 0 while there are too few
	first   []uint64 // of the anomalies of single devices before there was one
	over    bool     // calm again: the part is forgotten as soon as the group knows
	changed uint64   // index of the latest change that the group does not know yet, 0 for none
	told    told     // under an earlier version
	lasting int64    // until when an alert of one of its devices is taken to be open, us; 0 for none
	closed  bool     // calm, and only kept by such an alert: new anomalies are no longer part of it
}

// end is when the part is over, unless something happens.
func (p *part) end() int64 { return max(p.last+partCalm, p.lasting) }

const (
	modelKey    = "model"           // the attribute that says which devices are peers
	partsMax    = 64                // models with anomalies at a time; further ones are not grouped
	partLeast   = 10                // devices that make a part, if they are
	partShare   = 5                 // one of so many of the model's devices in this shard
	partCalm    = 30 * 60 * 1000000 // us without a new anomaly that end a part
	partFirst   = 1024              // anomalies that a part takes along at most
	groupPrefix = "model:"          // of the device id of a group's anomaly: no device can be named so
)

// GroupOf is the device id of the anomaly of an alert group.
func GroupOf(model string) string { return groupPrefix + model }

// counted counts an anomaly that opens on a device and reports whether it is part of a group, so
// that it is not raised by itself.
func (s *State) counted(at device.At, pos int, dev uint32, e *block.Entry, v *anomaly.DeviceVerdict) bool {
	p := s.partOf(s.modelOf(dev))
	if p == nil {
		return false
	}
	p.count++
	p.last = max(p.last, e.Received)
	a := s.alerts.at(p.alert)
	if a != nil && s.grouping && 100*float64(v.Score) > a.Severity {
		s.describeIncident(&a.Anomaly, v)
		a.Shares = sharesOfGroup(p.count, p.of)
	}
	switch {
	case p.alert == 0:
		if p.count%partLeast != 0 || int(p.count)*partShare < s.peers(p.model) {
			return false
		}
		p.alert = s.openGroup(telemetry.Anomaly{ID: fmt.Sprintf("%d-%d-w%d", s.shard, at.Index, pos), Device: GroupOf(p.model), Opened: e.Time}, !s.replaysWithoutSummaries())
		a = s.alerts.at(p.alert)
		s.describeIncident(&a.Anomaly, v)
		s.describePart(a, p)
		s.changedPart(at, p, anomaly.Opened)
		if !a.isSummary() {
			s.fold(at, p, a, e.Time)
		}
	case a == nil: // older than the list reaches
	case p.count&(p.count-1) == 0: // said again at every doubling, not at every device
		s.describePart(a, p)
		s.changedPart(at, p, anomaly.Updated)
	}
	return true
}

// fold makes the anomalies from before a part belong to it: they close, and are no longer listed by
// themselves.
func (s *State) fold(at device.At, p *part, into *alert, time int64) {
	for _, seq := range p.first {
		a := s.alerts.at(seq)
		if a == nil || a.Normal {
			continue
		}
		if s.grouping {
			into.worsen(&a.Anomaly)
		}
		a.Wave = into.ID
		if a.Closed == 0 {
			a.Closed = max(time, a.Opened)
		}
		if dev, ok := s.devices.Find(a.Device); ok {
			if watch := s.watches.At(dev); watch.alert == seq {
				watch.alert = 0
			}
		}
		s.changed(at, a, anomaly.Closed)
	}
	p.first = nil
}

// worsen takes over a finding that is more severe.
func (a *alert) worsen(f *telemetry.Anomaly) {
	if f.Severity > a.Severity {
		a.Severity, a.Sensor, a.Cause, a.Value, a.Expected, a.Low, a.High = f.Severity, f.Sensor, f.Cause, f.Value, f.Expected, f.Low, f.High
	}
}

func (s *State) describePart(a *alert, p *part) {
	of := uint32(s.peers(p.model))
	if a.Shares = sharesOfGroup(p.count, of); s.grouping { // earlier versions did not keep it
		p.of = of
	}
}

// sharesOfGroup says how many of how many devices raise anomalies.
func sharesOfGroup(devices, of uint32) string {
	return fmt.Sprintf("%d of %d devices of the model", devices, of)
}

// DescribeShares returns the shares of an anomaly for display. An alert group counts anomalies, of which a device can
// raise several, so the count can exceed the devices. The stored text stays, because replicas of all releases must agree on it.
func DescribeShares(device, shares string) string {
	var count, of uint32
	if !strings.HasPrefix(device, groupPrefix) {
		return shares
	}
	if _, err := fmt.Sscanf(shares, "%d of %d devices", &count, &of); err != nil || count <= of {
		return shares
	}
	return fmt.Sprintf("%d anomalies on devices of the model", count)
}

// calm ends the parts that have been without a new anomaly for long, at a time of receipt.
func (s *State) calm(at device.At, received int64) {
	kept := s.parts[:0]
	for _, p := range s.parts {
		p.closed = p.lasting != 0 && received >= p.last+partCalm
		if !p.over && received >= p.end() {
			p.over = true
			if a := s.alerts.at(p.alert); a != nil {
				if a.Closed = max(a.Opened, p.last); p.lasting > p.last+partCalm {
					a.Closed = max(a.Closed, p.lasting)
				}
			}
			if p.alert != 0 {
				s.changedPart(at, &p, anomaly.Closed)
			}
		}
		if !p.over || p.changed != 0 {
			kept = append(kept, p)
		}
	}
	clear(s.parts[len(kept):])
	s.parts = kept
}

// prolong keeps the parts of a device's model open, because the device has an open alert that belongs to them.
func (s *State) prolong(dev uint32, received int64) {
	model := s.modelOf(dev)
	for i := range s.parts {
		if p := &s.parts[i]; p.model == model && p.alert != 0 && !p.over && s.belongsTo(dev, p) {
			p.lasting = max(p.lasting, received+max(2*s.Gap(dev), silentLeast)) // it must get to report again
		}
	}
}

// partOf finds the part of a model, making it; nil without a model.
func (s *State) partOf(model string) *part {
	if model == "" {
		return nil
	}
	for i := range s.parts {
		if p := &s.parts[i]; p.model == model && !p.over && !p.closed {
			return p
		}
	}
	if len(s.parts) >= partsMax {
		return nil
	}
	s.parts = append(s.parts, part{model: model})
	return &s.parts[len(s.parts)-1]
}

// changedPart notes that a part changed, of which its group will tell.
func (s *State) changedPart(at device.At, p *part, t anomaly.Transition) {
	a := s.alerts.at(p.alert)
	if s.grouping {
		p.changed = at.Index
	}
	switch {
	case a == nil:
	case !s.grouping:
		s.changed(at, a, t)
	case a.Wave != a.ID: // otherwise the group has the row with this id
		s.alerts.touch(a, at.Index)
	default:
		s.alerts.account(a)
	}
}

func (s *State) modelOf(dev uint32) string {
	model, _ := s.attributes.Value(dev, modelKey)
	return model
}

// peers counts the model's devices in this shard. It looks at all of them, which
// happens when a part may begin and at each of its doublings.
func (s *State) peers(model string) int {
	n := 0
	for dev := range s.devices.Devices.Len() {
		if s.modelOf(dev) == model {
			n++
		}
	}
	return n
}

// Part is what one shard knows of an alert group. The shard of the group's name merges the parts. A
// part may be told again, and out of order: Shard and Index tell which change it is.
type Part struct {
	Shard   telemetry.ShardID
	Number  uint64            // tells the parts of a shard apart
	Index   uint64            // of the entry that changed the part last
	Devices uint32            // that raise anomalies
	Of      uint32            // devices of the model in the shard
	Finding telemetry.Anomaly // the most severe one, with the times of the part
	told    told
}

// Parts are those that their groups do not know as they are now.
func (s *State) Parts() (out []Part) {
	for i := range s.parts {
		p := &s.parts[i]
		if p.changed == 0 {
			continue
		}
		f := telemetry.Anomaly{Device: GroupOf(p.model), Opened: p.last}
		if a := s.alerts.at(p.alert); a != nil {
			f = a.Anomaly
		}
		if p.over && f.Closed == 0 {
			f.Closed = max(f.Opened, p.last)
		}
		out = append(out, Part{Shard: s.shard, Number: p.alert, Index: p.changed, Devices: p.count, Of: p.of, Finding: f, told: p.told})
	}
	return out
}

// Joined says that the group of a part, whose anomaly has an id, knows it up to its present change.
func (p *Part) Joined(group string) []byte {
	b := wire.AppendUint(wire.AppendUint(control(controlJoined), p.Number), p.Index)
	return wire.AppendString(b, group)
}

// joined hides a part from lists, because the anomaly of its group is there, and forgets it when it is over.
func (s *State) joined(at device.At, number, index uint64, group string) {
	for i := range s.parts {
		p := &s.parts[i]
		if p.alert != number || p.changed == 0 {
			continue
		}
		if a := s.alerts.at(number); a != nil && a.Wave == "" {
			for x := range s.alerts.in(numbered) { // what was folded into it
				if x.Wave == a.ID {
					x.Wave = group
					s.alerts.touch(x, at.Index)
				}
			}
			if a.Wave = group; group != a.ID {
				s.alerts.touch(a, at.Index)
			}
		}
		if p.changed <= index {
			p.changed = 0
		}
	}
	s.parts = slices.DeleteFunc(s.parts, func(p part) bool { return p.over && p.changed == 0 })
}

func (s *State) appendParts(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(s.parts)))
	for i := range s.parts {
		p := &s.parts[i]
		b = wire.AppendInt(wire.AppendString(b, p.model), p.last)
		for _, n := range [...]uint64{uint64(p.count), uint64(p.of), p.alert, p.changed} {
			b = wire.AppendUint(b, n)
		}
		b = append(wire.AppendBool(b, p.over), byte(p.told))
		b = wire.AppendUint(b, uint64(len(p.first)))
		for _, seq := range p.first {
			b = wire.AppendUint(b, seq)
		}
	}
	return b
}

func (s *State) decodeParts(r *wire.Reader) {
	for range r.Count(9) {
		p := part{model: r.String(), last: r.Int(), count: uint32(r.Uint()), of: uint32(r.Uint()), alert: r.Uint(), changed: r.Uint(), over: r.Bool(), told: told(r.Byte())}
		for range r.Count(1) {
			p.first = append(p.first, r.Uint())
		}
		s.parts = append(s.parts, p)
	}
}
