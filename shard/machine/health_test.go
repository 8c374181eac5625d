package machine

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/v1/targetspec"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/shard/device/health"
	"github.com/sluice-iot/sluice/shard/device/lifecycle"
	"github.com/sluice-iot/sluice/telemetry"
)

const hour = 3600 * second

func reading(id string, at int64, sensor string, x float64) telemetry.Message {
	m := message(id, at)
	m.Readings = []telemetry.Reading{{Sensor: sensor, Value: telemetry.FloatValue(x)}}
	return m
}

func (r *rig) life(id string, now int64) *Life {
	x := subject{s: r.state}
	x.find(id)
	return x.life(now)
}

// look is what a leader does at a time; it reports whether there was anything to record.
func (r *rig) look(w *health.Watch, rules *health.Rules, at int64) bool {
	request := r.LookAtHealth(w, rules, time.UnixMicro(at), at)
	if request != nil {
		for range 2 { // its response may be lost
			r.entry(device.Stamp(request, at))
		}
	}
	return request != nil
}

func TestTrendsOfSensorsAndAttributesSurviveSnapshots(t *testing.T) {
	r, at := newFleetRig(t), epoch2026
	say := func(battery, signal float64) {
		at += hour
		m := reading("a", at, "Battery_Level", battery)
		m.Readings = append(m.Readings, telemetry.Reading{Sensor: "vbat", Value: telemetry.FloatValue(3)})
		m.Attributes = []telemetry.Attribute{{Key: "signal_strength", Value: fmt.Sprint(signal, " dBm")}}
		r.block(m, reading("b", at, "wifi.RSSI", -50), reading("plain", at, "temperature", 20))
	}
	for h := range 24 {
		say(60-float64(h)/12, -60-float64(h)/8)
	}
	before, snapshot := r.digest(), r.Snapshot()
	from := r.next
	for h := 24; h <= 48; h++ {
		say(60-float64(h)/12, -60-float64(h)/8)
	}
	var b strings.Builder
	if _, err := snapshot.Write(&b); err != nil {
		t.Fatal(err)
	}
	snapshot.Release()
	other := restoredOn(t, []byte(b.String()), r.log)
	if other.digest() != before {
		t.Error("a snapshot has what came after it")
	}
	for i := from + 1; i <= r.next; i++ {
		other.apply(i, 1, r.log[i])
	}
	if other.digest() != r.digest() {
		t.Error("a restored replica goes another way")
	}
	a := r.life("a", at)
	if days, _ := a.Battery.Days(); a.Battery.Value != 56 || math.Abs(a.Battery.Trend+2) > 0.02 || math.Abs(days-28) > 0.5 || math.Abs(a.Signal.Trend+3) > 0.03 {
		t.Errorf("battery %+v with %v days, signal %+v", a.Battery, days, a.Signal)
	}
	r.now = at
	for where, want := range map[string]string{
		"battery_days < 30": "a", "signal_trend < -1": "a", "signal_trend = 0": "b", "signal < 0": "a b", "battery >= 0": "a", "rate > 0.99 and rate < 1.01": "a b plain",
	} {
		if got := strings.Join(r.selected(targetspec.Set{Where: where}), " "); got != want {
			t.Errorf("%s selects %q, want %q", where, got, want)
		}
	}
	if say(100, -66); r.life("a", at).Battery.HasTrend {
		t.Error("a new battery has the trend of the old one")
	}
	r.remove(at, false, "a")
	r.block(reading("next", at, "rssi", -1))
	if g := r.life("next", at).Signal; g.HasTrend {
		t.Errorf("the next device begins with %+v", g)
	}
}

func TestDevicesWithoutBatteryAndSignalHaveNoHealthState(t *testing.T) {
	r := newFleetRig(t)
	feedCalm(r, "plain", epoch2026, 50, 2)
	earlier := newRigAt(t, 0)
	earlier.block(reading("a", epoch2026, "battery", 1))
	if !r.health.Empty() || !earlier.health.Empty() {
		t.Error("there is state without such a sensor, or before the feature level")
	}
}

