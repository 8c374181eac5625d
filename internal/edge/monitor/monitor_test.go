package monitor

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/edge/reduce"
	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
)

var high = rules.Spec{Condition: "a > 100"}

func reducing() Config {
	cfg := DefaultConfig()
	cfg.Reduce.Rules = []reduce.Rule{{Deadband: new(1000.0)}}
	return cfg
}

func TestClockJumps(t *testing.T) {
	for _, offset := range []int64{-56 * year, -3 * minute, 0, 3 * minute, 9 * year} {
		t.Run(fmt.Sprint(offset/second), func(t *testing.T) {
			r, truth := newRig(t, DefaultConfig(), analytics(t, rules.Spec{Condition: "a > 100", For: 10 * time.Second})), start
			send := func(n int, x float64) {
				for range n {
					truth += second
					r.wait(second)
					stamped := message("stamped", r.now, x)
					stamped.Epoch, stamped.NoTime = r.epoch, true
					r.process(message("timed", truth, x), stamped)
				}
			}
			jump := func(offset int64) {
				r.restart()
				r.now, r.epoch = truth+offset, r.epoch+1
				r.process()
			}
			jump(offset)
			send(11, 101)
			r.expect("timed health: r0+", "stamped health: r0+")
			jump(0)
			send(1, 0)
			for i, a := range r.expect("timed health: r0", "stamped health: r0") {
				if a.OpenedEpoch != uint32(2*i) || a.ClosedEpoch != uint32(3*i) || a.Anomaly.Closed != truth || !a.Cleared {
					t.Errorf("got %+v, want it cleared at %d", a, truth)
				}
			}
			send(40, 0)
			jump(offset)
			send(5, 101)
			jump(0)
			send(3, 101) // too short, whatever the jump
			send(1, 0)
			truth += 600 * minute // downtime
			jump(0)
			r.wait(50 * second)
			r.expect()
			if ticks := r.wait(year); ticks != 1 {
				t.Errorf("%d ticks in a silent year, want 1", ticks)
			}
			if a := r.expect("timed missing data+", "stamped missing data+")[0]; a.OpenedEpoch != r.epoch || a.Anomaly.Value > 70 {
				t.Errorf("got %+v", a)
			}
		})
	}
}

func TestBackPressureIsNoMissingData(t *testing.T) {
	r := newRig(t, DefaultConfig(), analytics(t))
	for range 40 {
		r.send("d", 0)
		r.send("e", 0)
	}
	r.now += 60 * minute
	r.send("d", 0)
	r.send("e", 0)
	r.expect()
}

func TestFirstMessageFromTheFutureHidesNoFault(t *testing.T) {
	r := newRig(t, DefaultConfig(), analytics(t, high))
	r.process(message("d", start+80*year, 0))
	r.send("d", 101)
	r.expect("d health: r0+")
}

func TestClusterDoesTheWorkThatTheAgentCannot(t *testing.T) {
	model := trained(t)
	with := func(file []byte) []edgeproto.Model { m := model; m.File = file; return []edgeproto.Model{m} }
	for problem, change := range map[string]func(*Config, *edgeproto.Analytics){
		"[]":               func(c *Config, _ *edgeproto.Analytics) { c.Monitor, c.Reduce.Rules = false, nil },
		"has sent":         func(_ *Config, a *edgeproto.Analytics) { *a = edgeproto.Analytics{} },
		"max_sensors":      func(c *Config, _ *edgeproto.Analytics) { c.MaxSensors = 1 },
		`rule "new"`:       func(_ *Config, a *edgeproto.Analytics) { a.Rules["new"] = `{"condition":"a ~ 1"}` },
		"too large":        func(_ *Config, a *edgeproto.Analytics) { a.Models = with(nil) },
		"cannot be loaded": func(_ *Config, a *edgeproto.Analytics) { a.Models = with([]byte("text")) },
		"model_memory": func(c *Config, a *edgeproto.Analytics) {
			a.Models, c.ModelMemory = with(model.File), edge.Size(4*len(model.File))
		},
	} {
		t.Run(problem, func(t *testing.T) {
			r, cfg, a := newRig(t, reducing(), analytics(t, high)), reducing(), analytics(t, high)
			r.send("d", 101)
			change(&cfg, &a)
			check(t, r.Configure(cfg, a))
			for range 50 {
				r.restart()
				r.send("d", 101, 0)
			}
			r.wait(year)
			closed := r.expect("d health: r0+", "d health: r0")[1]
			if closed.Cleared || len(r.messages) != 51 || r.messages[1].Monitored || r.last().Monitored || !strings.Contains(fmt.Sprint(r.Problems()), problem) {
				t.Errorf("%d messages, the last %+v, problems %q, %+v", len(r.messages), r.last(), r.Problems(), closed)
			}
			check(t, r.Configure(reducing(), analytics(t, high)))
			r.send("d", 101, 0)
			if r.expect("d health: r0+"); !r.last().Monitored || len(r.Problems()) > 0 {
				t.Errorf("afterwards: %+v, %q", r.last(), r.Problems())
			}
		})
	}
}

