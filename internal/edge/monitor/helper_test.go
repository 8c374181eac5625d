package monitor

import (
	"bytes"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/anomaly/baseline"
	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	second int64 = 1_000_000
	minute       = 60 * second
	year         = 365 * 24 * 60 * minute
	start        = 1_800_000_000 * second
)

// rig is a Monitor with its output.
type rig struct {
	*Monitor
	t                   testing.TB
	now                 int64
	epoch               uint32
	messages            []edgeproto.Message
	alerts, inventories []edge.Alert
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func analytics(t testing.TB, specs ...rules.Spec) edgeproto.Analytics {
	a := edgeproto.Analytics{Scope: edgeproto.Devices{"*"}, Rules: map[string]string{}, ExtendedRules: map[string]string{}}
	for i, spec := range specs {
		spec.Severity = 80
		r, err := rules.Compile(fmt.Sprint("r", i), spec)
		check(t, err)
		if r.Portable() {
			a.Rules[r.Name] = r.Text
		} else {
			a.ExtendedRules[r.Name] = r.Text
		}
	}
	return a
}

func trained(t testing.TB) edgeproto.Model {
	random, rows := rand.New(rand.NewPCG(1, 2)), make([][]float64, 2000)
	for i := range rows {
		rows[i] = []float64{random.NormFloat64(), random.NormFloat64()}
	}
	m, err := baseline.Train(sensors[:2], [][][]float64{rows})
	check(t, err)
	file, err := m.MarshalBinary()
	check(t, err)
	return edgeproto.Model{Name: "m", Version: 1, File: file, Sensors: sensors[:2], Default: true}
}

func newRig(t testing.TB, cfg Config, a edgeproto.Analytics) *rig {
	r := &rig{Monitor: New(slog.New(slog.DiscardHandler)), t: t, now: start, epoch: 1}
	check(t, r.Configure(cfg, a))
	return r
}

func (r *rig) Message(m *edgeproto.Message) {
	r.messages = append(r.messages, *m)
	r.last().Readings = slices.Clone(m.Readings)
}

func (r *rig) Alert(a *edge.Alert) {
	if a.Inventory {
		r.inventories = append(r.inventories, *a)
	} else {
		r.alerts = append(r.alerts, *a)
	}
}

func (r *rig) last() *edgeproto.Message { return &r.messages[len(r.messages)-1] }

var sensors = []string{"a", "b", "c", "d"}

func message(id string, time int64, values ...float64) (m edgeproto.Message) {
	m.Device, m.Time = id, time
	for i, x := range values {
		m.Readings = append(m.Readings, telemetry.Reading{Sensor: sensors[i], Value: telemetry.Value{Kind: telemetry.KindDecimal, Scale: 2, Mantissa: int64(100 * x)}})
	}
	return m
}

func (r *rig) process(messages ...edgeproto.Message) { r.Process(r.now, r.epoch, messages, r) }

// send lets a second pass.
func (r *rig) send(id string, values ...float64) {
	r.now += second
	r.process(message(id, r.now, values...))
}

// wait lets time pass as the queue does.
func (r *rig) wait(duration int64) (ticks int) {
	end := r.now + duration
	for ; r.Due() != 0 && r.Due() <= end; ticks++ {
		r.now = max(r.now, r.Due())
		r.process()
	}
	r.now = end
	return ticks
}

func (r *rig) snapshot() []byte {
	r.t.Helper()
	var b bytes.Buffer
	check(r.t, r.Snapshot(&b))
	return b.Bytes()
}

func (r *rig) restart() {
	r.t.Helper()
	snapshot := r.snapshot()
	r.Monitor = New(r.logger)
	if check(r.t, r.Restore(snapshot)); !bytes.Equal(snapshot, r.snapshot()) {
		r.t.Fatal("the restored state differs")
	}
}

// expect consumes the alerts, each as "DEVICE CAUSE" with a final + if it is open.
func (r *rig) expect(want ...string) (alerts []edge.Alert) {
	r.t.Helper()
	var got []string
	for _, a := range r.alerts {
		got = append(got, a.Anomaly.Device+" "+a.Anomaly.Cause+map[bool]string{true: "+"}[a.Anomaly.Closed == 0])
	}
	if got = slices.Compact(got); !slices.Equal(got, want) {
		r.t.Fatalf("alerts are %q, want %q", got, want)
	}
	alerts, r.alerts = r.alerts, nil
	return alerts
}
