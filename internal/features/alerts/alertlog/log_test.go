package alertlog

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

// rig is a log whose anomalies are a map. The device "cold" is in the group freezers.
type rig struct {
	*Log
	t        *testing.T
	at       device.At
	open     map[string]*telemetry.Anomaly
	evicting bool
	outbox   []anomalies.Event
	received int64
}

func newRig(t *testing.T, receivers ...string) *rig {
	r := &rig{t: t, open: map[string]*telemetry.Anomaly{}}
	r.Log = r.blank()
	r.request(SetReceivers(receivers))
	return r
}

func (r *rig) blank() *Log {
	return New(r, func(id string) (string, int64) { return map[string]string{"cold": "north, freezers"}[id], r.received })
}

func (r *rig) Announced(yield func(*telemetry.Anomaly) bool) {
	for _, a := range r.open {
		if !yield(a) {
			return
		}
	}
}

func (r *rig) Evicting() bool { return r.evicting }

func (r *rig) TakeOutbox() []anomalies.Event {
	events := r.outbox
	r.outbox = nil
	return events
}

func (r *rig) next() device.At {
	r.at.Index++
	r.at.Now += 10
	return r.at
}

// request applies a request, and continues from a snapshot.
func (r *rig) request(request []byte) {
	r.t.Helper()
	if _, err := r.Apply(r.next(), request[3:]); err != nil {
		r.t.Fatal(err)
	}
	var snapshot bytes.Buffer
	v, version := r.View(nil, r.at.Level)
	if err := v.Write(device.Writer{W: &snapshot}); err != nil {
		r.t.Fatal(err)
	}
	r.Log = r.blank()
	if err := r.Restore(version, device.Reader{R: &snapshot}); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) raise(id, dev string, severity float64) {
	r.open[id] = &telemetry.Anomaly{ID: id, Device: dev, Cause: "health: warm", Severity: severity, Value: 7}
	r.Observe(r.next(), r.open[id], anomaly.Opened)
}

func (r *rig) update(id string, change func(*telemetry.Anomaly)) {
	change(r.open[id])
	r.Observe(r.next(), r.open[id], anomaly.Updated)
}

func (r *rig) close(id string) {
	r.open[id].Closed = 1
	r.Observe(r.next(), r.open[id], anomaly.Closed)
	delete(r.open, id)
}

// deliver records everything that is due, which must be want: "+id" fires, "-id" resolves, and so on.
func (r *rig) deliver(q Query, want ...string) []Item {
	r.t.Helper()
	q.Now = r.at.Now
	request, _ := json.Marshal(q)
	response, err := r.Query(new(sync.Mutex), request)
	if err != nil {
		r.t.Fatal(err)
	}
	result, err := ReadResult(response)
	var got []string
	for _, item := range result.Items {
		prefix := map[Action]string{Send: "-", Skip: "skip ", Abandon: "abandon "}[item.Action]
		if item.Ended == 0 {
			prefix = "+"
		}
		got = append(got, prefix+item.ID)
	}
	if err != nil || !slices.Equal(got, want) {
		r.t.Fatalf("due for %s: %q, %v; want %q", q.Receiver, got, err, want)
	}
	r.request(Record(q.Receiver, q.Now, result.Items))
	return result.Items
}

func TestReceiversProgressIndependently(t *testing.T) {
	r, fast, slow := newRig(t, "fast", "slow"), Query{Receiver: "fast"}, Query{Receiver: "slow"}
	r.raise("a", "d", 50)
	r.deliver(fast, "+a")
	r.update("a", func(a *telemetry.Anomaly) { a.Severity = 60 })
	r.deliver(fast)
	r.update("a", func(a *telemetry.Anomaly) { a.Severity = 80 })
	r.deliver(fast, "+a")
	r.close("a")
	r.deliver(fast, "-a")
	r.deliver(fast)
	r.raise("b", "d", 50)
	r.request(SetReceivers([]string{"fast", "slow", "new"}))
	r.deliver(Query{Receiver: "new"}, "+b")
	r.deliver(slow, "-a", "+b")
	if r.byID.Len() != 1 || r.closed != 0 {
		t.Errorf("%d alerts remain, %d closed", r.byID.Len(), r.closed)
	}
	r.close("b")
	slow.Expired = math.MaxInt64
	r.deliver(slow, "abandon b")
	if r.request(SetReceivers(nil)); !r.Empty() {
		t.Error("the log is not empty without receivers")
	}
}

func TestTheFirstReceiverGetsOpenAlerts(t *testing.T) {
	r := newRig(t)
	r.raise("a", "d", 50)
	r.raise("b", "d", 50)
	r.close("b")
	r.request(SetReceivers([]string{"ops"}))
	r.deliver(Query{Receiver: "ops"}, "+a")
}

