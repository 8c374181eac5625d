package pushdown

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/telemetry"
)

// Past is an optional part of an Inventory. It keeps a total from changing silently when a device is deleted or moves.
type Past interface {
	// DeletedDevices returns those that were deleted without their readings after a time in milliseconds. Those that were
	// deleted up to the time dropped may be missing.
	DeletedDevices(after int64) (list []Device, dropped int64)
	// Moves is attributes.State.Moves.
	Moves(id string, names []string, after int64) []attributes.Move
}

// start returns the earliest time that a selector asks about.
func (q *Query) start() int64 {
	start := q.Selectors[0].Window.From
	for i := range q.Selectors {
		start = min(start, q.Selectors[i].Window.From)
	}
	return start
}

// addDeleted adds the devices that were deleted after the start of the query.
func (l *loader) addDeleted(ctx context.Context) error {
	if l.past == nil {
		return nil
	}
	list, dropped := l.past.DeletedDevices(l.query.start())
	if dropped > 0 && dropped > l.query.start() {
		l.consumer.Warn(fmt.Errorf("devices that were deleted up to %s may be missing: use sluice query with their IDs", formatTime(micros(dropped))))
	}
	ids := l.query.DeviceIDs()
	l.deleted = make(map[string]*Device, len(list))
	for i := range list {
		d := &list[i]
		if _, named := slices.BinarySearch(ids, d.ID); !named && ids != nil {
			continue
		}
		l.deleted[d.ID] = d
		if err := l.addLatest(ctx, d); err != nil {
			return err
		}
	}
	return nil
}

func formatTime(at int64) string { return time.UnixMicro(at).UTC().Format(time.RFC3339) }

// namedAttributes returns the attributes behind the labels that the query mentions.
func (q *Query) namedAttributes() (names []string) {
	for _, label := range q.Named {
		if label == GroupLabel {
			names = append(names, telemetry.FleetGroup)
		} else if !reserved(label) {
			names = append(names, label)
		}
	}
	return names
}

// reportMove names the first device whose earlier readings are selected or grouped by an attribute that has changed since.
func (l *loader) reportMove(d *Device) {
	if !d.HasHistory || len(l.attributes) == 0 {
		return
	}
	for _, move := range l.past.Moves(d.ID, l.attributes, micros(l.query.start())) {
		former := *d
		former.Attributes = slices.DeleteFunc(slices.Clone(d.Attributes), func(a Attribute) bool { return slices.Contains(l.attributes, a.Key) })
		for i, name := range l.attributes {
			former.Attributes = append(former.Attributes, Attribute{Key: name, Value: move.Values[i]})
		}
		if l.matchesAny(d) || l.matchesAny(&former) {
			l.consumer.Warn(fmt.Errorf("device %s: its attribute %q changed at %s, and its earlier readings have the present value: "+
				"use sluice query --by with --attributes-at reading", d.ID, move.Name, formatTime(move.Until)))
			l.attributes = nil
			return
		}
	}
}

func (l *loader) matchesAny(d *Device) bool {
	for _, s := range l.selections {
		s.begin(d)
		if slices.ContainsFunc(d.Sensors, func(x Sensor) bool { return s.match(x.Name) }) {
			return true
		}
	}
	return false
}
