package machine

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

// importSite has devices whose battery is out of range above 100.
type importSite struct {
	*world
	id string
	at int64
}

func newImportSite(t *testing.T) *importSite {
	s := &importSite{&world{t: t, rnd: rand.New(rand.NewPCG(1, 33)), count: 1, shards: []*pair{newPair(t, 0)}}, moving(), epoch2026}
	s.setRange()
	return s
}

func (s *importSite) setRange() {
	s.all(anomalies.Measures(anomalies.Range{Sensor: "battery", Max: 100}, true))
}

func (s *importSite) send(backfill telemetry.Backfill, n int, x float64, attributes ...telemetry.Attribute) {
	for range n {
		s.at += second
		m := reading(s.id, s.at, "battery", x)
		m.Backfill, m.Attributes = backfill, attributes
		s.of(s.id).send(m)
	}
}

func (s *importSite) wait() {
	s.at += hour
	s.of(s.id).both(TimeEntry(s.at, epoch2026))
}

// handOver moves the device to another shard, and continues there from a snapshot.
func (s *importSite) handOver() {
	s.resize(2, false)
	s.setRange()
	p := s.of(s.id)
	p.restart()
	p.Machine, p.twin = p.twin, p.Machine
}

// expect checks the number of anomalies in the device's shard, and all of its notifications so far.
func (s *importSite) expect(listed int, want ...string) {
	s.t.Helper()
	p := s.of(s.id)
	var got []string
	for _, e := range p.anomalies.Unconfirmed(p.next) {
		got = append(got, e.Transition.String())
	}
	if all := p.listed(anomalies.Filter{To: 1 << 62, Limit: 100}); len(all) != listed || !slices.Equal(got, want) {
		s.t.Fatalf("notifications %q, want %q; anomalies %+v, want %d", got, want, all, listed)
	}
}

func TestImportedAnomalyStaysQuietUntilLiveDataContinuesIt(t *testing.T) {
	s := newImportSite(t)
	s.send(telemetry.BackfillQuiet, 1, 500)
	s.expect(1)
	s.handOver()
	s.send(telemetry.Live, 30, 50)
	s.send(telemetry.BackfillQuiet, 1, 500)
	s.expect(2)
	s.send(telemetry.Live, 2, 500)
	s.expect(3, "opened")
	s.send(telemetry.BackfillQuiet, 30, 50)
	s.expect(3, "opened", "closed")
	s.send(telemetry.BackfillNotify, 1, 500)
	s.expect(4, "opened", "closed", "opened")
}

func TestImportedAnomaliesFormNoGroup(t *testing.T) {
	s := newImportSite(t)
	for i := range 20 {
		s.id = fmt.Sprint("d", i)
		s.send(telemetry.BackfillQuiet, 1, 500, telemetry.Attribute{Key: "model", Value: "m"})
	}
	s.wait()
	s.expect(20)
}

func TestImportNeitherCausesNorEndsMissingData(t *testing.T) {
	s := newImportSite(t)
	s.send(telemetry.BackfillQuiet, 40, 50)
	s.wait()
	s.expect(0)
	s.send(telemetry.Live, 40, 50)
	for range 2 {
		s.send(telemetry.BackfillQuiet, 1, 50)
		s.wait()
		s.expect(1, "opened")
	}
	s.send(telemetry.Live, 1, 50)
	s.expect(1, "opened", "closed")
}

func TestHealthRuleIsQuietUntilTheDeviceIsLive(t *testing.T) {
	s := newImportSite(t)
	look := func() {
		s.all(rules.Request(map[string]string{"low": lowBattery}))
		s.of(s.id).both(TimeEntry(s.at, epoch2026))
	}
	s.send(telemetry.BackfillQuiet, 1, 5)
	s.handOver()
	look()
	s.expect(1)
	s.send(telemetry.Live, 1, 5)
	look()
	s.expect(2, "opened")
	s.send(telemetry.BackfillQuiet, 1, 50)
	look()
	s.expect(2, "opened", "closed")
}
