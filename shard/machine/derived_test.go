package machine

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

func (s *importSite) output(x float64) {
	m := reading(s.id, s.at, "model.score", x)
	m.Derived = true
	s.of(s.id).send(m)
}

func TestModelOutputsDoNotAffectTheDetectors(t *testing.T) {
	run := func(outputs bool) (events []string) {
		s, random := newImportSite(t), rand.New(rand.NewPCG(1, 2))
		for i := range 900 {
			if i == 300 {
				s.handOver()
			}
			s.at += 600 * second
			m := reading(s.id, s.at, "flow", random.NormFloat64()+float64(i/800*30))
			if i >= 400 { // a new sensor divides the budget of false alarms
				m.Readings = append(m.Readings, telemetry.Reading{Sensor: "amps", Value: telemetry.FloatValue(random.NormFloat64())})
			}
			p := s.of(s.id)
			if p.send(m); outputs {
				s.output(float64(i%3 + i/700*1000))
			}
			dev, _ := p.devices.Find(s.id)
			events = append(events, fmt.Sprint(p.devices.Series.Peek(p.devices.FindSeries(dev, "flow")).Score()))
		}
		for _, a := range s.of(s.id).listed(anomalies.Filter{To: 1 << 62, Limit: 100}) {
			events = append(events, fmt.Sprint(a.Sensor, a.Opened, a.Closed, a.Severity, a.Shares))
		}
		return events
	}
	if got, want := run(true), run(false); len(want) == 900 || !slices.Equal(got, want) {
		t.Errorf("the scores or anomalies differ: with outputs %q, without %q", got[900:], want[900:])
	}
}

func TestModelOutputsNeitherDelayNorEndMissingData(t *testing.T) {
	s := newImportSite(t)
	s.send(telemetry.Live, 40, 50)
	for range 2 {
		s.at += hour
		s.output(1)
		s.of(s.id).both(TimeEntry(s.at, epoch2026))
		s.expect(1, "opened")
	}
}

func TestQuietFindingStaysQuietInAnotherShard(t *testing.T) {
	s := newImportSite(t)
	s.send(telemetry.Live, 1, 50)
	list := []telemetry.Anomaly{{ID: telemetry.FindingID("model.m", s.id, "", s.at), Device: s.id, Opened: s.at, Severity: 50}}
	s.all(anomalies.PostQuiet(list))
	s.expect(1)
	s.handOver()
	list[0].Closed = s.at + second
	s.all(anomalies.Post(list))
	s.expect(1)
	if open := s.of(s.id).anomalies.CountOpen(); open != 0 {
		t.Errorf("%d anomalies are open", open)
	}
}