func TestSilencesDelayAlertsButNotTheirResolution(t *testing.T) {
	r, q := newRig(t, "ops"), Query{Receiver: "ops"}
	r.raise("before", "cold", 50)
	r.deliver(q, "+before")
	q.Silences = []Matcher{{Groups: []string{"free*"}, Rules: []string{"warm"}}}
	r.raise("brief", "cold", 50)
	r.raise("lasting", "cold", 50)
	r.raise("other", "d", 50)
	r.close("before")
	r.close("brief")
	r.deliver(q, "skip brief", "-before", "+other")
	r.deliver(Query{Receiver: "ops"}, "+lasting")
}

func TestRoutes(t *testing.T) {
	r, q := newRig(t, "ops"), Query{Receiver: "ops", Route: Matcher{Groups: []string{"freezers"}, SeverityMin: 75}}
	r.raise("mild", "cold", 50)
	r.raise("elsewhere", "d", 90)
	r.raise("fleet", "model:x1", 90)
	r.deliver(q, "+fleet")
	r.update("mild", func(a *telemetry.Anomaly) { a.Severity = 75 })
	r.deliver(q, "+mild")
}

func TestAcknowledgementStopsRepeatsUnlessTheReceiverExpiresAlerts(t *testing.T) {
	r, mail, am := newRig(t, "mail", "am"), Query{Receiver: "mail", Repeat: 1000}, Query{Receiver: "am", Repeat: 1000, KeepAlive: true}
	r.raise("a", "d", 50)
	r.deliver(mail, "+a")
	r.deliver(am, "+a")
	r.deliver(mail)
	r.at.Now += 1000
	r.deliver(mail, "+a")
	r.update("a", func(a *telemetry.Anomaly) { a.AckedBy = "ops" })
	r.at.Now += 1000
	r.deliver(mail)
	am.Silences = []Matcher{{Devices: []string{"*"}}}
	r.deliver(am, "+a")
	r.close("a")
	if got := r.deliver(mail, "-a"); got[0].AckedBy != "ops" {
		t.Errorf("got %+v", got)
	}
}

func TestAlertsOfDeletedDevicesAndEvictedAnomaliesResolve(t *testing.T) {
	r, q := newRig(t, "ops"), Query{Receiver: "ops"}
	r.raise("evicted", "other", 50)
	r.raise("sent", "d", 50)
	r.deliver(q, "+evicted", "+sent")
	r.raise("unsent", "d", 50)
	r.Forget(r.next(), "d", true)
	r.open, r.evicting = nil, true
	if got := r.deliver(q, "-sent"); !math.IsNaN(got[0].Value) {
		t.Errorf("a deleted reading is sent: %+v", got)
	}
	r.deliver(q, "-evicted")
}

func TestClosedAlertsAreBoundedAndCounted(t *testing.T) {
	r := newRig(t, "dead")
	r.raise("open", "d", 50)
	for i := range earlierClosedMax + 1 {
		r.raise(fmt.Sprintf("%05d", i), "d", 50)
		r.close(fmt.Sprintf("%05d", i))
	}
	first, _ := r.byID.Min()
	_, open := r.find("open")
	if r.closed > earlierClosedMax || r.closed+int(r.dropped) != earlierClosedMax+1 || !open || first.ID != fmt.Sprintf("%05d", r.dropped) {
		t.Errorf("%d closed from %s, %d dropped, open alert kept: %v", r.closed, first.ID, r.dropped, open)
	}
}

func (r *rig) scan(receiver string, cursor Cursor) Result {
	r.t.Helper()
	request, _ := json.Marshal(Query{Receiver: receiver, Cursor: &cursor})
	response, _ := r.Query(new(sync.Mutex), request)
	result, err := ReadResult(response)
	if err != nil {
		r.t.Fatal(err)
	}
	return result
}

func (r *rig) flap(dev string, times int, severity float64) {
	for range times {
		id := fmt.Sprint(dev, "-", r.at.Index)
		r.raise(id, dev, severity)
		r.close(id)
	}
}

func TestAFlappingDeviceLosesOnlyItsOwnMildAlerts(t *testing.T) {
	r := newRig(t, "dead")
	r.at.Level = feature.Alerting
	for i := range 20_000 {
		r.flap(fmt.Sprint("meter", i), 1, 25)
	}
	r.flap("loose", 1, 100)
	r.flap("loose", DeviceClosedMax, 80)
	r.request(Record("dead", 0, nil))
	worst := slices.ContainsFunc(r.ofDevice("loose"), func(e *entry) bool { return e.Severity == 100 })
	if r.closed != 29_000 || r.dropped != 1001 || !worst || !slices.Equal(r.loss.Devices, []DeviceLoss{{"loose", 1001}}) {
		t.Errorf("%d closed, %d dropped of %v, worst kept: %v", r.closed, r.dropped, r.loss, worst)
	}
}

