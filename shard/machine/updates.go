package machine

import (
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/strsort"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// updates describe devices for the store as they were at one moment, in any order: under the lock they are only copied, and
// a replay never sorts those of ranges that are stored. The zero value has none.
type updates struct {
	list []telemetry.DeviceUpdate
	file *spillFile // has them instead, encoded as in a snapshot
	at   int64
	size int
}

const (
	// updatesAhead is how many devices before its turn the memory of its attributes is asked for.
	updatesAhead = 8
	// updatesMax is how many the decided ranges behind the first one keep in memory: 256 KiB with two attributes each. A
	// replica that catches up applies faster than it writes files.
	updatesMax = 2048
)

// updatesOf describes devices as they are now. mu is held by the caller.
func (m *Machine) updatesOf(devices []uint32) []telemetry.DeviceUpdate {
	n := 0
	for _, i := range devices {
		n += m.attributes.Len(i)
	}
	out, all := make([]telemetry.DeviceUpdate, len(devices)), make([]telemetry.Attribute, 0, n)
	for k, i := range devices {
		if k+updatesAhead < len(devices) {
			m.attributes.PrefetchList(devices[k+updatesAhead])
		}
		d, from := m.devices.Devices.Peek(i), len(all)
		all = m.attributes.Append(all, i)
		out[k] = telemetry.DeviceUpdate{Device: d.ID, FirstSeen: d.FirstSeen, LastSeen: d.LastSeen, Attributes: slices.Clip(all[from:])}
	}
	return out
}

// byDevice returns a sorted copy, which shares the attributes.
func byDevice(list []telemetry.DeviceUpdate) []telemetry.DeviceUpdate {
	ids, order := strsort.Sorted(len(list), func(i uint32) string { return list[i].Device })
	out := make([]telemetry.DeviceUpdate, len(list))
	for k, i := range order {
		out[k] = list[i]
		out[k].Device = ids[k]
	}
	return out
}

// sorted returns them by device, from memory or from disk.
func (u updates) sorted() ([]telemetry.DeviceUpdate, error) {
	if u.file == nil {
		return byDevice(u.list), nil
	}
	data := make([]byte, u.size)
	if _, err := u.file.ReadAt(data, u.at); err != nil {
		return nil, fmt.Errorf("read the changed devices: %w", err)
	}
	r := wire.NewReader(data)
	list := decodeUpdates(r)
	if r.Err() != nil {
		return nil, fmt.Errorf("decode the changed devices: %w", r.Err())
	}
	return byDevice(list), nil
}

func appendUpdates(b []byte, us []telemetry.DeviceUpdate) []byte {
	b = wire.AppendUint(b, uint64(len(us)))
	for i := range us {
		b = wire.AppendString(b, us[i].Device)
		b = wire.AppendInt(b, us[i].FirstSeen)
		b = wire.AppendInt(b, us[i].LastSeen)
		b = wire.AppendUint(b, uint64(len(us[i].Attributes)))
		for _, a := range us[i].Attributes {
			b = wire.AppendString(b, a.Key)
			b = wire.AppendString(b, a.Value)
		}
	}
	return b
}

// attributesAtOnce share an allocation.
const attributesAtOnce = 1024

func decodeUpdates(r *wire.Reader) []telemetry.DeviceUpdate {
	us := make([]telemetry.DeviceUpdate, r.Count(4))
	var free []telemetry.Attribute
	texts := map[string]string{} // of attributes: most repeat
	text := func() string {
		b := r.Blob()
		s, ok := texts[string(b)]
		if !ok {
			if s = string(b); len(texts) < attributesAtOnce {
				texts[s] = s
			}
		}
		return s
	}
	for i := range us {
		us[i] = telemetry.DeviceUpdate{Device: r.String(), FirstSeen: r.Int(), LastSeen: r.Int()}
		n := r.Count(2)
		if n > len(free) {
			free = make([]telemetry.Attribute, max(n, min(attributesAtOnce, n*(len(us)-i))))
		}
		us[i].Attributes, free = free[:n:n], free[n:]
		for k := range n {
			us[i].Attributes[k] = telemetry.Attribute{Key: text(), Value: text()}
		}
	}
	return us
}

// spillUpdates moves to disk what the decided ranges have beyond updatesMax.
func (m *Machine) spillUpdates() error {
	m.mu.Lock()
	var heavy []*Decision
	n := 0
	for _, d := range m.pending.decided[min(1, len(m.pending.decided)):] {
		if n += len(d.updates.list); n > updatesMax && len(d.updates.list) > 0 {
			heavy = append(heavy, d)
		}
	}
	m.mu.Unlock()
	var data []byte
	for _, d := range heavy {
		data = appendUpdates(data[:0], d.updates.list)
		file, at, err := m.spiller.updates.append(d.To, data)
		if err != nil {
			return err
		}
		light := *d // a snapshot may be reading d
		light.updates = updates{file: file, at: at, size: len(data)}
		m.mu.Lock()
		if i := slices.Index(m.pending.decided, d); i >= 0 {
			m.pending.decided[i] = &light
		}
		m.mu.Unlock()
	}
	return nil
}