func TestOperatorsReachTheAgent(t *testing.T) {
	a := analytics(t, rules.Spec{Condition: "a > 100", Devices: `group = "g"`})
	r, d := newRig(t, DefaultConfig(), a), edgeproto.DeviceSettings{Attributes: map[string]string{"fleet.group": "g"}, MaintenanceUntil: start + minute}
	update := func() {
		a.Devices = map[string]edgeproto.DeviceSettings{"d": d}
		check(t, r.Configure(DefaultConfig(), a))
		r.restart()
	}
	update()
	r.send("d", 101)
	r.send("other", 101)
	r.expect()
	r.wait(minute)
	d.Normal = []string{r.expect("d health: r0+")[0].Anomaly.ID}
	update()
	update()
	r.epoch++
	r.send("d", 0)
	got := r.expect("d health: r0")
	if len(got) != 2 || !strings.Contains(string(got[0].Local.Payload), `"normal":true`) || got[1].Local != nil || !got[1].Cleared {
		t.Errorf("got %+v, want one local end, and then the clearing for the cluster", got)
	}
	if len(r.inventories) != 2 || !slices.Equal(r.inventories[1].Open, d.Normal) {
		t.Errorf("inventories are %+v", r.inventories)
	}
	random := rand.New(rand.NewPCG(1, 1))
	for i := range 1050 {
		r.send("d", random.NormFloat64()+float64(i/1000*50))
	}
	d.Normal, r.alerts = []string{r.alerts[0].Anomaly.ID}, nil
	update()
	for range 500 {
		r.send("d", random.NormFloat64()+50)
	}
	if len(r.alerts) != 1 || !r.alerts[0].Anomaly.Normal || len(r.host.Open) > 0 {
		t.Errorf("after the new level was accepted: %+v", r.alerts)
	}
}

func TestModelSurvivesRestartsAndFeedsRules(t *testing.T) {
	a := analytics(t, rules.Spec{Condition: "m.alert = 1"})
	a.Models = []edgeproto.Model{trained(t)}
	run := func(interrupted bool) string {
		r, random := newRig(t, DefaultConfig(), a), rand.New(rand.NewPCG(5, 5))
		for i := range 190 {
			r.now += second
			m := message("d", r.now, random.NormFloat64()+map[int]float64{10: 40}[i], random.NormFloat64())
			m.Epoch = 1
			if r.process(m, m); interrupted {
				r.restart()
				check(t, r.Configure(DefaultConfig(), a))
			}
		}
		if out := r.messages[1]; len(r.messages) != 3*190 || !out.Derived || out.Epoch != 1 || out.Readings[0].Sensor != "m.score" {
			t.Errorf("%d messages, the second is %+v", len(r.messages), out)
		}
		r.expect("d model: m+", "d health: r0+", "d model: m", "d health: r0")
		return fmt.Sprint(r.messages)
	}
	if run(true) != run(false) {
		t.Error("restarts change the outputs")
	}
}

func TestFullResolutionAroundAnAnomaly(t *testing.T) {
	cfg := reducing()
	cfg.Reduce.FullResolution.Before.Duration, cfg.Reduce.FullResolution.After.Duration = 3*time.Second, 2*time.Second
	r := newRig(t, cfg, analytics(t, high))
	for i := 1; i < 40; i++ {
		x := map[int]float64{10: 101, 11: 101, 16: 101, 30: 101}[i]
		r.send("d", x)
		r.restart()
		r.process(message("d", r.now, x)) // a retransmission
	}
	var got []int64
	for _, m := range r.messages {
		got = append(got, (m.Time-start)/second)
	}
	if want := "[1 7 8 9 10 11 12 13 14 15 16 17 18 19 27 28 29 30 31 32 33]"; fmt.Sprint(got) != want {
		t.Errorf("got the seconds %v, want %s", got, want)
	}
}

type discard struct{}

func (discard) Message(*edgeproto.Message) {}
func (discard) Alert(*edge.Alert)          {}

