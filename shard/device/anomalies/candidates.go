package anomalies

import (
	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// candidates is a sparse column: only held series have one.
type candidates struct{ anomaly.Candidates }

// candidateBytes is the memory of a candidate and its map entry. Replicas must agree on it.
const candidateBytes = 240

// reserveCandidate charges a candidate to the memory budget. Alerts work without one, so it does not use the reserve for queues.
func (s *State) reserveCandidate() bool {
	budget := &s.devices.Budget
	if !budget.Allows(device.FleetGrowth) {
		return false
	}
	budget.Charge(candidateBytes)
	return true
}

// Bytes estimates the memory of the candidates and departures, which device.SeriesBytes does not include.
func (s *State) Bytes() int { return s.candidates.Len()*candidateBytes + s.DepartureBytes() }

// Add is device.Column.Add.
func (*candidates) Add() uint32 { return 0 }

// Clear is device.Column.Clear.
func (c *candidates) Clear(n uint32) { c.Remove(n) }

// Trim is device.Column.Trim.
func (*candidates) Trim() {}

func (c *candidates) write(w device.Writer) error {
	ids := c.IDs()
	return w.Records(uint32(len(ids)), func(b []byte, i uint32) []byte { return c.Append(b, ids[i]) }, func(uint32) {})
}

func (c *candidates) read(r device.Reader, count, series uint32) error {
	return r.BorrowedRecords("candidates", count, func(in *wire.Reader, _ uint32) error {
		rest, err := c.Decode(in.Rest(), series)
		return skipTo(in, rest, err)
	})
}
