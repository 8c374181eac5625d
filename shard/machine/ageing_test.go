package machine

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/memory"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/shard/device/lifecycle"
	"github.com/sluice-iot/sluice/telemetry"
)

const monthMicros = int64(30 * 24 * time.Hour / time.Microsecond)

// checkRestored fails unless a replica from either kind of snapshot is equal, also after the next message.
func (r *rig) checkRestored(t *testing.T, next telemetry.Message) {
	t.Helper()
	replicas := []*Machine{restoreMachine(t, r.snapshotBytes()), restoreMachine(t, checkpointOf(t, r.Machine))}
	r.block(next)
	for i, replica := range replicas {
		if replica.apply(r.next, 1, r.log[r.next]); replica.digest() != r.digest() {
			t.Errorf("replica %d differs", i)
		}
	}
}

func TestEveryComponentNamesItsEndAndOwners(t *testing.T) {
	r := newRig(t)
	r.block(ruleMessage("small", epoch2026, "a", 1), ruleMessage("large", epoch2026, "a", 1, "b", 2))
	r.account(credentials.Add, "small")
	for _, c := range r.components {
		if c.Ending() == "" || c.UnchargedBytes() < 0 {
			t.Errorf("%s ends %q and has %d uncharged bytes", c.Name, c.Ending(), c.UnchargedBytes())
		}
		c.Holdings(&sync.Mutex{})
	}
	var usage memory.Usage
	r.AddUsage(&usage)
	owners := map[string]string{}
	for _, h := range usage.Holdings() {
		owners[h.Kind] = h.Largest().Name
	}
	if owners["devices"] != "large" || owners["credentials"] != "small" {
		t.Errorf("largest owners %v, want large for the devices and small for the credentials", owners)
	}
	before := r.Charged()
	if r.stage(lifecycle.Suspended, "large"); r.Charged() <= before {
		t.Error("a suspended device was not charged")
	}
}

func TestQuotasAreReplicatedFromLevel22(t *testing.T) {
	quota := device.Quota{Limited: true, Ceiling: 1000, Closed: true, Prefix: "viewer-"}
	if done(newRigAt(t, feature.Version12).request(SetQuota(device.OfflineSessions, quota))) {
		t.Error("level 21 has accepted a quota")
	}
	r := newRig(t)
	r.request(Limit([...]int64{5, 6}))
	r.request(SetQuota(device.OfflineSessions, quota))
	r.request(Unlimit())
	if got := restoreMachine(t, r.snapshotBytes()).Budget(); got.Limited || got.Quotas[device.OfflineSessions] != quota {
		t.Errorf("restored %+v, want only the quota %+v", got, quota)
	}
	r.checkRestored(t, ruleMessage("d", epoch2026, "a", 1))
}

func TestIdleWindowsMakeRoomAndRepeatsAreLookedUp(t *testing.T) {
	r := newRig(t)
	for i := range int64(20) {
		r.block(ruleMessage("idle", epoch2026+i*second, "a", int(i)), ruleMessage("busy", epoch2026+2*monthMicros+i*second, "a", int(i)))
	}
	r.request(r.ReleaseIdle(epoch2026 + monthMicros))
	idle, _ := r.devices.Find("idle")
	busy, _ := r.devices.Find("busy")
	if r.readings.WindowBytes(idle) != 0 || r.readings.WindowBytes(busy) == 0 || r.ReleaseIdle(epoch2026+monthMicros) != nil {
		t.Errorf("the idle and the busy window have %d and %d bytes", r.readings.WindowBytes(idle), r.readings.WindowBytes(busy))
	}
	if got, want := r.readings.Newest(idle), epoch2026+19*second; got != want || len(r.device("idle").Latest) != 1 || !r.device("idle").Life.HasSent {
		t.Errorf("repeats up to %d are looked for in the store, want %d; the device is %+v", got, want, r.device("idle"))
	}
	r.checkRestored(t, ruleMessage("idle", epoch2026+3*monthMicros, "a", 1))
}

func (r *rig) silent(t *testing.T, q SilentQuery) (page SilentPage) {
	response, err := r.Query(BudgetKind, q.Question())
	if err == nil {
		err = json.Unmarshal(response, &page)
	}
	if err != nil {
		t.Fatal(err)
	}
	return page
}