func TestMemoryOf500Devices(t *testing.T) {
	const rounds = 300
	var before, after runtime.MemStats
	messages, random := make([]edgeproto.Message, 500), rand.New(rand.NewPCG(1, 1))
	for i := range messages {
		messages[i] = message(fmt.Sprint("device-", i), 0, 0, 0, 0, 0)
	}
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&before)
	r := newRig(t, reducing(), analytics(t, high))
	for range rounds {
		for part := range slices.Chunk(messages, 10) {
			r.now += second / 100
			for i := range part {
				part[i].Time, part[i].Readings = r.now, part[i].Readings[:4]
				for k := range part[i].Readings {
					part[i].Readings[k].Sensor, part[i].Readings[k].Value.Mantissa = sensors[k], 2000+int64(100*random.NormFloat64())
				}
			}
			if r.Process(r.now, 1, part, discard{}); r.Due() != 0 && r.Due() < r.now+50*second {
				t.Fatal("a tick is due although all devices report")
			}
		}
	}
	runtime.GC()
	runtime.ReadMemStats(&after)
	live, garbage := int64(after.HeapAlloc-before.HeapAlloc), (after.TotalAlloc-before.TotalAlloc)/uint64(rounds*len(messages))
	t.Logf("%d bytes live, %d allocated per message, snapshot of %d", live, garbage, len(r.snapshot()))
	if runtime.KeepAlive(messages); live > 2_800_000 || garbage > 400 {
		t.Error("the budget is exceeded")
	}
	out := &limitedWriter{room: math.MaxInt}
	check(t, r.Snapshot(out))
	if size := math.MaxInt - out.room; out.largest > size/2 {
		t.Errorf("a snapshot of %d bytes was written with %d at once", size, out.largest)
	}
}

// limitedWriter fails like a disk that has only so much room.
type limitedWriter struct{ room, largest int }

func (w *limitedWriter) Write(b []byte) (int, error) {
	if w.largest = max(w.largest, len(b)); len(b) > w.room {
		return 0, syscall.ENOSPC
	}
	w.room -= len(b)
	return len(b), nil
}

func TestSnapshotOnAFullDiskFailsAndKeepsTheState(t *testing.T) {
	r := newRig(t, reducing(), analytics(t, high))
	for i := range 300 {
		r.send(fmt.Sprint("device-", i), 1, 2)
	}
	want := r.snapshot()
	for room := 0; room < len(want); room += len(want) / 7 {
		if err := r.Snapshot(&limitedWriter{room: room}); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("with room for %d of %d bytes: got %v", room, len(want), err)
		}
	}
	if !slices.Equal(r.snapshot(), want) {
		t.Error("failed snapshots have changed the state")
	}
}

func FuzzRestore(f *testing.F) {
	a := analytics(f, high)
	a.Models = []edgeproto.Model{trained(f)}
	r := newRig(f, reducing(), a)
	for _, x := range []float64{0, 1, 101} {
		r.send("d", x, 0)
		snapshot := r.snapshot()
		f.Add(snapshot)
		f.Add(snapshot[:len(snapshot)-9])
	}
	f.Fuzz(func(t *testing.T, snapshot []byte) {
		r := newRig(t, DefaultConfig(), edgeproto.Analytics{})
		if before := r.snapshot(); r.Restore(snapshot) != nil && !slices.Equal(before, r.snapshot()) {
			t.Error("a failed restore has changed the state")
		}
	})
}

func TestThresholdsAndSchedulesNeedNoReading(t *testing.T) {
	a := analytics(t, rules.Spec{Version: rules.CurrentVersion, Condition: "a > shadow.desired.limit + attributes.margin", Schedule: "08:01-08:05"})
	a.ExtendedRules["newer"] = `{"version":99}`
	r := newRig(t, DefaultConfig(), a) // at 08:00 UTC
	r.send("d", 9)
	a.Devices = map[string]edgeproto.DeviceSettings{
		"d": {Attributes: map[string]string{"margin": "1"}, Shadow: map[string]string{"shadow.desired.limit": "7"}},
	}
	check(t, r.Configure(DefaultConfig(), a))
	r.restart()
	r.wait(30 * second)
	r.expect()
	r.wait(minute)
	if got := r.expect("d health: r0+")[0].Anomaly; got.Expected != 8 || got.Opened != start+minute {
		t.Errorf("the alert is %+v, want the threshold 8 at 08:01", got)
	}
	r.wait(5 * minute)
	r.expect("d health: r0")
}