func TestRateFollowsTheDeviceAndFallsInSilence(t *testing.T) {
	r, at := newFleetRig(t), epoch2026
	for _, every := range []int64{10 * second, second, 600 * second} {
		for range 200 {
			at += every
			r.block(message("d", at, 1))
		}
		if got, want := *r.life("d", at+every/2).Rate, float64(hour/every); math.Abs(got-want) > want/100 {
			t.Errorf("the rate is %v, want %v", got, want)
		}
	}
	if got := *r.life("d", at+63*600*second).Rate; math.Abs(got-3) > 0.1 {
		t.Errorf("after a silence as long as the window the rate is %v, want half of 6", got)
	}
}

func TestRateOfADeviceThatSendsBatchesIsThatOfItsReadings(t *testing.T) {
	r := newFleetRig(t)
	for at := epoch2026; at < epoch2026+5*hour; at += hour {
		var ms []telemetry.Message
		for i := range int64(120) {
			ms = append(ms, message("d", at-(119-i)*30*second, 1))
			ms[i].Received = at
		}
		r.block(ms...)
		if got := *r.life("d", at+11*second).Rate; math.Abs(got-120) > 2 {
			t.Errorf("the rate is %v, want 120", got)
		}
	}
}

func TestRuleIsOneAnomalyWhileALevelHovers(t *testing.T) {
	r, at := newWatchRig(t), epoch2026
	w, rules := &health.Watch{}, &health.Rules{{Name: "low", Where: "battery < 20", Severity: 70, ClearAfter: 60}}
	step := func(x float64) {
		at += 10 * second
		r.block(reading("a", at, "batt", x), reading("full", at, "batt", 90), reading("retired", at, "batt", 1), reading("serviced", at, "batt", 1))
		r.stage(lifecycle.Retired, "retired")
		r.request(anomalies.Maintain("serviced", epoch2026+hour))
		r.look(w, rules, at)
	}
	for i := range 20 {
		if step(19.5 + float64(i%2)); i == 10 { // another leader
			r.Machine, w = restoreMachine(t, r.snapshotBytes()), &health.Watch{}
		}
	}
	all := r.listed(anomalies.Filter{To: 1 << 62, Limit: 10})
	if len(all) != 1 || all[0].Cause != "health: low" || all[0].Sensor != "batt" || all[0].Value != 19.5 || all[0].Closed != 0 {
		t.Fatalf("anomalies are %+v", all)
	}
	if got := r.selected(targetspec.Set{Where: "anomaly and severity = 70"}); !slices.Equal(got, []string{"a"}) || r.fleet.Vitals("a").Anomalous {
		t.Errorf("with an anomaly are %v; to a rollout it has to be none", got)
	}
	for range 6 {
		step(21)
	}
	if open := r.openAnomalies(); len(open) > 0 {
		t.Errorf("a minute later open are %v", open)
	}
	step(19)
	r.request(anomalies.Normal(r.device("a").Open[0].ID))
	if step(19); len(r.openAnomalies()) > 0 {
		t.Error("what an operator has closed is raised again")
	}
	none := &health.Rules{}
	if !w.Due(none, time.UnixMicro(at)) || !r.look(w, none, at) || r.look(w, none, at) || w.Due(none, time.UnixMicro(at+hour)) {
		t.Error("without rules a watch has to clean up once, and then to rest")
	}
}

func TestOneRuleCannotFillTheInbox(t *testing.T) {
	r := newWatchRig(t)
	var ms []telemetry.Message
	for i := range health.RaisedMax + 50 {
		ms = append(ms, reading(fmt.Sprint("d", i), epoch2026, "battery", 1))
	}
	r.block(ms...)
	w, rules := &health.Watch{}, &health.Rules{{Name: "away", Where: "last_seen < -1h", Severity: 60}}
	at := epoch2026 + 2*hour
	if !r.look(w, rules, at) || r.look(w, rules, at) || len(r.openAnomalies()) != health.RaisedMax {
		t.Fatalf("%d anomalies are open", len(r.openAnomalies()))
	}
	r.stage(lifecycle.Suspended, "d0")
	r.remove(at, true, "d1")
	if r.look(w, rules, at); len(r.openAnomalies()) != health.RaisedMax || slices.Contains(r.openAnomalies(), "d0 health: away") {
		t.Errorf("%d anomalies are open, want others in the place of those that have gone", len(r.openAnomalies()))
	}
	if r.look(w, &health.Rules{}, at); len(r.openAnomalies()) > 0 {
		t.Error("the anomalies of a rule that is removed stay open")
	}
}

