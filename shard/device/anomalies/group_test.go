package anomalies

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

const (
	second = 1_000_000
	epoch  = int64(1_767_225_600) * second // 2026
)

// site is the anomalies of one shard, whose devices have a thermometer that measures -40 to 125.
type site struct {
	t          *testing.T
	devices    *device.Registry
	attributes *attributes.State
	*State
	index uint64
	now   int64
	told  []string // what receivers heard
	shown []string // what event streams heard

	published []string // only to MQTT subscribers
}

func newSite(t *testing.T, shard telemetry.ShardID) *site {
	s := &site{t: t, now: epoch, devices: device.NewRegistry()}
	s.attributes = attributes.New(s.devices)
	s.State = New(shard, anomaly.New(anomaly.DefaultParams()), s.devices, s.attributes)
	s.do(Measures(Range{Sensor: "celsius", Min: -40, Max: 125}, true))
	return s
}

func (s *site) at() device.At {
	s.index++
	return device.At{Index: s.index, Now: s.now, Level: max(feature.Groups, s.level)}
}

// body is a request as a component gets it.
func body(request []byte) []byte { return request[len(device.Request(Kind, 0)):] }

func (s *site) do(request []byte) string {
	s.t.Helper()
	response, err := s.Apply(s.at(), body(request))
	if err != nil {
		s.t.Fatal(err)
	}
	s.hear()
	return string(response)
}

func (s *site) hear() {
	for _, e := range s.TakeEvents() {
		text := fmt.Sprintf("%s %s %s", e.Transition, e.Anomaly.Device, e.Anomaly.Shares)
		if e.For&Receivers != 0 {
			s.told = append(s.told, text)
		}
		if e.For&Subscribers != 0 {
			s.published = append(s.published, text)
		}
		if e.For&Streams != 0 {
			s.shown = append(s.shown, text)
		}
	}
}

// add makes devices of a model.
func (s *site) add(model string, devices int) {
	for i := range devices {
		p := attributes.Put{Device: fmt.Sprintf("%s-%d-%d", model, s.shard, i), Received: s.now, Attributes: []telemetry.Attribute{{Key: modelKey, Value: model}}}
		if _, err := s.attributes.Apply(s.at(), body(p.Request())); err != nil {
			s.t.Fatal(err)
		}
		s.attributes.TakePut()
	}
}

// read gives every device but the first few a reading.
func (s *site) read(but int, celsius float64) {
	for dev := uint32(but); dev < s.devices.Devices.Len(); dev++ {
		at := s.at()
		s.Heard(at, dev, s.devices.Devices.Peek(dev).LastSeen, s.now, false)
		n := s.devices.SeriesOf(dev, s.devices.Number("celsius"))
		s.SetSensors(dev)
		s.devices.Series.At(n).Value = celsius
		s.Begin()
		s.Add(n, s.now, celsius)
		s.Finish(at, 0, dev, &block.Entry{Time: s.now, Received: s.now})
		s.devices.Seen(dev, s.now)
	}
	s.hear()
}

// pass lets time pass, and tells it to whoever waits for it.
func (s *site) pass(seconds int64) {
	s.now += seconds * second
	if s.Due(s.now, 0) {
		s.Tick(s.at(), 0)
		s.hear()
	}
}

// restart goes on from a snapshot, on another replica.
func (s *site) restart() {
	s.t.Helper()
	fresh := newSite(s.t, s.shard)
	fresh.SetLevel(s.level)
	ownView, ownVersion := s.View(nil, s.level)
	attributesView, version := s.attributes.View(nil, feature.Latest)
	for _, c := range []struct {
		from device.View
		to   func(device.Reader) error
	}{
		{s.devices.View(), func(r device.Reader) error { return fresh.devices.Restore(1, r) }},
		{attributesView, func(r device.Reader) error { return fresh.attributes.Restore(version, r) }},
		{ownView, func(r device.Reader) error { return fresh.Restore(ownVersion, r) }},
	} {
		var b bytes.Buffer
		if err := c.from.Write(device.Writer{W: &b}); err != nil {
			s.t.Fatal(err)
		}
		if err := c.to(device.Reader{R: &b}); err != nil {
			s.t.Fatal(err)
		}
	}
	s.devices, s.attributes, s.State = fresh.devices, fresh.attributes, fresh.State
}

