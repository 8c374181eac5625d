package health

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

// RaisedMax bounds the devices for which one rule is open in a shard, and RaisedTotalMax the sum over all rules, so that they cannot push
// everything else out of its list of 10,000 anomalies. The others follow as these close.
const (
	RaisedMax      = 250
	RaisedTotalMax = 8000
)

// raised is a rule that holds for a device.
type raised struct {
	rule  string
	alert uint64 // sequence number of its anomaly, which an operator may have closed
}

// finding is what a Watch has seen: a rule holds for a device, or no longer.
type finding struct {
	device, rule    string
	holds           bool
	sensor          string
	severity, value float64
}

func request(findings []finding) []byte {
	b := wire.AppendUint(device.Request(Kind, feature.Management), uint64(len(findings)))
	for _, f := range findings {
		b = wire.AppendBool(wire.AppendString(wire.AppendString(b, f.device), f.rule), f.holds)
		b = wire.AppendFloat(wire.AppendFloat(wire.AppendString(b, f.sensor), f.severity), f.value)
	}
	return b
}

// Apply implements device.Component: the request is one of [Watch.Look]. It is harmless to repeat.
func (s *State) Apply(at device.At, request []byte) ([]byte, error) {
	r := wire.NewReader(request)
	findings := make([]finding, r.Count(20))
	for i := range findings {
		f := finding{r.String(), r.String(), r.Bool(), r.String(), r.Float(), r.Float()}
		if findings[i] = f; f.severity-f.severity != 0 || f.value-f.value != 0 {
			r.Fail()
		}
	}
	if r.Err() != nil {
		return nil, fmt.Errorf("decode findings of health rules: %w", r.Err())
	}
	for i, f := range findings {
		dev, ok := s.devices.Find(f.device)
		switch {
		case !ok:
		case !f.holds:
			s.Lower(at, dev, f.rule)
		case !replaysWithoutRuleEngine(at.Level): // see Watch.Superseded
		case !s.Raised(dev, f.rule) && !s.anomalies.Muted(f.device):
			if s.Lower(at, dev, f.rule); s.counts[f.rule] < RaisedMax {
				a := telemetry.Anomaly{Device: f.device, Sensor: f.sensor, Severity: f.severity, Cause: anomalies.RulePrefix + f.rule, Value: f.value}
				s.note(dev, raised{f.rule, s.anomalies.Report(at, i, a)})
			}
		}
	}
	return nil, nil
}

func (s *State) find(dev uint32, rule string) int {
	return slices.IndexFunc(s.raised[dev], func(x raised) bool { return x.rule == rule })
}

// Raised reports whether the anomaly of a rule is in the list. One that newer ones have pushed out is raised again: what is still so must
// not vanish from the inbox. So is a quiet one once the device is live, which notifies receivers.
func (s *State) Raised(dev uint32, rule string) bool {
	i := s.find(dev, rule)
	return i >= 0 && s.anomalies.Listed(s.raised[dev][i].alert) != nil && !s.anomalies.Superseded(dev, s.raised[dev][i].alert)
}

func (s *State) note(dev uint32, x raised) {
	s.raised[dev] = append(slices.Clip(s.raised[dev]), x)
	s.counts[x.rule]++
}

// Lower closes the anomaly that a Watch has opened for a rule, if there is one.
func (s *State) Lower(at device.At, dev uint32, rule string) {
	i := s.find(dev, rule)
	if i < 0 {
		return
	}
	list := s.raised[dev]
	s.anomalies.Close(at, list[i].alert)
	if s.raised[dev] = slices.Concat(list[:i], list[i+1:]); len(list) == 1 {
		delete(s.raised, dev)
	}
	if s.counts[rule]--; s.counts[rule] == 0 {
		delete(s.counts, rule)
	}
}

// Mute ends what rules have open of a device.
func (s *State) Mute(at device.At, dev uint32) {
	for _, x := range s.raised[dev] {
		s.Lower(at, dev, x.rule)
	}
}

// AppendOpen appends the anomalies that rules have open of a device.
func (s *State) AppendOpen(open []telemetry.Anomaly, dev uint32) []telemetry.Anomaly {
	for _, x := range s.raised[dev] {
		if a := s.anomalies.Listed(x.alert); a != nil && a.Closed == 0 {
			open = append(open, *a)
		}
	}
	return open
}

// Query implements device.Component: it tells for how many devices each rule is raised, as a JSON object.
func (s *State) Query(lock sync.Locker, _ []byte) ([]byte, error) {
	lock.Lock()
	counts := maps.Clone(s.counts)
	lock.Unlock()
	return json.Marshal(counts)
}