func TestForgettingChecksTheSilenceAgain(t *testing.T) {
	r := newRig(t)
	for _, id := range []string{"gone", "returns", "registered", "retired"} {
		r.block(ruleMessage(id, epoch2026, "a", 1))
	}
	r.inGroups("planned", "north")
	r.account(credentials.Add, "registered")
	r.stage(lifecycle.Retired, "retired")
	q := SilentQuery{Before: epoch2026 + monthMicros, Age: monthMicros}
	page := r.silent(t, q)
	if want := []string{"gone", "returns"}; !slices.Equal(page.Devices, want) {
		t.Fatalf("silent devices %q, want %q", page.Devices, want)
	}
	r.block(ruleMessage("returns", epoch2026+2*monthMicros, "a", 1))
	r.request(ForgetSilent(q, page.Silent))
	if ids := r.ids(); slices.Contains(ids, "gone") || len(ids) != 4 || !r.departed.Empty() {
		t.Errorf("devices %q with the records %v, want all but one and no record", ids, r.departed.All())
	}
	r.checkRestored(t, ruleMessage("gone", epoch2026+2*monthMicros, "a", 1))
}

func TestSilentSeriesMakeRoomInAFullDevice(t *testing.T) {
	r := newRig(t)
	for part := range device.SeriesMax / telemetry.SensorsMax {
		var pairs []any
		for i := range telemetry.SensorsMax {
			pairs = append(pairs, fmt.Sprint("s", part*telemetry.SensorsMax+i), 1)
		}
		r.block(ruleMessage("full", epoch2026+int64(part), pairs...))
	}
	later := epoch2026 + 2*monthMicros
	r.block(ruleMessage("other", epoch2026, "old", 1), ruleMessage("other", later, "new", 1), ruleMessage("full", later, "s7", 1, "s9", 1, "new", 1))
	q := SilentQuery{Before: later - monthMicros, Age: monthMicros, OnlyFull: true}
	page := r.silent(t, q)
	if len(page.Series) != 1 || len(page.Series[0].Sensors) != device.SeriesMax-2 {
		t.Fatalf("%d devices have silent series, want all but two of the full one", len(page.Series))
	}
	page.Series[0].Sensors = page.Series[0].Sensors[20:] // the store has readings of these
	r.request(ForgetSilent(q, page.Silent))
	r.checkRestored(t, ruleMessage("full", later+second, "new", 2, "s7", 2, "s100", 2))
	if got := len(r.device("full").Latest); got != 24 {
		t.Errorf("%d latest values, want 22 kept and 2 new ones", got)
	}
}

func TestDeletedJobCallsForASnapshotAndReplayKeepsNoNotices(t *testing.T) {
	r := newRig(t)
	plan := &jobstate.Plan{Number: 1, Define: &jobstate.Definition{ID: "a", Document: "{}"}, Control: jobstate.Control{Revision: 1}}
	for i := range 8000 {
		plan.Define.Targets.IDs = append(plan.Define.Targets.IDs, fmt.Sprintf("d%04d", i))
	}
	follow := func(replayed bool) (notices int) {
		for range 40 {
			r.next++
			_, effects := r.Apply([]Entry{{Index: r.next, Term: 1, Data: device.Stamp(plan.Request(), epoch2026), Replayed: replayed}}, make([]any, 1))
			notices += len(effects.Notices)
			plan.Define = nil
		}
		return notices
	}
	follow(true)
	plan.Control = jobstate.Control{Revision: 2, Granted: 8000}
	if notices := follow(true); notices != 0 || r.Shrunk() {
		t.Errorf("the replay has left %d notices; shrunk: %v", notices, r.Shrunk())
	}
	plan.Control = jobstate.Control{Revision: 3, Stop: jobstate.Delete}
	if notices := follow(false); notices == 0 || !r.Shrunk() {
		t.Errorf("the deletion has brought %d notices; shrunk: %v", notices, r.Shrunk())
	}
	if r.Checkpoint(0).Release(); r.Shrunk() {
		t.Error("another snapshot is due")
	}
}
