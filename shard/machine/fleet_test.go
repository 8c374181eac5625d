package machine

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/sluice-iot/sluice/api/v1/targetspec"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/shard/device/lifecycle"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/device/targets"
	"github.com/sluice-iot/sluice/telemetry"
)

func newFleetRig(t *testing.T) *rig {
	r := newRig(t)
	return r
}

func (r *rig) account(do credentials.Act, id string) {
	r.request(credentials.Request([]credentials.Change{{Do: do, Device: id, Credential: credentials.Credential{Shown: credentials.OfToken(id)}}}))
}

func (r *rig) inGroups(id, groups string) {
	r.request((&attributes.Put{Received: epoch2026, Device: id, Attributes: []telemetry.Attribute{{Key: telemetry.FleetGroup, Value: groups}}}).Request())
}

func (r *rig) stage(to lifecycle.Stage, ids ...string) []lifecycle.Result {
	r.tb.Helper()
	response, ok := r.request((&lifecycle.Change{To: to, Reason: "why", Devices: ids}).Request()).([]byte)
	all, err := lifecycle.ReadResults(response)
	if !ok || err != nil {
		r.tb.Fatalf("devices %v are not %v: %v", ids, to, err)
	}
	return all
}

// selected are the devices of a set, on which Walk and Selects have to agree.
func (r *rig) selected(set targetspec.Set) (ids []string) {
	r.tb.Helper()
	m, err := targets.Compile(set, r.now)
	if err != nil {
		r.tb.Fatal(err)
	}
	r.fleet.Each(&sync.Mutex{}, m, func(id string) { ids = append(ids, id) })
	for _, id := range slices.Concat(r.ids(), set.IDs, ids) {
		if r.fleet.Selects(m, id) != slices.Contains(ids, id) {
			r.tb.Fatalf("%v: a walk finds %v, and %s is selected: %v", set, ids, id, r.fleet.Selects(m, id))
		}
	}
	slices.Sort(ids)
	return ids
}

func (r *rig) openAnomalies() (out []string) {
	open := true
	for _, a := range r.listed(anomalies.Filter{Open: &open, To: 1 << 62, Limit: 10_000}) {
		out = append(out, a.Device+" "+a.Cause)
	}
	slices.Sort(out)
	return out
}

func TestTargetsAreTheUnionWithoutRetiredAndDeletedDevices(t *testing.T) {
	r := newFleetRig(t)
	for id, groups := range map[string]string{"both": "lamps, north", "lamp": "lamps", "old": "lamps", "paused": "north", "gone": "lamps"} {
		r.inGroups(id, groups)
	}
	r.account(credentials.Add, "registered")
	r.account(credentials.Add, "gone")
	r.account(credentials.Add, "lamp")
	told := message("teller", epoch2026)
	told.Attributes = []telemetry.Attribute{{Key: "group", Value: "lamps"}}
	r.block(message("lamp", epoch2026, 1), told)
	r.stage(lifecycle.Retired, "old")
	r.stage(lifecycle.Suspended, "paused")
	r.remove(epoch2026, false, "gone")
	for range 2 {
		for _, c := range []struct {
			set  targetspec.Set
			want string
		}{
			{targetspec.Set{Groups: []string{"lamps"}}, "both lamp"},
			{targetspec.Set{Groups: []string{"north", "lamps"}, IDs: []string{"lamp"}}, "both lamp paused"},
			{targetspec.Set{IDs: []string{"old", "gone", "unheard", "paused"}}, "paused unheard"},
			{targetspec.Set{Where: `id like "*"`}, "both lamp paused registered teller"},
			{targetspec.Set{Where: `state = "made"`}, "both registered"},
			{targetspec.Set{Where: `state = "active"`, IDs: []string{"both"}}, "both lamp teller"},
			{targetspec.Set{Where: `state = "retired"`}, ""},
		} {
			if got := strings.Join(r.selected(c.set), " "); got != c.want {
				t.Errorf("%v selects %q, want %q", c.set, got, c.want)
			}
		}
		digest := r.digest()
		if r.Machine = restoreMachine(t, r.snapshotBytes()); r.digest() != digest {
			t.Fatal("the restored state differs")
		}
	}
}

func TestWalkMissesNobodyWhileDevicesSendTheirFirstMessages(t *testing.T) {
	r := newFleetRig(t)
	const n = 700
	name := func(i int) string { return fmt.Sprint("d", i) }
	set, seen := targetspec.Set{Where: `id like "d*"`}, map[string]bool{}
	for i := range n {
		r.account(credentials.Add, name(i))
		set.IDs = append(set.IDs, fmt.Sprint("named", i))
	}
	m, _ := targets.Compile(set, 0)
	for c, step := targets.Cursor(0), 0; c != targets.Done; step++ {
		visits := 0
		c = r.fleet.Walk(m, c, func(id string) { seen[id] = true; visits++ })
		if visits > 512 {
			t.Errorf("%d devices in one step", visits)
		}
		for i := step; i < n; i += 7 {
			r.block(message(name(i), epoch2026+int64(step), 1))
		}
	}
	if len(seen) != 2*n {
		t.Errorf("%d devices of %d were visited", len(seen), 2*n)
	}
}

