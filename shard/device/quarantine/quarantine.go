package quarantine

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// Kind is the number of the component.
const Kind device.Kind = 6

// Messages are kept until somebody has looked at them, within these bounds.
const (
	most     = 10_000
	bytesMax = 16 << 20
	ageMax   = 7 * 24 * 3600 * 1_000_000 // microseconds
)

// Message is one that is not telemetry.
type Message struct {
	ID       uint64 // within its shard, ascending
	Device   string
	Topic    string
	Received int64 // microseconds
	Reason   string
	Payload  []byte
}

// State is the quarantine of a shard.
type State struct {
	items []Message
	next  uint64 // id of the last item added
	bytes int
}

func (q *Message) size() int {
	return len(q.Device) + len(q.Topic) + len(q.Reason) + len(q.Payload) + 64
}

// Add is AddAt for feature levels below 21.
func (q *State) Add(now int64, b *block.Block, e *block.Entry) { q.AddAt(device.At{Now: now}, b, e) }

// AddAt takes in a message of a block.
func (q *State) AddAt(at device.At, b *block.Block, e *block.Entry) {
	item := b.Quarantine[e.Quarantined]
	q.next++
	q.push(at.Level, Message{
		ID: q.next, Device: strings.Clone(b.Devices[e.Device]), Topic: strings.Clone(item.Topic),
		Received: e.Received, Reason: strings.Clone(item.Reason), Payload: bytes.Clone(item.Payload),
	})
	q.expire(at.Now)
}

// notesCompared is how many of the latest items Note looks at.
const notesCompared = 256

// Note is NoteAt for feature levels below 21.
func (q *State) Note(now int64, id string, received int64, reason string) {
	q.NoteAt(device.At{Now: now}, id, received, reason)
}

// NoteAt records that a message was not stored, without its payload. A run of equal notes is one item, so that it displaces no others.
func (q *State) NoteAt(at device.At, id string, received int64, reason string) {
	if slices.ContainsFunc(q.items[max(0, len(q.items)-notesCompared):], func(m Message) bool { return m.Device == id && m.Reason == reason }) {
		return
	}
	q.next++
	q.push(at.Level, Message{ID: q.next, Device: id, Received: received, Reason: reason})
	q.expire(at.Now)
}

func (q *State) push(level uint32, item Message) {
	q.items = append(q.items, item)
	q.bytes += item.size()
	if !replaysWithoutFairEviction(level) {
		q.makeRoom(level)
	}
	for len(q.items) > most || q.bytes > bytesMax && len(q.items) > 1 {
		q.drop(0)
	}
}

// Bytes is the size of all messages.
func (q *State) Bytes() int { return q.bytes }

// Count is the number of messages with a reason.
func (q *State) Count(reason string) (n int) {
	for i := range q.items {
		if q.items[i].Reason == reason {
			n++
		}
	}
	return n
}

// NearlyFull reports whether nine tenths of a bound are reached, at which messages are dropped.
func (q *State) NearlyFull() bool { return len(q.items) >= most/10*9 || q.bytes >= bytesMax/10*9 }

// expire lets go of what is older than ageMax at now, the shard's clock.
func (q *State) expire(now int64) {
	for len(q.items) > 0 && now-q.items[0].Received > ageMax {
		q.drop(0)
	}
}

func (q *State) drop(i int) {
	q.bytes -= q.items[i].size()
	if i == 0 { // the common case must not move all the others
		q.items[0] = Message{}
		q.items = q.items[1:]
		return
	}
	q.items = slices.Delete(q.items, i, i+1)
}

func (q *State) find(id uint64) (int, bool) {
	return slices.BinarySearchFunc(q.items, id, func(a Message, id uint64) int {
		switch {
		case a.ID < id:
			return -1
		case a.ID > id:
			return 1
		}
		return 0
	})
}

func (q *State) remove(id uint64) {
	if i, ok := q.find(id); ok {
		q.drop(i)
	}
}

// Remove is a request that settles messages for good.
func Remove(ids ...uint64) []byte {
	b := wire.AppendUint(device.Request(Kind, 0), uint64(len(ids)))
	for _, id := range ids {
		b = wire.AppendUint(b, id)
	}
	return b
}

// Apply implements device.Component: the request is the body of Remove.
func (q *State) Apply(_ device.At, request []byte) ([]byte, error) {
	r := wire.NewReader(request)
	ids := make([]uint64, r.Count(1))
	for i := range ids {
		ids[i] = r.Uint()
	}
	if r.Err() != nil {
		return nil, fmt.Errorf("decode messages to remove from quarantine: %w", r.Err())
	}
	for _, id := range ids {
		q.remove(id)
	}
	return nil, nil
}

// Forget implements device.Forgetter.
func (q *State) Forget(_ device.At, id string, data bool) {
	for i := len(q.items) - 1; data && i >= 0; i-- {
		if q.items[i].Device == id {
			q.drop(i)
		}
	}
}

// Query implements device.Component: it lists the messages as JSON, or answers a SummaryQuery.
func (q *State) Query(lock sync.Locker, request []byte) ([]byte, error) {
	if len(request) > 0 {
		return q.summarize(lock, request)
	}
	lock.Lock()
	items := slices.Clone(q.items)
	lock.Unlock()
	return json.Marshal(items)
}

// Due implements device.Component.
func (q *State) Due(now, _ int64) bool { return len(q.items) > 0 && now-q.items[0].Received > ageMax }

// Tick implements device.Component.
func (q *State) Tick(at device.At, _ int64) { q.expire(at.Now) }

// Latest implements device.Clocked; the times of receipt are in the registry of devices, too.
func (q *State) Latest() int64 { return 0 }

// PutBack implements device.Clocked.
func (q *State) PutBack(_ device.At, _, latest int64) {
	for i := range q.items {
		q.items[i].Received = min(q.items[i].Received, latest)
	}
}

// View implements device.Component.
func (q *State) View(sync.Locker, uint32) (device.View, uint64) {
	return &view{slices.Clone(q.items), q.next}, 1
}

type view struct {
	items []Message
	next  uint64
}

// Release implements device.View.
func (v *view) Release() { v.items = nil }

// Write implements device.View.
func (v *view) Write(w device.Writer) error {
	b := wire.AppendUint(wire.AppendUint(nil, v.next), uint64(len(v.items)))
	for i := range v.items {
		it := &v.items[i]
		b = wire.AppendString(wire.AppendString(wire.AppendUint(b, it.ID), it.Device), it.Topic)
		b = wire.AppendString(wire.AppendString(wire.AppendInt(b, it.Received), it.Reason), it.Payload)
	}
	return w.Section(b)
}

// Restore implements device.Component.
func (q *State) Restore(_ uint64, r device.Reader) error { return r.Section("quarantine", q.Read) }

// Read reads the section that a view has written.
func (q *State) Read(r *wire.Reader) error {
	q.next = r.Uint()
	for range r.Count(6) {
		q.push(0, Message{
			ID: r.Uint(), Device: r.String(), Topic: r.String(), Received: r.Int(), Reason: r.String(), Payload: bytes.Clone(r.Blob()),
		})
	}
	return r.Err()
}

// Take implements device.Taker. Messages stay in their shard, so that their ids do: lists ask all shards anyway.
func (q *State) Take(from device.Component, m *device.Move) {
	if m.Own {
		*q = *from.(*State) // a view has a copy
	}
}