func TestDeviceCannotKeepItselfOutOfAGroup(t *testing.T) {
	r := newFleetRig(t)
	regroup := func(was, group string, member bool) attributes.Status {
		p, err := attributes.Regroup("d", was, group, member, epoch2026)
		if err != nil {
			t.Fatal(err)
		}
		return r.put(&aPut{Put: *p}).Status
	}
	full := message("d", epoch2026, 1)
	for i := range telemetry.AttributesMax {
		full.Attributes = append(full.Attributes, telemetry.Attribute{Key: fmt.Sprintf("%c%03d", 'a'+i/10, i), Value: "x"})
	}
	r.block(full)
	if regroup("", "denied", true) != attributes.Stored || regroup("", "late", true) != attributes.Mismatch || regroup("denied", "second", true) != attributes.Stored {
		t.Error("a change has to depend on the groups, and on nothing else")
	}
	r.Machine = restoreMachine(t, r.snapshotBytes())
	if got := r.selected(targetspec.Set{Where: `group = "denied" and group = "second" and attributes.a000 = "x" and attributes.z255 = "x"`}); len(got) != 1 {
		t.Errorf("attributes are %v", r.device("d").Attributes)
	}
	regroup("denied,second", "denied", false)
	if regroup("second", "second", false); !slices.Equal(r.device("d").Attributes, full.Attributes) {
		t.Errorf("without groups the attributes are %v", r.device("d").Attributes)
	}
}

func TestDamagedFleetRequestsLeaveAStateThatRestores(t *testing.T) {
	r, rnd := newWatchRig(t), rand.New(rand.NewPCG(5, 6))
	r.block(reading("a", epoch2026, "battery", 1), reading("b", epoch2026, "rssi", 1))
	put, _ := attributes.Regroup("a", "", "g", true, epoch2026)
	good := [][]byte{
		r.LookAtHealth(&health.Watch{}, &health.Rules{{Name: "r", Where: "battery < 2", Severity: 1}}, time.Time{}, epoch2026),
		(&lifecycle.Change{To: lifecycle.Suspended, Reason: "r", Devices: []string{"b", "c"}}).Request(), put.Request(),
	}
	for i := range 3000 {
		b := slices.Clone(good[i%len(good)])
		b[3+rnd.IntN(len(b)-3)] = byte(rnd.Uint32() >> rnd.IntN(32))
		r.request(b[:len(b)-rnd.IntN(2)])
	}
	sections := unpacked(t, r.snapshotBytes())
	if restoreMachine(t, packed(t, sections)).digest() != r.digest() {
		t.Error("the restored state differs")
	}
}

// BenchmarkFleet is what one device of a shard adds to a look at all of them.
func BenchmarkFleet(b *testing.B) {
	const n = 15_625
	r := newRigAt(b, feature.Alerting-1)
	for i := range n {
		r.inGroups(fmt.Sprintf("sensor-%04d", i), "north,lamps")
		r.block(section3(i, 0))
		r.block(section3(i, 20))
	}
	query := func(request []byte) func() {
		return func() {
			if out, err := r.Query(Devices, request); err != nil || len(out) == 0 {
				b.Fatal(err)
			}
		}
	}
	lamps, rules := targetspec.Set{Groups: []string{"lamps"}}, &health.Rules{{Name: "r", Where: "battery < 20 or rate > 9000"}}
	for name, do := range map[string]func(){
		"targets": query(TargetsQuery(lamps, 0)), "vitals": query(VitalsQuery(lamps, 0)), "groups": query(CensusQuery()),
		"rule": func() { r.LookAtHealth(&health.Watch{}, rules, time.Time{}, epoch2026+hour) },
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				do()
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/n, "ns/device")
		})
	}
}
