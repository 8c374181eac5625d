package e2e

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/paho"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/jobspec"
	"github.com/sluice-iot/sluice/api/v1/targetspec"
)

const (
	ovenReadings = 560
	ovenSpike    = 450 // of oven-0
	ovenEvery    = 10 * time.Second

	// markup is text of a device that would be noticed if a page took it for anything else.
	markup = `</td><img src=x onerror="window.ran=1">'&amp;{{.}}\`
)

// shownFleet has the devices that testdata/console/devices.mjs and explore.mjs look at.
type shownFleet struct {
	t     *testing.T
	admin *client.Client
	now   time.Time
	ovens time.Time // when their readings end: always at one time of day, on which the detector depends
	lines []byte
}

func (f *shownFleet) add(device string, at time.Time, sensors, metadata map[string]any) {
	message := map[string]any{"device_id": device, "timestamp": at.UTC().Format(time.RFC3339Nano), "sensors": sensors}
	if metadata != nil {
		message["metadata"] = metadata
	}
	line, err := json.Marshal(message)
	f.must(err)
	f.lines = append(append(f.lines, line...), '\n')
}

func (f *shownFleet) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *shownFleet) publish() {
	f.t.Helper()
	counts, err := f.admin.Publish(f.t.Context(), f.lines, "")
	if f.lines = nil; err != nil || counts.Quarantined+counts.Refused > 0 {
		f.t.Errorf("publish: %+v, %v", counts, err)
	}
}

func (f *shownFleet) telemetry() {
	random := rand.New(rand.NewPCG(1, 2))
	for i := range ovenReadings {
		for oven := range 4 {
			heat := 180 + 2*float64(oven) + 6*math.Sin(float64(i)/70) + 0.5*random.NormFloat64()
			if oven == 0 && i == ovenSpike {
				heat += 25
			}
			f.add(fmt.Sprint("oven-", oven), f.ovens.Add(time.Duration(i-ovenReadings)*ovenEvery),
				map[string]any{"heat": math.Round(heat*100) / 100, "power": math.Round(2000 + 20*random.NormFloat64())},
				map[string]any{"model": "ov-2", "site": "Göteborg", "firmware_version": "1.4.2", "battery": 87, "signal_strength": -61})
		}
	}
	for i := range 120 {
		f.add(fmt.Sprintf("bulb-%03d", i), f.now, map[string]any{"battery": i, "on": i%2 == 0}, map[string]any{"site": [...]string{"Oslo", "Kiruna"}[i%2]})
	}
	for i := range 60 { // what breaks plots elsewhere
		at := f.now.Add(time.Duration(i-60)*time.Second).AddDate(-1, 0, 0)
		if i < 30 {
			at = at.Add(-5 * time.Minute)
		}
		f.add("odd:1@x", at, map[string]any{"constant": 5, "huge": 1.7e308 * float64(1-i%2*2), "meter": 123456789012 + i, "tiny": float64(i) * 1e-300, markup: i},
			map[string]any{markup: markup, "model": markup, "long": strings.Repeat("w", 200), "turned": "a\u202eb"})
	}
	for i, state := range []string{"off", "heat", markup, strings.Repeat("w", 128), "off", "cool"} {
		f.add("odd:1@x", f.now.Add(time.Duration(i-6)*time.Minute), map[string]any{"hvac": state}, nil)
	}
	f.add("odd:1@x", f.now, map[string]any{"once": 1}, nil)
	f.publish()
}

// wayDown gives the odd device and an oven a shadow, a command, a job and a credential.
func (f *shownFleet) wayDown() {
	ctx, text := f.t.Context(), func(s string) []byte { b, _ := json.Marshal(s); return b }
	for device, word := range map[string]string{"oven-0": "eco", "odd:1@x": markup} {
		_, err := f.admin.UpdateShadow(ctx, client.ShadowID{Device: device}, fmt.Appendf(nil, `{"state":{"desired":{"mode":%s},"reported":{"mode":"full"}}}`, text(word)), nil)
		f.must(err)
		_, err = f.admin.SendCommand(ctx, device, v1.CommandRequest{Name: "calibrate", CommandContent: v1.CommandContent{Text: word}})
		f.must(err)
		_, err = f.admin.Register(ctx, []v1.Registration{{Device: device, Token: true, Note: word}})
		f.must(err)
	}
	_, err := f.admin.Register(ctx, []v1.Registration{{Device: "oven-boxed", Token: true}})
	f.must(err)
	_, err = f.admin.CreateJob(ctx, jobspec.Spec{ID: "descale", Targets: targetspec.Set{IDs: []string{"oven-0"}}, Document: []byte(`{"operation":"descale"}`)})
	f.must(err)
}

func (f *shownFleet) findings() {
	_, err := f.admin.PostFindings(f.t.Context(),
		v1.Finding{Source: "forest", DeviceID: "oven-1", Sensor: "power", Opened: new(v1.Time(f.ovens.Add(-100 * ovenEvery).UnixMicro())), Severity: new(80.0), Cause: "unlike its history"},
		v1.Finding{Source: "forest", DeviceID: "odd:1@x", Sensor: markup, Opened: new(v1.Time(f.now.AddDate(-1, 0, 0).UnixMicro())), Severity: new(55.0), Cause: markup})
	f.must(err)
}

// bandIsTheShards compares what is plotted with what the shard has said when it raised the anomaly: to the last bit.
func (f *shownFleet) bandIsTheShards() {
	at := f.ovens.Add((ovenSpike - ovenReadings) * ovenEvery)
	for a, err := range f.admin.Alerts(f.t.Context(), client.AlertQuery{Device: "oven-0", OpenedFrom: at, To: at.Add(time.Second)}) {
		f.must(err)
		list, err := f.admin.Expected(f.t.Context(), client.ReadingsQuery{Device: a.DeviceID, Sensor: a.Sensor, From: at, Page: 5}, 2, "")
		f.must(err)
		if !slices.ContainsFunc(list.Readings, func(r v1.ExpectedReading) bool {
			return r.Time == a.Opened && r.Value == a.Value && r.Expected == a.Expected && r.Low == a.Low && r.High == a.High && r.Value > r.High
		}) {
			f.t.Errorf("the shard has said %+v, the plot gets %+v", a, list.Readings)
		}
		return
	}
	f.t.Fatal("the spike has raised no anomaly")
}

func newShownFleet(t *testing.T, cc *consoleCluster) *shownFleet {
	f := &shownFleet{t: t, admin: cc.admin, now: time.Now().Truncate(time.Second)}
	f.ovens = f.now.Truncate(24 * time.Hour).Add(-17*time.Hour - 275*time.Second)
	f.telemetry()
	return f
}

func consoleDevices(t *testing.T, cc *consoleCluster) {
	f := newShownFleet(t, cc)
	f.bandIsTheShards()
	f.wayDown()
	f.findings()
	if counts, _ := cc.admin.Publish(t.Context(), []byte(`{"device_id":"oven-0","timestamp":"<b>yesterday</b>","sensors":{"heat":1}}`), ""); counts.Quarantined != 1 {
		t.Fatalf("a message without a time: %+v", counts)
	}
	oven := dialMQTT(t, cc.Nodes()[1], mqttOptions{id: "oven-2", clean: true, brief: true})
	if _, err := oven.Publish(t.Context(), &paho.Publish{Topic: "devices/oven-2/<b>telemtry</b>", QoS: 1, Payload: []byte("{}")}); err != nil {
		t.Fatal(err)
	}
	cc.browse(t, "devices.mjs", func(string) {
		f.add("oven-3", f.ovens, map[string]any{"heat": 191.25, "power": 2001}, nil)
		f.publish()
	})
	t.Run("explore", func(t *testing.T) { cc.browse(t, "explore.mjs", nil) })
	t.Run("plots", func(t *testing.T) { cc.browse(t, "plots.mjs", nil) })
}
