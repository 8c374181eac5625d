package anomalies

import (
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// Receivers hear of an anomaly of a compared sensor only when it is known not to be shared by the peers of its device, or after
// pendingFor. An import may bring the readings of the peers much later, and notifies nobody.
const (
	pendingFor      = 2 * 60 * 1_000_000 // microseconds
	pendingQuietFor = 5 * pendingFor
)

func pendingTime(a *alert) int64 {
	if a.quiet {
		return pendingQuietFor
	}
	return pendingFor
}

// awaitPeers makes a new anomaly pending if its sensor is compared.
func (s *State) awaitPeers(a *alert, cause anomaly.Cause, received int64) {
	if !s.sensorSettings[a.Sensor].Compared || cause == anomaly.CauseLimit {
		return
	}
	who := Receivers
	if a.quiet {
		who = 0
	}
	s.hold(a.number, who, received+pendingTime(a))
}

// pending lists the anomalies that have been pending since before a time of receipt.
func (s *State) pending(lock sync.Locker, before int64, limit int) (list []telemetry.Anomaly) {
	lock.Lock()
	for _, h := range s.held {
		if a := s.alerts.at(h.alert); a != nil && !a.isSummary() && h.until-pendingTime(a) < before && len(list) < limit {
			list = append(list, a.Anomaly)
		}
	}
	lock.Unlock()
	slices.SortFunc(list, NewestFirst)
	return list
}

// Settle ends the wait of pending anomalies; only ID, Value and Wave are used. One with a Wave becomes part of that alert, even if it
// was not pending: it closes and is no longer listed. The others are sent to receivers.
func Settle(list []telemetry.Anomaly) []byte {
	b := wire.AppendUint(append(device.Request(Kind, feature.Detection), controlSettle), uint64(len(list)))
	for i := range list {
		b = wire.AppendFloat(wire.AppendString(wire.AppendString(b, list[i].ID), list[i].Wave), list[i].Value)
	}
	return b
}

func readSettlement(r *wire.Reader) []telemetry.Anomaly {
	list := make([]telemetry.Anomaly, r.Count(10))
	for i := range list {
		list[i].ID, list[i].Wave, list[i].Value = r.String(), r.String(), r.Float()
	}
	return list
}

func (s *State) settlePending(at device.At, list []telemetry.Anomaly) {
	settled, decisions := map[uint64]bool{}, map[string]*telemetry.Anomaly{}
	for i := range list {
		decisions[list[i].ID] = &list[i]
	}
	for a := range s.alerts.in(numbered) {
		decision := decisions[a.ID]
		if decision == nil || decision.Wave != "" && a.Value != decision.Value { // it has become worse since the comparison
			continue
		}
		event := decision.Wave
		settled[a.number] = true
		if event != "" && a.Wave == "" && !a.Normal && a.AckedBy == "" {
			s.foldInto(at, a, event)
		}
	}
	for i := range s.held {
		if settled[s.held[i].alert] {
			s.held[i].until = 0
		}
	}
	s.release(at)
}

// foldInto makes an anomaly part of an event. The alert of the detectors stays open, and raises a new anomaly if it gets worse.
func (s *State) foldInto(at device.At, a *alert, event string) {
	a.Wave = event
	if dev, ok := s.devices.Find(a.Device); ok && s.tracked(dev) {
		if key := s.releaseFault(dev, a); key != 0 {
			s.incidents.At(dev).ShareAlert(s.sensorsOf(dev), key)
		}
	} else if ok {
		if earlier := s.trends.earlier[dev] == a.number; s.grading.on() && (earlier || s.watches.Peek(dev).alert == a.number) {
			s.incidents.At(dev).Share(s.sensorsOf(dev), earlier)
		}
		s.watches.At(dev).forget(a.number)
		if s.trends.earlier[dev] == a.number {
			delete(s.trends.earlier, dev)
		}
	}
	if a.Closed == 0 {
		s.close(at, a, a.Opened)
	} else {
		s.changedFor(at, a, anomaly.Updated, Streams)
	}
}
