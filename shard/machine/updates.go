package machine

import (
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/internal/strsort"
	"github.com/sluice-iot/sluice/internal/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// updates describe devices for the store as they were at one moment. They have the encoding of a snapshot, but any order:
// under the lock they are only copied, and a replay never looks at those of ranges that are stored. The zero value has none.
type updates struct {
	data []byte     // nil: see file
	file *spillFile // where memory had no room
	at   int64
	size int
}

const (
	// updatesAhead is how many devices before its turn the memory of its attributes is asked for.
	updatesAhead = 8
	// updateBytesGuess bounds what is reserved for each device, in case that the first ones are unusually large.
	updateBytesGuess = 512
	// updatesBytesMax is what the decided ranges behind the first one keep in memory. A replica that catches up
	// applies faster than it writes files, and a range of 40,000 devices has 4 MB.
	updatesBytesMax = 256 << 10
)

// updatesOf describes devices as they are now. mu is held by the caller.
func (m *Machine) updatesOf(devices []uint32) updates {
	b := wire.AppendUint(nil, uint64(len(devices)))
	var u telemetry.DeviceUpdate
	for k, i := range devices {
		if k+updatesAhead < len(devices) {
			m.attributes.PrefetchList(devices[k+updatesAhead])
		}
		if k == updatesAhead { // the others are much like these
			b = slices.Grow(b, min(len(b)/k+1, updateBytesGuess)*len(devices))
		}
		d := m.devices.Devices.Peek(i)
		u = telemetry.DeviceUpdate{Device: d.ID, FirstSeen: d.FirstSeen, LastSeen: d.LastSeen, Attributes: m.attributes.Append(u.Attributes[:0], i)}
		b = appendUpdate(b, &u)
	}
	return updates{data: b}
}

func appendUpdate(b []byte, u *telemetry.DeviceUpdate) []byte {
	b = wire.AppendString(b, u.Device)
	b = wire.AppendInt(wire.AppendInt(b, u.FirstSeen), u.LastSeen)
	b = wire.AppendUint(b, uint64(len(u.Attributes)))
	for _, a := range u.Attributes {
		b = wire.AppendString(wire.AppendString(b, a.Key), a.Value)
	}
	return b
}

// skipUpdate reads over one, and returns the number of its attributes.
func skipUpdate(r *wire.Reader) (attributes int) {
	_, _, _, attributes = r.Blob(), r.Int(), r.Int(), r.Count(2)
	for range 2 * attributes {
		r.Blob()
	}
	return attributes
}

// readUpdates reads those of a snapshot.
func readUpdates(r *wire.Reader) updates {
	all := r.Rest()
	for range r.Count(4) {
		skipUpdate(r)
	}
	return updates{data: slices.Clone(all[:len(all)-r.Len()])}
}

// list returns them sorted by device, from memory or from disk.
func (u updates) list() ([]telemetry.DeviceUpdate, error) {
	if u.file != nil {
		u.data = make([]byte, u.size)
		if _, err := u.file.ReadAt(u.data, u.at); err != nil {
			return nil, fmt.Errorf("read the changed devices: %w", err)
		}
	}
	return sortedUpdates(u.data), nil
}

// sortedUpdates decodes updates. Their texts lie next to each other, and one of them keeps all in memory.
func sortedUpdates(data []byte) []telemetry.DeviceUpdate {
	text, r := string(data), wire.NewReader(data)
	begins, attributes := make([]int, r.Count(4)), 0
	for i := range begins {
		begins[i] = len(data) - r.Len()
		attributes += skipUpdate(r)
	}
	var in wire.Reader
	seek := func(i uint32) { in = *wire.NewReader(data[begins[i]:]) }
	next := func() string {
		n := len(in.Blob())
		return text[len(text)-in.Len()-n:][:n]
	}
	ids, order := strsort.Sorted(len(begins), func(i uint32) string { seek(i); return next() })
	out, all := make([]telemetry.DeviceUpdate, len(order)), make([]telemetry.Attribute, 0, attributes)
	for k, i := range order {
		seek(i)
		in.Blob()
		out[k] = telemetry.DeviceUpdate{Device: ids[k], FirstSeen: in.Int(), LastSeen: in.Int()}
		from := len(all)
		for range in.Count(2) {
			all = append(all, telemetry.Attribute{Key: next(), Value: next()})
		}
		out[k].Attributes = slices.Clip(all[from:])
	}
	return out
}

// append writes them for a snapshot, sorted: equal states give equal bytes.
func (u updates) append(b []byte) ([]byte, error) {
	list, err := u.list()
	b = wire.AppendUint(b, uint64(len(list)))
	for i := range list {
		b = appendUpdate(b, &list[i])
	}
	return b, err
}

// spillUpdates moves to disk what the decided ranges have beyond updatesBytesMax.
func (m *Machine) spillUpdates() error {
	m.mu.Lock()
	var heavy []*Decision
	bytes := 0
	for _, d := range m.pending.decided[min(1, len(m.pending.decided)):] {
		if bytes += len(d.updates.data); bytes > updatesBytesMax && d.updates.data != nil {
			heavy = append(heavy, d)
		}
	}
	m.mu.Unlock()
	for _, d := range heavy {
		file, at, err := m.spiller.updates.append(d.To, d.updates.data)
		if err != nil {
			return err
		}
		light := *d // a snapshot may be reading d
		light.updates = updates{file: file, at: at, size: len(d.updates.data)}
		m.mu.Lock()
		if i := slices.Index(m.pending.decided, d); i >= 0 {
			m.pending.decided[i] = &light
		}
		m.mu.Unlock()
	}
	return nil
}