// relay brings the parts of shards to that of their group. Unreliably, every request is applied twice, because its
// response was lost, and the first time the leader of the part dies before it hears that the group knows it.
func relay(group *site, unreliable bool, from ...*site) {
	for _, s := range from {
		parts := s.Parts()
		for i := range parts {
			p := &parts[i]
			id := group.do(Join(p))
			if unreliable {
				group.restart()
				s.restart()
				for _, again := range s.Parts() {
					id = group.do(Join(&again))
				}
			}
			if id != "" {
				s.do(p.Joined(id))
				if unreliable {
					s.restart()
					s.do(p.Joined(id))
				}
			}
		}
	}
}

// listed are the anomalies that all shards list, with their end.
func listed(sites ...*site) (out []string) {
	for _, s := range sites {
		for listed := range s.alerts.all {
			if a := &listed.Anomaly; a.Wave == "" {
				out = append(out, fmt.Sprintf("%s %s %t", a.Device, a.Shares, a.Closed != 0))
			}
		}
	}
	return out
}

func equal(t *testing.T, what string, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: %q, want %q", what, got, want)
	}
}

// TestPartsOfAllShardsAreOneAlert, told when it opens, when it has doubled, and when the last of them is calm,
// whoever dies on the way.
func TestPartsOfAllShardsAreOneAlert(t *testing.T) {
	for _, unreliable := range []bool{false, true} {
		t.Run(fmt.Sprint("unreliable=", unreliable), func(t *testing.T) {
			group := newSite(t, 0)
			sites := []*site{newSite(t, 1), newSite(t, 2), newSite(t, 3)}
			all := append([]*site{group}, sites...)
			step := func(seconds int64) {
				for _, s := range all {
					s.pass(seconds)
				}
				relay(group, unreliable, sites...)
			}
			for _, s := range all {
				s.Raise(s.at())
			}
			for _, s := range sites {
				s.add("m1", 40)
				s.read(0, 20)
				s.read(30, 999)
			}
			step(1)
			equal(t, "list", listed(all...), "model:m1 30 of 120 devices of the model false")
			equal(t, "told too early", group.told)
			step(10)
			equal(t, "told", group.told, "opened model:m1 30 of 120 devices of the model")
			for _, s := range sites {
				s.read(0, 999)
				s.read(0, 999)
			}
			step(1)
			equal(t, "list", listed(all...), "model:m1 120 of 120 devices of the model false")
			sites[0].pass(3600)
			sites[1].pass(3600)
			step(0)
			equal(t, "list while a shard goes on", listed(all...), "model:m1 120 of 120 devices of the model false")
			sites[2].pass(3600)
			step(0)
			step(10)
			equal(t, "list", listed(all...), "model:m1 120 of 120 devices of the model true")
			equal(t, "told", group.told,
				"opened model:m1 30 of 120 devices of the model", "updated model:m1 60 of 120 devices of the model",
				"updated model:m1 120 of 120 devices of the model", "closed model:m1 120 of 120 devices of the model")
			equal(t, "streams", group.shown, group.told...)
			for _, s := range sites {
				equal(t, "told by a shard", s.told)
				if len(s.parts) > 0 {
					t.Errorf("shard %d remembers %+v", s.shard, s.parts)
				}
			}
		})
	}
}

// TestReceiversHearLateOfDevicesWithPeers, because their anomalies may be the beginning of a group; event streams hear
// at once.
func TestReceiversHearLateOfDevicesWithPeers(t *testing.T) {
	s := newSite(t, 1)
	s.Raise(s.at())
	s.add("m1", 40)
	s.read(0, 20)
	s.read(39, 999)
	opened := "opened m1-1-39 "
	equal(t, "streams", s.shown, opened)
	equal(t, "told", s.told)
	s.restart()
	s.pass(5)
	equal(t, "told after 5 s", s.told)
	s.pass(5)
	equal(t, "told after 10 s", s.told, opened)
	s.restart()
	s.pass(5)
	equal(t, "told once", s.told, opened)
	equal(t, "streams", s.shown, opened)
}

