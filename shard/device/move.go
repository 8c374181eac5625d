package device

import "github.com/sluice-iot/sluice/telemetry"

// A Taker is a component whose state follows its devices when the number of shards changes. Every component is one.
//
// Take is used three ways: a new component takes what leaves a shard, and is written like a snapshot; a new one takes what
// stays; and that one then takes what has arrived. No key comes twice. Take changes nothing of from, and afterwards shares
// with it only what nobody changes: a view of from may still be read.
type Taker interface {
	Take(from Component, m *Move)
}

// A Move says what a component takes of another one.
type Move struct {
	// Has selects by the key that a shard is found by: the id of a device or of a client, the home of a topic.
	Has func(key string) bool
	// Home reports whether a key belongs here afterwards, wherever it was before.
	Home func(key string) bool
	// Own says that from is of the same shard, so that what belongs to no key is taken, too.
	Own bool
	// Common says that what every shard has a copy of is taken, such as the definitions of jobs.
	Common bool
	// Sources is among how many shards the room is shared for what was seen lately and cannot be told by key.
	Sources int
	// Index is that of the entry, for changes that are not flushed.
	Index uint64

	// Devices and Series are those that the registry has taken, for the components behind it.
	Devices, Series []Renumbered
	// Anomalies has the new sequence numbers of those that were taken, unless Own keeps them.
	Anomalies map[uint64]uint64
}

// Renumbered is the number of a device or series in the registry that had it, and in the one that has taken it.
type Renumbered struct{ From, To uint32 }

// Latest is how many of its n latest items a source hands to a list that holds most.
func (m *Move) Latest(n, most int) int {
	if !m.Common {
		return 0
	}
	return min(n, most/2/max(1, m.Sources))
}

// Changed is the index under which a change waits for the flush of the shard that takes it; 0 stays 0.
func (m *Move) Changed(index uint64) uint64 {
	if m.Own || index == 0 {
		return index
	}
	return m.Index
}

// Anomaly is the sequence number that an anomaly has now, 0 if it was not taken.
func (m *Move) Anomaly(seq uint64) uint64 {
	if m.Own {
		return seq
	}
	return m.Anomalies[seq]
}

// Take takes devices and their series, and notes their numbers in m.
func (g *Registry) Take(from *Registry, m *Move) {
	if m.Own { // blocks that wait for the store, and the ranges of sensors, refer to names by number
		for _, name := range from.names {
			g.Number(name)
		}
	}
	g.Newest, g.removed = max(g.Newest, from.Newest), true
	for was := range from.Devices.Len() {
		d := from.Devices.Peek(was)
		if d.ID == "" || !m.Has(d.ID) {
			continue
		}
		dev := g.Add(d.ID, d.FirstSeen)
		g.Devices.At(dev).LastSeen = d.LastSeen
		if d.changed > 0 {
			g.Changed(m.Changed(d.changed), dev)
		}
		m.Devices = append(m.Devices, Renumbered{was, dev})
		for n := range from.EachSeries(was) {
			old := from.Series.Peek(n)
			i := g.addSeries(dev, g.Number(from.names[old.Sensor]))
			s := g.Series.At(i)
			s.Known, s.Quality, s.score, s.Time, s.Value = old.Known, old.Quality, old.score, old.Time, old.Value
			m.Series = append(m.Series, Renumbered{n, i})
		}
	}
	for i := range from.Deleted.rows.Len() {
		if d := from.Deleted.rows.Peek(i); m.Own {
			g.Deleted.Put(*d) // also of devices that leave: their rows are in this shard's files
		} else if m.Has(d.Device) {
			g.Deleted.take(*d)
		}
	}
}

// take takes in the deletion of a device that comes from another shard. Its index means nothing here: only an entry of this
// shard's log has rows to erase.
func (x *Deletions) take(d telemetry.Deletion) {
	d.Index = 0
	if own := x.Of(d.Device); own != nil {
		d.Merge(own)
		d.Index, d.At = own.Index, max(d.At, own.At)
	}
	x.Put(d)
}
