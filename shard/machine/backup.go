package machine

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/telemetry"
)

// This file has the operations with which a backup is checked and prepared for a restore. Except for Checksums, they are for a
// machine outside any Raft group.

// Checksums has one checksum for each non-empty component of a state, by the name of its part in a snapshot.
type Checksums map[string]uint32

// headName stands for the head of a snapshot: position, clock, feature level and remembered responses.
const headName = "head"

// Differing lists the components whose checksums differ, sorted.
func (c Checksums) Differing(other Checksums) []string {
	names := slices.Concat(slices.Collect(maps.Keys(c)), slices.Collect(maps.Keys(other)))
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return c[name] == other[name] })
}

// Checksums is Digest, with the checksum of each component from the same pass.
func (m *Machine) Checksums() (index, digest uint64, sums Checksums) {
	m.mu.Lock()
	v := m.view(&m.mu)
	m.mu.Unlock()
	return m.checksums(v)
}

// ChecksumsAfterFlush returns the checksums that a machine would have if the entries given to ApplyUnflushed had been counted.
// Of counts, it uses only the two that a flush changes.
func (m *Machine) ChecksumsAfterFlush(counts readings.Counts) Checksums {
	m.mu.Lock()
	own := m.readings.Counts
	m.readings.Counts.Flushed, m.readings.Counts.Repeats = counts.Flushed, counts.Repeats
	v := m.view(&m.mu)
	m.readings.Counts = own
	m.mu.Unlock()
	_, _, sums := m.checksums(v)
	return sums
}

// checksums releases the view. It writes the same bytes as view.write.
func (m *Machine) checksums(v *view) (index, digest uint64, sums Checksums) {
	defer func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		v.release()
	}()
	whole, part := xxhash.New(), xxhash.New()
	w := device.Writer{W: io.MultiWriter(whole, part)}
	_ = w.Section(v.head) // writing to a hash never fails
	sums = Checksums{headName: uint32(part.Sum64())}
	for i, p := range v.parts {
		part.Reset()
		_, _ = p.Write(w), w.Section(nil)
		sums[v.names[i]] = uint32(part.Sum64())
	}
	return v.index, whole.Sum64(), sums
}

// DependsOnFlush reports whether the outcome of an entry depends on the rows that are pending: a flushed entry, or a seal.
func DependsOnFlush(data []byte) bool {
	if kind := Kind(data); kind != handoverEntry {
		return kind == EntryFlushed
	}
	e, ok, err := requestOf(data, 0)
	return ok && err == nil && bytes.HasPrefix(e.Body, []byte{opSeal})
}

// ApplyUnflushed applies an entry that DependsOnFlush and that the shard has accepted, for a database that lacks the flushed rows.
// The components change exactly as they did in the shard, but the rows stay pending, and do not prevent a seal.
func (m *Machine) ApplyUnflushed(e Entry) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if Kind(e.Data) != EntryFlushed {
		m.sealPending = true
		err, _ := m.apply(e.Index, e.Term, e.Data).(error)
		m.sealPending = false
		return err
	}
	m.advance(e.Index, e.Term)
	r, err := controlBody(e.Data)
	if err != nil {
		return err
	}
	lane, to, _, _, err := decodeFlushed(r, e.Data[1])
	if err == nil && lane == telemetry.LaneLive {
		m.flushed(to)
	}
	return err
}

// MarkUnflushed makes the next flush write every device and anomaly, for a database that may lack their latest changes.
func (m *Machine) MarkUnflushed() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for dev := range m.devices.Devices.Len() {
		if m.devices.Devices.Peek(dev).ID != "" {
			m.devices.Changed(m.index, dev)
		}
	}
	m.anomalies.MarkUnflushed(m.index)
	if m.pending.last() < m.index {
		m.pending.add(&Block{index: m.index, term: m.term})
	}
}

// SwitchedAt is the index at which the shard last switched to another number of shards; 0 if it never has.
func (m *Machine) SwitchedAt() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.handover.eraOf(m.index + 1).behind
}

// EndResize ends the resize that the shard is sealed for, if any, as the cluster would have. count and earlier are the numbers
// of shards in the meta group. If that has the new number, every parcel was delivered and the shard switches; otherwise it
// is opened unchanged. The index stays.
func (m *Machine) EndResize(count uint32, earlier []uint32) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch h := m.handover; {
	case !h.isSealed():
	case h.sealed.To == count:
		return m.switchOver(h.sealed, earlier)
	default:
		h.end(h.sealed)
	}
	return nil
}

// MisplacedError reports state that is in a shard other than the one that its key hashes to, where no request would find it.
type MisplacedError struct {
	Component string
	Keys      int    // that are misplaced in the component
	Key       string // the smallest of them
	Home      telemetry.ShardID
}

func (e *MisplacedError) Error() string {
	return fmt.Sprintf("%d keys of its %s belong to other shards, for example %q to shard %d", e.Keys, e.Component, e.Key, e.Home)
}

// CheckPlacement returns a *MisplacedError unless all devices, clients and retained messages hash to this one of count shards.
func (m *Machine) CheckPlacement(count uint32) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	scratch := m.blank(Config{Shard: m.shard, Detector: m.cfg.Detector, Features: m.cfg.Features})
	for i, c := range m.components {
		if !c.Keyed {
			continue
		}
		found := &MisplacedError{Component: c.Name}
		check := func(key string) bool {
			if home := telemetry.ShardOf(key, count); home != m.shard {
				if found.Keys++; found.Keys == 1 || key < found.Key {
					found.Key, found.Home = key, home
				}
			}
			return false
		}
		if c.Kind == Devices { // its Take also asks for deletions, which stay with the rows
			for dev := range m.devices.Devices.Len() {
				if id := m.devices.Devices.Peek(dev).ID; id != "" {
					check(id)
				}
			}
		} else { // a move that takes nothing visits every key
			scratch.components[i].Take(c.State, &device.Move{Has: check, Home: func(string) bool { return false }})
		}
		if found.Keys > 0 {
			return found
		}
	}
	return nil
}