func TestDeviceOutOfServiceRaisesNothingAndCannotConnect(t *testing.T) {
	r := newFleetRig(t)
	at, ids := epoch2026, []string{"disabled", "kept", "paused", "retired"}
	for range 40 {
		at += second
		for _, id := range ids {
			r.block(message(id, at, 1))
		}
	}
	seq := uint64(0)
	connects := func(id string) bool {
		seq++
		c := session.Connect{Client: id, Node: "n1", NodeEpoch: 1, Durable: true, Expiry: 1 << 50}
		_, before, _ := r.sessions.Connection(id)
		r.request(session.Request(session.AppendBatch(nil, "n1", 1, seq, [][]byte{c.Append(nil)})))
		_, epoch, _ := r.sessions.Connection(id)
		return epoch > before
	}
	connects("paused")
	connects("retired")
	r.account(credentials.Add, "disabled")
	r.entry(TimeEntry(at+600*second, epoch2026))
	if open := r.openAnomalies(); len(open) != len(ids) || r.fleet.Vitals("kept").SilentSince == 0 {
		t.Fatalf("open are %v", open)
	}
	r.account(credentials.Disable, "disabled")
	r.stage(lifecycle.Suspended, "paused")
	if res := r.stage(lifecycle.Retired, "retired", "retired", "nobody"); res[0].Node != "n1" || res[0].Outcome != lifecycle.Changed || res[1].Outcome != lifecycle.Unchanged || res[2].Outcome != lifecycle.Unknown {
		t.Errorf("results are %+v", res)
	}
	r.Machine = restoreMachine(t, r.snapshotBytes())
	r.entry(TimeEntry(at+700*second, epoch2026))
	if open := r.openAnomalies(); !slices.Equal(open, []string{"kept missing data"}) || r.Due(r.now, epoch2026) {
		t.Errorf("open are %v, and more is due: %v", open, r.Due(r.now, epoch2026))
	}
	if _, _, kept := r.sessions.Connection("retired"); kept || r.sessions.Counts().Sessions != 1 {
		t.Error("the retired device has to lose its session, and the suspended one to keep its own")
	}
	if connects("paused") || connects("retired") || r.credentials.Judge("paused", &credentials.Proof{Vouched: true}, at) != credentials.Refused {
		t.Error("a device that is out of service gets in")
	}
	if state := r.fleet.Vitals("disabled").State; state != "suspended" || len(r.Leaving()) != 3 {
		t.Errorf("a disabled device is %s, and connections end of %v", state, r.Leaving())
	}
	r.stage(lifecycle.Active, ids...)
	if !connects("paused") || !connects("retired") || len(r.selected(targetspec.Set{Where: `state = "active"`})) != len(ids) || len(r.Leaving()) > 0 || !r.lifecycle.Empty() {
		t.Error("not all are back in service")
	}
	r.stage(lifecycle.Retired, "kept", "paused")
	r.remove(r.now, false, "kept")
	if r.lifecycle.Barred("kept") || !r.lifecycle.Barred("paused") {
		t.Error("a deletion has to take the state of that device along, and no other")
	}
}

func TestVitalsKnowDevicesWhoseAnomalyIsThatOfTheirModel(t *testing.T) {
	r := newRigAt(t, feature.Alerting-1)
	const devices = 30
	at := epoch2026
	for step := range 601 {
		at += 60 * second
		var ms []telemetry.Message
		for i := range devices {
			x := 20 + float64((step+31*i)*7919%13)/10
			if step == 600 && i > 0 {
				x += 70
			}
			m := message(fmt.Sprint("d", i), at, x)
			m.Attributes = []telemetry.Attribute{{Key: "firmware_version", Value: "2.0"}, {Key: "model", Value: "m1"}}
			ms = append(ms, m)
		}
		r.block(ms...)
	}
	if open := r.openAnomalies(); len(open) != 1 {
		t.Fatalf("open are %v, want that of the model", open)
	}
	for i := range devices {
		want := targets.Vitals{ID: fmt.Sprint("d", i), Known: true, State: "active", LastSeen: at + 5_000, Gap: 60 * second, Model: "m1", Firmware: "2.0"}
		if i > 0 {
			want.Anomalous, want.AnomalousSince = true, at
		}
		if got := r.fleet.Vitals(want.ID); got != want {
			t.Errorf("got  %+v\nwant %+v", got, want)
		}
	}
}