// TestAnomaliesOfModelsFromEarlierVersionsBecomeGroups: what is over is listed once, and what goes on ends once, under
// the id that receivers know.
func TestAnomaliesOfModelsFromEarlierVersionsBecomeGroups(t *testing.T) {
	group := newSite(t, 0)
	sites := []*site{newSite(t, 1), newSite(t, 2)}
	all := append([]*site{group}, sites...)
	for i, s := range sites {
		s.add("m1", 20)
		s.read(0, 20)
		s.now += int64(i) * second
		s.read(0, 999)
		for range 30 { // the devices recover
			s.pass(60)
			s.read(0, 20)
		}
		s.pass(1800)
		s.read(0, 20)
		s.read(0, 999)
		s.outbox.confirm(s.index) // the receiver knows
		s.told = nil
	}
	equal(t, "list before", listed(sites...),
		"model:m1 16 of 20 devices of the model true", "model:m1 16 of 20 devices of the model false",
		"model:m1 16 of 20 devices of the model true", "model:m1 16 of 20 devices of the model false")
	known := ""
	for a := range sites[0].alerts.all {
		if a.Closed == 0 {
			known = a.ID
		}
	}
	group.now = sites[1].now
	for _, s := range all {
		s.Raise(s.at())
	}
	for range 3 {
		relay(group, false, sites[1], sites[0])
		group.pass(5)
	}
	equal(t, "list", listed(all...), "model:m1 40 of 40 devices of the model false", "model:m1 32 of 40 devices of the model true")
	equal(t, "told", group.told)
	for _, s := range sites {
		s.pass(3600)
		relay(group, false, s)
	}
	equal(t, "told", group.told, "closed model:m1 40 of 40 devices of the model")
	if ends := group.alerts.at(1); ends.ID != known || ends.Closed == 0 {
		t.Errorf("what receivers know as %s is now %+v", known, ends)
	}
}

func TestDescribeSharesNeverCountsMoreDevicesThanThereAre(t *testing.T) {
	for _, c := range [][3]string{
		{GroupOf("m1"), sharesOfGroup(32, 13), "32 anomalies on devices of the model"},
		{GroupOf("m1"), sharesOfGroup(13, 13), "13 of 13 devices of the model"},
		{"d1", "32 of 13 devices 0.62, t 0.38", "32 of 13 devices 0.62, t 0.38"},
	} {
		if got := DescribeShares(c[0], c[1]); got != c[2] {
			t.Errorf("%s %q: got %q, want %q", c[0], c[1], got, c[2])
		}
	}
}

func TestModelSummaryReachesOnlySubscribersAndHidesNothing(t *testing.T) {
	group, a, b := newSite(t, 0), newSite(t, 1), newSite(t, 2)
	group.Raise(device.At{Level: feature.Detection})
	step := func(seconds int64) {
		for _, s := range []*site{group, a, b} {
			s.pass(seconds)
		}
		relay(group, true, a, b)
	}
	for _, s := range []*site{a, b} {
		s.Raise(device.At{Level: feature.Latest})
		s.add("m1", 40)
		s.read(0, 20)
		s.pass(1)
		s.read(30, 999)
	}
	step(1)
	step(11)
	equal(t, "before the group's shard has the level", slices.Concat(group.published, group.told))
	group.Raise(device.At{Level: feature.Latest})
	step(1)
	step(11)
	equal(t, "published", group.published, "opened model:m1 20 of 80 devices of the model")
	step(3600)
	equal(t, "published", group.published[1:], "closed model:m1 20 of 80 devices of the model")
	for s, want := range map[*site]int{group: 0, a: 10, b: 10} {
		counts := []int{len(listed(s)), len(s.told), len(s.shown), len(s.Changes()), s.CountOpen()}
		if slices.Min(counts) != want || slices.Max(counts) != want {
			t.Errorf("shard %d has %v listed, notified, streamed, stored and open alerts, want %d of each", s.shard, counts, want)
		}
	}
}
