package tables

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/internal/features/feed"
	"github.com/sluice-iot/sluice/internal/features/views"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// batch has the rows of one transaction.
type batch struct {
	windowed bool
	messages []message
	values   []value
	keys     []telemetry.Key // of the values
	keyIndex map[string]int32
	devices  map[string]*device

	deleted []telemetry.Deletion
	ranges  []telemetry.RangeDeletion
	steps   []step
}

// message is a run of values with one device, time and receive time.
type message struct {
	device         *device
	time, received int64
	first, end     int32 // in batch.values
	score          float32
}

type value struct {
	number  float64
	key     int32
	boolean bool
}

type device struct {
	id         string
	attributes []telemetry.Attribute
	excluded   bool // by the selector
}

// row has the messages of one device and time, in the order of their acceptance.
type row []message

// step is the progress of one shard in a batch.
type step struct {
	state     *shardState
	cursor    feed.Cursor
	deletions uint64
	moved     bool
	waiting   bool // for a flush, or for other shards to reach a resize
}

func (x step) position() position { return position{x.cursor.String(), x.deletions} }

func newBatch(windowed bool) *batch {
	return &batch{windowed: windowed, keyIndex: map[string]int32{}, devices: map[string]*device{}}
}

// size counts a message as three values, because it takes about as much memory.
func (b *batch) size() int { return len(b.values) + 3*len(b.messages) }

func (b *batch) full() bool {
	return b.size() >= windowValuesMax || !b.windowed && b.size() >= valuesMax
}

func (b *batch) empty() bool { return len(b.messages)+len(b.deleted)+len(b.ranges) == 0 }

func (b *batch) finish(x step) {
	if x.moved {
		b.steps = append(b.steps, x)
	}
}

// addDeletions omits those from before the table, whose rows the feed never delivers.
func (b *batch) addDeletions(devices []telemetry.Deletion, ranges []telemetry.RangeDeletion, created int64) {
	b.deleted = append(b.deleted, slices.DeleteFunc(devices, func(d telemetry.Deletion) bool { return d.At < created })...)
	b.ranges = append(b.ranges, slices.DeleteFunc(ranges, func(d telemetry.RangeDeletion) bool { return d.At < created })...)
}

// add takes the good readings of a page.
func (b *batch) add(records []store.Record) {
	for i := range records {
		r := &records[i]
		key := b.keyOf(r.Sensor)
		if b.keys[key].Status != telemetry.StatusGood {
			continue
		}
		m := b.messageOf(r)
		m.score = max(m.score, r.Score)
		m.end++
		b.values = append(b.values, value{number: r.Value, key: key, boolean: r.Quality&telemetry.QualityBool != 0})
	}
}

func (b *batch) keyOf(name string) int32 {
	index, ok := b.keyIndex[name]
	if !ok {
		index = int32(len(b.keys))
		b.keyIndex[name] = index
		key := telemetry.ParseKey(name)
		key.Text = storable(key.Text)
		b.keys = append(b.keys, key)
	}
	return index
}

func (b *batch) messageOf(r *store.Record) *message {
	if n := len(b.messages); n > 0 {
		if m := &b.messages[n-1]; m.time == r.Time && m.received == r.Received && m.device.id == r.Device {
			return m
		}
	}
	d := b.devices[r.Device]
	if d == nil {
		d = &device{id: r.Device}
		b.devices[d.id] = d
	}
	end := int32(len(b.values))
	b.messages = append(b.messages, message{device: d, time: r.Time, received: r.Received, first: end, end: end})
	return &b.messages[len(b.messages)-1]
}

// storable replaces the characters that PostgreSQL refuses.
func storable(text string) string {
	return strings.ToValidUTF8(strings.ReplaceAll(text, "\x00", "\uFFFD"), "\uFFFD")
}

type deviceLookup func(context.Context, machine.DeviceQuery) ([]machine.Device, error)

// devicesAtOnce bounds a request to the shards.
const devicesAtOnce = 5000

// selected returns those of some devices that the selector of a table matches, with their current attributes.
func (lookup deviceLookup) selected(ctx context.Context, def *definition, ids []string) (map[string][]telemetry.Attribute, error) {
	found := make(map[string][]telemetry.Attribute, len(ids))
	for part := range slices.Chunk(ids, devicesAtOnce) {
		list, err := lookup(ctx, machine.DeviceQuery{IDs: part, Where: def.Devices, Now: clock.Now().UnixMicro(), Limit: len(part)})
		if err != nil {
			return nil, err
		}
		for i := range list {
			found[list[i].ID] = list[i].Attributes
		}
	}
	return found, nil
}

// describe applies the selector, and reads the attributes.
func (b *batch) describe(ctx context.Context, def *definition, lookup deviceLookup) error {
	if def.Devices == "" && !slices.ContainsFunc(def.Columns, func(c views.Column) bool { return c.Attribute != "" }) {
		return nil
	}
	found, err := lookup.selected(ctx, def, slices.Collect(maps.Keys(b.devices)))
	for id, d := range b.devices {
		attributes, ok := found[id]
		d.attributes = attributes
		d.excluded = !ok && def.Devices != ""
	}
	return err
}

// rows returns the rows by device and time. They have only the messages with a key that is kept.
func (b *batch) rows(kept func(key int32) bool) (rows []row) {
	messages := slices.DeleteFunc(b.messages, func(m message) bool {
		return m.device.excluded || !slices.ContainsFunc(b.values[m.first:m.end], func(v value) bool { return kept(v.key) })
	})
	slices.SortFunc(messages, func(x, y message) int {
		if x.device != y.device {
			return strings.Compare(x.device.id, y.device.id)
		}
		return cmp.Or(cmp.Compare(x.time, y.time), cmp.Compare(x.first, y.first))
	})
	for len(messages) > 0 {
		n := 1
		for n < len(messages) && messages[n].device == messages[0].device && messages[n].time == messages[0].time {
			n++
		}
		rows = append(rows, messages[:n])
		messages = messages[n:]
	}
	return rows
}

// firstValues returns a value of each key that a selected device has sent, in the order of the feed.
func (b *batch) firstValues() (first []value) {
	seen := make([]bool, len(b.keys))
	for _, m := range b.messages {
		if m.device.excluded {
			continue
		}
		for _, v := range b.values[m.first:m.end] {
			if !seen[v.key] {
				seen[v.key] = true
				first = append(first, v)
			}
		}
	}
	return first
}

// plain returns a value as a string, bool or float64.
func (b *batch) plain(v value) any {
	switch key := &b.keys[v.key]; {
	case key.IsText:
		return key.Text
	case v.boolean:
		return v.number != 0
	}
	return v.number
}
