package monitor

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/features/components"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/internal/testing/blocktest"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// shard is the cluster's state machine, with the anomalies that it has announced.
type shard struct {
	*machine.Machine
	t             *testing.T
	index, blocks uint64
	events        []string
}

func describe(a telemetry.Anomaly) string {
	a.EndReason = "" // agents report none
	a = a.Typed()
	a.Gateway, a.Attributes = "", "" // only the cluster adds them
	a.ID = fmt.Sprint("past=", a.Past())
	return fmt.Sprintf("%+v", a)
}

func newShard(t *testing.T, a edgeproto.Analytics) *shard {
	s := &shard{t: t, Machine: machine.New(machine.Config{Detector: anomaly.New(anomaly.DefaultParams()), Features: components.New})}
	s.apply(machine.FeatureEntry(machine.FeatureLevel))
	s.apply(device.Stamp(rules.Request(a.Rules), start))
	s.apply(device.Stamp(rules.Request(a.ExtendedRules), start))
	s.apply(device.Stamp(anomalies.Target(a.AlarmsPerDeviceMonth), start))
	for sensor, r := range a.Ranges {
		s.apply(device.Stamp(anomalies.Measures(anomalies.Range{Sensor: sensor, Min: r[0], Max: r[1]}, true), start))
	}
	return s
}

func (s *shard) apply(data []byte) {
	s.index++
	answers := make([]any, 1)
	events, _ := s.Apply([]machine.Entry{{Index: s.index, Term: 1, Data: data}}, answers)
	err, _ := answers[0].(error)
	check(s.t, err)
	for _, e := range events {
		if e.For&anomalies.Receivers != 0 {
			s.events = append(s.events, describe(e.Anomaly))
		}
	}
}

func (s *shard) receive(now int64, messages []edgeproto.Message) {
	var plain []telemetry.Message
	for _, m := range messages {
		m.Received, m.Relayed = now, m.Monitored
		plain = append(plain, m.Message)
	}
	s.blocks++
	s.apply(blocktest.Encode(s.t, block.Header{Origin: "n", Epoch: 1, Seq: s.blocks}, plain...))
	s.tick(now)
}

func (s *shard) tick(now int64) {
	if s.Due(now, start) {
		s.apply(machine.TimeEntry(now, start))
	}
}

// plant returns the messages of step i, with one fault of each kind.
func plant(random *rand.Rand, i int, now int64) (out []edgeproto.Message) {
	during := func(from, to int, x float64) float64 { return map[bool]float64{true: x}[from <= i && i < to] }
	noise, flow := random.NormFloat64, 100+50*math.Sin(float64(i)/12)
	out = append(out,
		message("step", now, noise()+during(900, 1100, 30), noise(), during(1500, 1501, -99)),
		message("pipe", now, flow+noise(), flow+noise()-during(2000, 2800, float64(i-2000)/15)),
		message("tank", now, 3200-float64(i)), message("flapping", now, float64(i/3%2)))
	door := message("door", now, 1)
	door.Readings[0].Sensor = telemetry.Key{Sensor: "door", IsText: true, Text: fmt.Sprint("s", i/700%2)}.String()
	if door.Attributes = []telemetry.Attribute{{Key: "room", Value: "cold"}}; i%700 == 0 {
		out = append(out, door)
	}
	if i < 1000 || i >= 1100 {
		out = append(out, message("buffering", now, noise()))
	}
	for k := int64(100); i == 1100 && k > 0; k-- {
		out = append(out, message("buffering", now-5*k*minute, noise()+map[int64]float64{70: 80}[k]))
	}
	if i%97 == 96 {
		out = append(out, out[0], message("step", now+80*year, 1e6))
	}
	return out
}

// The agent, which restarts now and then, announces exactly the anomalies of a shard with the same input. So does a shard
// that gets the agent's output twice.
func TestSameResultsAsTheCluster(t *testing.T) {
	a := analytics(t,
		rules.Spec{Condition: "a > 20", Clear: "a < 5", For: 12 * time.Minute, Devices: `id = "step"`},
		rules.Spec{Condition: `door = "s1"`, For: time.Hour, ClearAfter: time.Minute, Devices: `attributes.room = "cold"`},
		rules.Spec{Condition: "a <= 0", Within: 48 * time.Hour, Devices: `id = "tank"`},
		rules.Spec{Condition: "a = 1", Devices: `id = "flapping"`},
		rules.Spec{Version: rules.CurrentVersion, Condition: "abs(a - b) > 20", Clear: "a - b < 5", Devices: `id = "pipe"`},
		rules.Spec{Version: rules.CurrentVersion, Condition: "change(c, 20m) < -50"})
	a.AlarmsPerDeviceMonth, a.Ranges = 5, map[string][2]float64{"c": {-50, 50}}
	r, direct, behind, random := newRig(t, DefaultConfig(), a), newShard(t, a), newShard(t, a), rand.New(rand.NewPCG(3, 6))
	var local []string
	ticks := 0
	for i := range 3000 {
		input := plant(random, i, r.now)
		direct.receive(r.now, input)
		if r.process(input...); len(r.messages) != len(input) {
			t.Fatalf("step %d: %d of %d messages were passed on", i, len(r.messages), len(input))
		}
		for range 5*minute/tickInterval - 1 {
			ticks += r.wait(tickInterval)
			direct.tick(r.now)
		}
		for k, x := range slices.Repeat(r.alerts, 2) {
			if behind.apply(device.Stamp(anomalies.ReportEdge("site", &x.Anomaly, x.Cleared), r.now)); k < len(r.alerts) {
				local = append(local, describe(x.Anomaly))
			}
		}
		behind.receive(r.now, r.messages)
		if r.now, r.messages, r.alerts = r.now+tickInterval, nil, nil; i%50 == 0 {
			r.restart()
		}
	}
	for _, kind := range []string{"r0", "r1", "r2", "r4", "r5", "missing data", "physical range", "decoupled", "past=true"} {
		if !strings.Contains(fmt.Sprint(direct.events), kind) {
			t.Errorf("the input raises no anomaly with %q", kind)
		}
	}
	same(t, "agent", local, direct.events)
	same(t, "shard behind the agent", slices.Compact(behind.events), slices.Compact(direct.events))
	if n := len(r.host.anomalies.All()); n > 2*closedKept || ticks > 20 {
		t.Errorf("the agent keeps %d anomalies, and needed %d ticks", n, ticks)
	}
}

func same(t *testing.T, name string, got, want []string) {
	t.Helper()
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			t.Fatalf("event %d of the %s is\n%s, want\n%s", i, name, got[i], want[i])
		}
	}
	if len(got) != len(want) {
		t.Fatalf("the %s has %d events, want %d", name, len(got), len(want))
	}
}
