package anomalies

import (
	"slices"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// This file converts the state of levels below feature.Minimum.

// Before alert groups, every shard raised an anomaly of its own for a model, and those who showed or
// sent them made one of them. A shard still does, until it hears that every node knows groups.

// told is what receivers have heard of such an anomaly, under the id of the earliest one.
type told byte

const (
	toldNothing told = iota
	toldOpening
	toldEnd
)

// Raise takes note of the feature level that every node has reached.
func (s *State) Raise(at device.At) {
	s.SetLevel(at.Level)
	if !s.grouping && at.Level >= feature.Groups {
		s.beginGroups(at)
	}
	if at.Level >= feature.Packed {
		s.series.pack()
	}
	if at.Level >= feature.Prediction {
		s.trends.begin(s.devices)
	}
	if at.Level >= feature.Detection {
		s.Convert()
	}
	if !s.replaysWithoutTypes() {
		s.beginTypes()
	}
}

// beginGroups makes anomalies of models parts of groups: those under way go on and end as such, and those that
// are over are listed once.
func (s *State) beginGroups(at device.At) {
	s.grouping = true
	for a := range s.alerts.in(numbered) {
		number := a.number
		if !ofGroup(&a.Anomaly) {
			continue
		}
		n := slices.IndexFunc(s.parts, func(p part) bool { return p.alert == number })
		if n >= 0 {
			p := &s.parts[n]
			p.of, p.changed = uint32(s.peers(p.model)), at.Index
			if !slices.ContainsFunc(s.outbox, func(e Event) bool { return e.ID == a.ID && e.Transition == anomaly.Opened }) {
				p.told = toldOpening
			}
			s.outbox = slices.DeleteFunc(s.outbox, func(e Event) bool { return e.ID == a.ID })
			continue
		}
		p := part{model: strings.TrimPrefix(a.Device, groupPrefix), last: a.Opened, alert: number, over: true, changed: at.Index, told: toldEnd}
		if words := strings.Fields(a.Shares); len(words) > 2 { // nothing else has the numbers
			count, _ := strconv.ParseUint(words[0], 10, 32) // 0 for what is no number
			of, _ := strconv.ParseUint(words[2], 10, 32)
			p.count, p.of = uint32(count), uint32(of)
		}
		s.parts = append(s.parts, p)
	}
}

// ReadLists reads the anomalies and what belongs to them as earlier versions wrote them.
func (s *State) ReadLists(in *wire.Reader) error {
	s.alerts.decodeNumbered(in)
	for range in.Count(5) {
		p := part{model: in.String(), last: in.Int(), count: uint32(in.Uint()), alert: in.Uint()}
		for range in.Count(1) {
			p.first = append(p.first, in.Uint())
		}
		s.parts = append(s.parts, p)
	}
	s.outbox.decode(in, s.shard, true)
	return in.Err()
}

// SetLevel selects the behaviour of a feature level. Unlike Raise it converts no state, so it can precede Restore.
func (s *State) SetLevel(level uint32) {
	s.level = level
	if level >= feature.Packed && s.devices.Series.Len() == 0 {
		s.series.pack() // or a restore would first allocate every detector in the larger form
	}
	if level >= feature.Detection && s.devices.Devices.Len() == 0 {
		s.Convert()
	}
	s.setDetector(s.detector.Params())
}
