package machine

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// newBudgetRig has the device "known" with the sensor "a", and then the given ceilings.
func newBudgetRig(t *testing.T, fleet, queues int64) *rig {
	r := newRig(t)
	r.block(ruleMessage("known", epoch2026, "a", 1))
	if answer := r.request(Limit([...]int64{fleet, queues})); !done(answer) {
		t.Fatal(answer)
	}
	return r
}

func withAttributes(m telemetry.Message, from, to int) telemetry.Message {
	for i := from; i < to; i++ {
		m.Attributes = append(m.Attributes, telemetry.Attribute{Key: fmt.Sprint("key-", i), Value: "x"})
	}
	return m
}

func TestExhaustedBudgetRefusesOnlyGrowth(t *testing.T) {
	at := epoch2026 + second
	data := encode(t, block.Header{Origin: "n1", Epoch: 1, Seq: 1, Shard: 3},
		ruleMessage("new", at, "a", 2),
		ruleMessage("known", at, "a", 3),
		ruleMessage("known", at, "b", 4),
		ruleMessage("known", at, "mode", "on"),
		withAttributes(ruleMessage("known", at, "a", 5), 0, 1))
	want := []telemetry.Outcome{telemetry.Refused, telemetry.Applied, telemetry.Refused, telemetry.Refused, telemetry.Refused}

	direct, screened := newBudgetRig(t, 0, 0), newBudgetRig(t, 0, 0)
	proposed := screened.Screen(data)
	var b block.Block
	if err := b.Decode(proposed); err != nil || len(b.Readings) != 1 || slices.Contains(b.Devices, "new") {
		t.Errorf("the proposed block has %d readings of %q, want 1 of the known device: %v", len(b.Readings), b.Devices, err)
	}
	screened.request(Unlimit()) // a placeholder stays refused
	for r, entry := range map[*rig][]byte{direct: data, screened: proposed} {
		if got := r.entry(entry).(readings.Result).Outcomes; !slices.Equal(got, want) {
			t.Errorf("screened %v: outcomes %v, want %v", r == screened, got, want)
		}
		if rows := r.rowsOf(t); len(rows) != 2 || r.devices.Count() != 1 || len(r.devices.Names()) != 1 {
			t.Errorf("screened %v: rows %q, devices %q, names %q", r == screened, rows, r.ids(), r.devices.Names())
		}
	}
}

func TestRetryOfARefusedMessageIsNoDuplicate(t *testing.T) {
	r := newBudgetRig(t, 0, 0)
	m := untimed("new", epoch2026, 1)
	m.Dup = telemetry.DupKey{1}
	first := outcomeOf(r.block(m))
	r.request(Unlimit())
	m.Retry = true
	if retry := outcomeOf(r.block(m)); first != telemetry.Refused || retry != telemetry.Applied {
		t.Errorf("outcomes %v and %v, want refused and applied", first, retry)
	}
}

func TestBudgetEndsAtTheSameMessageAfterASnapshot(t *testing.T) {
	r := newBudgetRig(t, 10*(device.DeviceBytes+device.SeriesBytes), 1<<20)
	var flood []telemetry.Message
	for i := range 50 {
		flood = append(flood, ruleMessage(fmt.Sprint("d", i), epoch2026, "a", 1))
	}
	r.block(flood[:4]...)
	replica := restoreMachine(t, r.snapshotBytes())
	r.block(flood[4:]...)
	replica.apply(r.next, 1, r.log[r.next])
	if r.devices.Count() != 11 || replica.digest() != r.digest() {
		t.Errorf("%d and %d devices, want equal replicas with 11", r.devices.Count(), replica.devices.Count())
	}
}

func TestDivertedMessagesDisplaceNothingInQuarantine(t *testing.T) {
	r := newBudgetRig(t, 0, 1<<30)
	m := telemetry.Message{Device: "new", Received: epoch2026, Reason: telemetry.ReasonNoMemory, Payload: make([]byte, 1<<20)}
	outcomes := map[telemetry.Outcome]int{}
	for range 20 {
		outcomes[outcomeOf(r.block(m))]++
	}
	if kept := r.QuarantinedFor(m.Reason); kept != 15 || outcomes[telemetry.Quarantined] != kept || outcomes[telemetry.Refused] != 5 {
		t.Errorf("outcomes %v with %d kept, want 15 kept and 5 refused", outcomes, kept)
	}
}