func TestAFullShardDropsByDeviceAndThenBySeverity(t *testing.T) {
	r := newRig(t, "dead")
	r.flap("severe", 1, 90)
	r.flap("loose", 100, 80)
	r.flap("mild", 5, 30)
	r.keep(r.at, slices.Collect(r.all()), deviceShare+4)
	if want := map[string]int{"severe": 1, "loose": deviceShare, "mild": 3}; !maps.Equal(r.closedByDevice, want) {
		t.Errorf("kept %v, want %v", r.closedByDevice, want)
	}
}

func TestACursorReadsOnlyChanges(t *testing.T) {
	r := newRig(t, "ops")
	for i := range ItemsMax + 1 {
		r.raise(strconv.Itoa(i), "d", 50)
	}
	first := r.scan("ops", Cursor{})
	r.update("7", func(a *telemetry.Anomaly) { a.AckedBy = "ops" })
	second := r.scan("ops", first.Next)
	if !first.More || second.More || len(second.Items) != 1 || !slices.Equal(second.Settled, []string{"7"}) {
		t.Errorf("the second page is %+v", second)
	}
	if r.Forget(r.next(), "d", true); r.scan("ops", second.Next).Next.Epoch == second.Next.Epoch {
		t.Error("the sender keeps the alerts of deleted data")
	}
}

func TestAnAlertStartsWhenItsMessageIsReceived(t *testing.T) {
	r := newRig(t, "ops")
	r.at.Level, r.received = feature.Alerting, 20e6
	r.raise("a", "d", 50)
	if got := r.deliver(Query{Receiver: "ops"}, "+a")[0]; got.Raised != r.received {
		t.Errorf("raised at %d", got.Raised)
	}
}

func TestTheWebhookContinuesWithTheUnconfirmedEventsOfTheEarlierLevel(t *testing.T) {
	r := newRig(t, Webhook)
	if !r.Empty() {
		t.Fatal("the webhook is a receiver below its level")
	}
	r.raise("confirmed", "d", 50)
	a := telemetry.Anomaly{ID: "a", Device: "d"}
	want := []anomalies.Event{{Index: 5, Transition: anomaly.Opened, Anomaly: a}, {Index: 5, Transition: anomaly.Updated, Anomaly: a}}
	a.Closed = 1
	want = append(want, anomalies.Event{Index: 6, Transition: anomaly.Closed, Anomaly: a})
	r.at.Level, r.outbox = feature.Alerting, want
	r.request(SetReceivers([]string{"ops", Webhook}))
	r.deliver(Query{Receiver: "ops"}, "+confirmed")
	for _, event := range want {
		items := r.scan(Webhook, Cursor{}).Items
		if len(items) != 1 {
			t.Fatalf("due: %+v", items)
		}
		if got := items[0].Events[0]; got.Index != event.Index || got.Transition != event.Transition || got.Anomaly != event.Anomaly {
			t.Fatalf("got %+v, want %+v", got, event)
		}
		r.request(Record(Webhook, 0, items))
		r.request(Record(Webhook, 0, items))
	}
	if _, ok := r.find("a"); ok {
		t.Error("the delivered alert remains")
	}
}

func TestGlobAgreesWithRegexp(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	word := func(letters string) string {
		b := make([]byte, random.IntN(7))
		for i := range b {
			b[i] = letters[random.IntN(len(letters))]
		}
		return string(b)
	}
	for range 3000 {
		pattern, value := word("ab*"), word("ab")
		if want := regexp.MustCompile("^" + strings.ReplaceAll(pattern, "*", ".*") + "$").MatchString(value); glob(pattern, value) != want {
			t.Fatalf("glob(%q, %q) is not %v", pattern, value, want)
		}
	}
}

func FuzzDecoders(f *testing.F) {
	e := &entry{Alert: Alert{Anomaly: telemetry.Anomaly{ID: "a"}, Events: make([]Event, 1)}}
	var snapshot bytes.Buffer
	l := New(nil, nil)
	l.put(e.with("ops", Mark{}))
	f.Add((&Query{Receiver: Webhook}).scan(l.byChange, Cursor{}))
	v, _ := l.View(nil, feature.Alerting)
	v.Write(device.Writer{W: &snapshot})
	for _, seed := range [][]byte{SetReceivers([]string{"ops"})[3:], Record("ops", 1, []Item{{Alert: e.Alert}})[3:], new(Query).run([]*entry{e}), snapshot.Bytes()} {
		for n := range len(seed) + 1 {
			f.Add(seed[:n])
		}
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		r := newRig(t, "ops")
		if _, err := r.Apply(r.next(), b); err != nil && !slices.Equal(r.receivers, []string{"ops"}) {
			t.Errorf("a refused request has changed the receivers to %q", r.receivers)
		}
		ReadResult(b)
		r.blank().Restore(Version, device.Reader{R: bytes.NewReader(b)})
		r.blank().Restore(1, device.Reader{R: bytes.NewReader(b)})
	})
}
