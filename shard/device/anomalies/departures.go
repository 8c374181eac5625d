package anomalies

import (
	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// grading has the range of each series, and the departures from it.
type grading struct {
	ranges     optional[anomaly.Range]
	departures *anomaly.Departures // nil until it begins
}

// The memory of a departure and its map entry, without fault keys and with them. Replicas must agree on it.
const (
	departureBytes        = 208
	trackedDepartureBytes = 352
)

func (g *grading) on() bool { return g.departures != nil }

func (g *grading) begin(series uint32) {
	if !g.on() {
		g.ranges.begin(series)
		g.departures = new(anomaly.Departures)
	}
}

// Add is device.Column.Add.
func (g *grading) Add() uint32 { return g.ranges.Add() }

// Clear is device.Column.Clear.
func (g *grading) Clear(n uint32) {
	if g.on() {
		g.ranges.Clear(n)
		g.departures.Remove(n)
	}
}

// Trim is device.Column.Trim.
func (g *grading) Trim() { g.ranges.Trim() }

// DepartureBytes is the part of Bytes for the departures. The memory budget never refuses one, because a critical alert depends on it.
func (s *State) DepartureBytes() int {
	g := &s.grading
	if !g.on() {
		return 0
	}
	if !s.replaysWithoutFaultKeys() {
		return g.departures.Len() * trackedDepartureBytes
	}
	return g.departures.Len() * departureBytes
}

func (g *grading) rangeOf(n uint32) *anomaly.Range {
	if !g.on() {
		return nil
	}
	return g.ranges.At(n)
}

func (s *State) takeGrading(other *grading, m *device.Move) {
	if !other.on() {
		return
	}
	g := &s.grading
	g.begin(s.devices.Series.Len())
	for _, n := range m.Series {
		*g.ranges.At(n.To) = *other.ranges.Peek(n.From)
		g.departures.Copy(n.To, other.departures, n.From)
	}
}

// gradingView writes the sections that VersionGraded adds.
type gradingView struct {
	columnView[anomaly.Range]
	departures anomaly.Departures
	listening  listening
	faults     []byte // see encodeFaults
}

func (s *State) viewGrading() *gradingView {
	g := &s.grading
	if !g.on() {
		return nil
	}
	return &gradingView{
		columnView: columnView[anomaly.Range]{g.ranges.Column, g.ranges.View(), anomaly.AppendRange},
		departures: g.departures.Clone(),
		listening:  s.listening,
		faults:     s.encodeFaults(),
	}
}

// Write implements device.View.
func (v *gradingView) Write(w device.Writer) error {
	ids := v.departures.IDs()
	head := wire.AppendInt(nil, v.listening.since)
	head = wire.AppendInt(head, v.listening.checked)
	if err := w.Section(wire.AppendUint(head, uint64(len(ids)))); err != nil {
		return err
	}
	if err := v.columnView.Write(w); err != nil {
		return err
	}
	err := w.Records(uint32(len(ids)), func(b []byte, i uint32) []byte { return v.departures.Append(b, ids[i]) }, func(uint32) {})
	if err != nil || v.faults == nil {
		return err
	}
	return w.Section(v.faults)
}

func (s *State) restoreGrading(r device.Reader) error {
	g := &s.grading
	g.begin(s.devices.Series.Len())
	var count uint32
	err := r.Section("grading", func(in *wire.Reader) error {
		s.listening = listening{since: in.Int(), checked: in.Int()}
		count = uint32(in.Uint())
		return in.Err()
	})
	if err != nil {
		return err
	}
	err = r.BorrowedRecords("ranges", g.ranges.Len(), func(in *wire.Reader, n uint32) error {
		rest, err := anomaly.DecodeRange(in.Rest(), g.ranges.At(n))
		return skipTo(in, rest, err)
	})
	if err != nil {
		return err
	}
	return r.BorrowedRecords("departures", count, func(in *wire.Reader, _ uint32) error {
		rest, err := g.departures.Decode(in.Rest(), g.ranges.Len())
		return skipTo(in, rest, err)
	})
}