func TestExhaustedBudgetRefusesRequests(t *testing.T) {
	r := newBudgetRig(t, 0, 0)
	for name, request := range map[string][]byte{
		"attributes of a new device": putOf(1, "new").Request(),
		"new attribute":              putOf(2, "known", "x").Request(),
		"registration":               credentials.Request([]credentials.Change{{Do: credentials.Add, Device: "new"}}),
	} {
		if err, _ := r.request(request).(error); !errors.Is(err, device.ErrNoMemory) {
			t.Errorf("%s: %v, want %v", name, err, device.ErrNoMemory)
		}
	}
	for i, want := range [][]commandstate.Outcome{{commandstate.Created, commandstate.NoMemory}, {commandstate.NoMemory, commandstate.NoMemory}} {
		spec := &commandstate.Spec{ID: fmt.Sprint("c", i), Name: "stop"}
		response, _ := r.request(commandstate.Send(spec, time.Minute, []string{"known", "new"})).([]byte)
		if got, _, err := commandstate.ReadSent(response); !slices.Equal(got, want) {
			t.Errorf("command %d: outcomes %v, want %v: %v", i, got, want, err)
		}
	}
}

func TestIgnoredAttributeNamesTakeNoMemoryAndAreReported(t *testing.T) {
	r := newRig(t)
	for i := range 10 {
		r.block(withAttributes(ruleMessage("bad", epoch2026+int64(i), "a", i), 100*i, 100*i+100))
	}
	if got := len(r.devices.Names()); got != telemetry.AttributesMax+1 || r.quarantined() != 1 {
		t.Errorf("%d names and %d notes, want %d and 1", got, r.quarantined(), telemetry.AttributesMax+1)
	}
}

func TestCompactingNamesChangesNothingVisible(t *testing.T) {
	r := newRig(t)
	r.cfg.History = true
	r.entry(FeatureEntry(FeatureLevel))
	r.request(rules.Request(map[string]string{"r": compileRule(t, "r", rules.Spec{Condition: "temperature < 0"}).Text}))
	r.block(withAttributes(ruleMessage("bad", epoch2026, "junk", 1), 0, 256))
	wide := []any{"battery", 80, "temperature", 5}
	for i := range 20 {
		wide = append(wide, fmt.Sprint("s", i), i)
	}
	r.block(ruleMessage("good", epoch2026, wide...))
	r.put(putOf(1, "good", "x", "y"))
	r.put(putOf(2, "good", "x")) // only the pending history still needs k1
	r.request(anomalies.Measures(anomalies.Range{Sensor: "unreported", Max: 1}, true))
	if r.NamesDue() {
		t.Fatal("compaction is due before the deletion")
	}
	r.remove(epoch2026, false, "bad")
	visible := func() string {
		_, ranges := r.Settings()
		return asJSON([]any{r.device("good"), r.life("good", epoch2026), ranges, r.changesOf(t)})
	}
	before := visible()
	if !r.NamesDue() || !done(r.request(CompactNames())) {
		t.Fatal("no compaction after the deletion")
	}
	if names := r.devices.Names(); len(names) != 24 {
		t.Errorf("names %q, want 24", names)
	}
	if after := visible(); after != before || !strings.Contains(after, "Attribute:k1") {
		t.Errorf("after the compaction:\n%s\nwant:\n%s", after, before)
	}
	replica := restoreMachine(t, r.snapshotBytes()) // it has no stale caches
	r.block(ruleMessage("good", epoch2026+600*second, "s19", 1, "temperature", -40, "battery", 70))
	replica.apply(r.next, 1, r.log[r.next])
	if replica.digest() != r.digest() {
		t.Error("a restored replica differs after the next message")
	}
}

func TestExpiredRetainedMessagesAreFreed(t *testing.T) {
	r := newBudgetRig(t, 1<<20, 1<<20)
	var ops [][]byte
	for _, expires := range []int64{0, epoch2026, epoch2026 + 1} {
		m := &session.Message{Topic: fmt.Sprint(expires), Payload: []byte("x"), Expires: expires}
		ops = append(ops, session.AppendMessage(nil, m, nil, session.Key{}, true))
	}
	r.request(session.Request(session.AppendBatch(nil, "", 0, 0, ops)))
	due := r.sessions.Kept().HasExpired(epoch2026)
	r.entry(device.Stamp(ExpireRetained(), epoch2026))
	if left := r.sessions.Counts().Retained; !due || left != 2 || r.sessions.Kept().HasExpired(epoch2026) {
		t.Errorf("due %v with %d messages left, want true and 2 that have not expired", due, left)
	}
}
