package anomalies

import (
	"fmt"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// What other components want of this one.

// RulePrefix begins the cause of an anomaly that an operator's rule has raised, see package shard/device/health.
const RulePrefix = "health: "

// Report opens an anomaly that no detector has found, and returns its sequence number. pos tells it from others of the same entry.
// It is quiet if the latest values of the device are imported.
func (s *State) Report(at device.At, pos int, a telemetry.Anomaly) uint64 {
	a.ID, a.Opened = fmt.Sprintf("%d-%d-h%d", s.shard, at.Index, pos), at.Now
	dev, known := s.devices.Find(a.Device)
	seq := s.openNumbered(a, known && s.watches.Peek(dev).imported())
	s.changed(at, s.alerts.at(seq), anomaly.Opened)
	return seq
}

// Listed is the anomaly with a sequence number, nil once it has left the list. It must not be changed.
func (s *State) Listed(seq uint64) *telemetry.Anomaly {
	if a := s.alerts.at(seq); a != nil {
		return &a.Anomaly
	}
	return nil
}

// Close ends an anomaly, if it is open.
func (s *State) Close(at device.At, seq uint64) {
	if a := s.alerts.at(seq); a != nil && a.Closed == 0 {
		a.Closed = max(at.Now, a.Opened)
		s.changed(at, a, anomaly.Closed)
	}
}

// Mute ends what the detectors, rules on readings and other programs have open of a device.
func (s *State) Mute(at device.At, dev uint32) {
	if s.tracked(dev) {
		s.muteFaults(at, dev)
	}
	w := s.watches.At(dev)
	s.Close(at, w.alert)
	s.Close(at, w.silent)
	w.alert, w.silent = 0, 0
	id := s.devices.Devices.Peek(dev).ID
	if !s.replaysWithoutTrends() {
		s.Close(at, s.trends.earlier[dev])
		delete(s.trends.earlier, dev)
		s.withhold(dev) // the latest alert,
		s.withhold(dev) // and the earlier one that has taken its place
		s.endBacklog(at, id)
	}
	for _, a := range s.alerts.openNamed(id) {
		s.close(at, a, at.Now)
	}
}

// Gap is the longest recent time between two messages of a device in microseconds, 0 before its second one.
func (s *State) Gap(dev uint32) int64 { return s.watches.Peek(dev).gap() }

// SilentSince is when the data of a device were found missing, 0 if they are not.
func (s *State) SilentSince(dev uint32) int64 {
	if a := s.alerts.at(s.watches.Peek(dev).silent); a != nil {
		return a.Opened
	}
	return 0
}

// AnomalousSince is when the open anomaly of a device's readings began, or that of the alert group which stands for it.
func (s *State) AnomalousSince(dev uint32) (since int64, ok bool) {
	if a := s.alerts.at(s.watches.Peek(dev).alert); a != nil {
		return a.Opened, true
	}
	if !s.detecting(dev) {
		return 0, false
	}
	model := s.modelOf(dev)
	for i := range s.parts {
		if p := &s.parts[i]; p.model == model && !p.over {
			if a := s.alerts.at(p.alert); a != nil && !a.isSummary() {
				return a.Opened, true
			}
		}
	}
	return 0, false
}
