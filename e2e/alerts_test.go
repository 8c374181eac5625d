package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/features/alerts/webhook"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/telemetry"
)

// What an operator hears of anomalies, and that it outlives the node that had it
// to say.

const hookSecret = "a secret of sixteen bytes"

// receiver is somebody's alerting system. It refuses with 500 while it is down.
type receiver struct {
	*httptest.Server
	t *testing.T

	mu      sync.Mutex
	down    bool
	refused map[string]int // attempts while it was down, by anomaly's device
	taken   map[string][]webhook.Event
	keys    map[string]int // deliveries by X-Sluice-Event
}

func newReceiver(t *testing.T) *receiver {
	r := &receiver{t: t, refused: map[string]int{}, taken: map[string][]webhook.Event{}, keys: map[string]int{}}
	r.Server = testenv.NewServer(t, http.HandlerFunc(r.serve))
	return r
}

func (r *receiver) serve(w http.ResponseWriter, req *http.Request) {
	body, err := io.ReadAll(req.Body)
	var e webhook.Event
	var a v1.Anomaly
	if err == nil {
		err = json.Unmarshal(body, &e)
	}
	if err == nil {
		err = json.Unmarshal(e.Anomaly, &a)
	}
	if err != nil || req.Header.Get("X-Sluice-Signature") != webhook.Signature(hookSecret, req.Header.Get("X-Sluice-Timestamp"), body) {
		r.t.Errorf("signature %q does not fit %q, error %v", req.Header.Get("X-Sluice-Signature"), body, err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.down {
		r.refused[a.DeviceID]++
		w.WriteHeader(http.StatusInternalServerError)
		return
	}
	key := req.Header.Get("X-Sluice-Event")
	if r.keys[key]++; r.keys[key] == 1 {
		r.taken[a.DeviceID] = append(r.taken[a.DeviceID], e)
	}
}

func (r *receiver) setDown(down bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.down = down
}

func (r *receiver) of(device string) (refused int, taken []webhook.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.refused[device], append([]webhook.Event(nil), r.taken[device]...)
}

// withWebhook makes the nodes send their alerts to the receiver.
func withWebhook(r *receiver, environ ...string) func(*devcluster.Options) {
	return func(o *devcluster.Options) {
		o.Environ = append(o.Environ, environ...)
		o.Environ = append(o.Environ, "SLUICE_ALERTS_WEBHOOK_URL="+r.URL, "SLUICE_ALERTS_WEBHOOK_SECRET="+hookSecret)
	}
}

// reading is one message of a thermometer, i minutes after the first.
func reading(device string, i int, celsius float64) string {
	at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).Add(time.Duration(i) * time.Minute)
	return fmt.Sprintf(`{"device_id":%q,"timestamp":%q,"sensors":{"celsius":%g}}`+"\n", device, at.Format(time.RFC3339), celsius)
}

// leaderOf is the node that leads the shard of a device.
func leaderOf(t *testing.T, c *devcluster.Cluster, device string) (leader, other *devcluster.Node) {
	t.Helper()
	testenv.Eventually(t, "the shard of "+device+" has a leader", func() bool {
		st, err := status(t, c.Nodes()...)
		if err != nil {
			return false
		}
		id := telemetry.ShardOf(device, uint32(len(st.Shards)))
		for _, n := range c.Nodes() {
			if string(st.Shards[id].Leader) == n.ID {
				leader = n
			} else {
				other = n
			}
		}
		return leader != nil
	})
	return leader, other
}

// scoresAsAFileDoes waits until the shards of a new cluster have reached its feature level; before that they round
// otherwise. Their leaders bring in the level before any setting.
func scoresAsAFileDoes(t *testing.T, via *devcluster.Node) {
	t.Helper()
	succeeds(t, via, "anomalies", "range", "unused", "--min=0", "--max=1")
	succeeds(t, via, "anomalies", "range") // waits for the shards to follow
}

// A receiver that fails while the node with the event dies gets the event from
// the next leader; subscribers of MQTT and the event stream have it as well.
func TestAnomalyEventsOutliveTheNodeThatHadThem(t *testing.T) {
	testcluster.Simulate(t, testAnomalyEventsOutliveTheNodeThatHadThem)
}

func testAnomalyEventsOutliveTheNodeThatHadThem(t *testing.T) {
	r := newReceiver(t)
	r.setDown(true)
	c := testcluster.Start(t, withWebhook(r))
	const device = "boiler-1"
	leader, other := leaderOf(t, c, device)
	subscriber := dialMQTT(t, other, mqttOptions{id: "operator", clean: true})
	subscriber.subscribe("anomalies/+", 1)
	stream := make(chan v1.Anomaly, 16)
	go func() {
		for e, err := range clientOf(t, other).Events(t.Context(), client.EventsQuery{}) {
			if err != nil {
				return
			}
			stream <- e.Anomaly
		}
	}()
	testenv.Eventually(t, "the stream is there", func() bool { return metric(t, other, "sluice_api_streams") == 1 })
	wants(t, "range", succeeds(t, other, "anomalies", "range", "celsius", "--min=-40", "--max=125"), "celsius", "-40", "125")
	post(t, other, reading(device, 0, 20)+reading(device, 1, 3276.7))
	testenv.Eventually(t, "the receiver refuses the event", func() bool { n, _ := r.of(device); return n > 0 })
	testenv.Eventually(t, "the subscriber has it", func() bool {
		return strings.Contains(strings.Join(subscriber.received(), "\n"), `"event":"opened"`)
	})
	select {
	case a := <-stream:
		if a.DeviceID != device || a.Cause != "out of physical range" {
			t.Errorf("the stream says %+v", a)
		}
	case <-time.After(patience):
		t.Error("nothing on the stream")
	}
	if err := leader.Kill(); err != nil {
		t.Fatal(err)
	}
	r.setDown(false)
	testenv.Eventually(t, "the next leader tells the receiver", func() bool { _, got := r.of(device); return len(got) > 0 })
	if _, got := r.of(device); got[0].Kind != "opened" || got[0].Grade != "critical" || got[0].Change == 0 {
		t.Errorf("the receiver got %+v", got[0])
	}
	if err := leader.Start(); err != nil {
		t.Fatal(err)
	}
}

// A receiver that never takes an event leaves a dead letter, and the event is not
// told again.
func TestEventsNobodyTakesAreDeadLetters(t *testing.T) {
	testcluster.Simulate(t, testEventsNobodyTakesAreDeadLetters)
}

func testEventsNobodyTakesAreDeadLetters(t *testing.T) {
	r := newReceiver(t)
	r.setDown(true)
	c := testcluster.Start(t, withWebhook(r, "SLUICE_ALERTS_WEBHOOK_ATTEMPTS=2"))
	_, other := leaderOf(t, c, "boiler-2")
	total := func(name string) (sum float64) { // leadership may move before the event is sent
		for _, n := range c.Nodes() {
			sum += metric(t, n, name)
		}
		return sum
	}
	succeeds(t, other, "anomalies", "range", "celsius", "--min=-40", "--max=125")
	post(t, other, reading("boiler-2", 0, 999))
	testenv.Eventually(t, "two attempts", func() bool { n, _ := r.of("boiler-2"); return n == 2 })
	testenv.Eventually(t, "a dead letter", func() bool { return total("sluice_webhook_dead_letters_total") == 1 })
	if got := total("sluice_webhook_events_total"); got != 0 {
		t.Errorf("%v events were taken", got)
	}
}

// A maintenance silences a device, its end does not; what was normal closes.
func TestOperatorsWordsTakeEffect(t *testing.T) {
	testcluster.Simulate(t, testOperatorsWordsTakeEffect)
}

func testOperatorsWordsTakeEffect(t *testing.T) {
	c := testcluster.Start(t)
	n := c.Nodes()[0]
	succeeds(t, n, "anomalies", "range", "celsius", "--min=-40", "--max=125")
	post(t, n, reading("kiln-1", 0, 20)+reading("kiln-2", 0, 20))
	wants(t, "maintenance", succeeds(t, n, "anomalies", "maintenance", "kiln-1", "--for", "2h"), "kiln-1", "until")
	wants(t, "end of a maintenance", succeeds(t, n, "anomalies", "maintenance", "kiln-2", "--clear"), "kiln-2", "again")
	post(t, c.Nodes()[1], reading("kiln-1", 1, 999)+reading("kiln-2", 1, 999))
	list := succeeds(t, c.Nodes()[2], "alert", "list", "--json")
	var a v1.Anomaly
	if err := json.Unmarshal([]byte(list), &a); err != nil || a.DeviceID != "kiln-2" || a.Closed != nil {
		t.Fatalf("anomalies %s, error %v, want one of kiln-2 that is open", list, err)
	}
	succeeds(t, n, "alert", "normal", a.ID)
	if err := json.Unmarshal([]byte(succeeds(t, n, "alert", "list", "--json")), &a); err != nil || a.Closed == nil || !a.Normal {
		t.Errorf("anomaly %+v, error %v, want it closed and normal", a, err)
	}
	failsInPart(t, n, `alerts ["0-1-999"] do not exist or closed too long ago`, "alert", "normal", "0-1-999")
	wants(t, "target", succeeds(t, n, "anomalies", "target"), "1 false alarms")
	wants(t, "target", succeeds(t, n, "anomalies", "target", "0.2"), "0.2 false alarms")
	fails(t, n, "0.001", "anomalies", "target", "1e9")
}

// Scores go on where they were when the leader is killed and when it comes back:
// those stored equal, to the last bit, those of a detector that saw the same
// messages undisturbed.
func TestScoresGoOnThroughFailover(t *testing.T) {
	testcluster.Simulate(t, testScoresGoOnThroughFailover)
}

func testScoresGoOnThroughFailover(t *testing.T) {
	c := testcluster.Start(t)
	const device, messages = "mill-1", 900
	det := anomaly.New(anomaly.DefaultParams())
	var monitor anomaly.Monitor
	var row anomaly.Row
	var want []float64
	batch := func(from, to int, via *devcluster.Node) {
		var lines strings.Builder
		for i := from; i < to; i++ {
			x := 20 + float64(i*7919%100)/50
			if i%211 == 210 {
				x += 15
			}
			at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).Add(time.Duration(i) * time.Minute)
			monitor.Step(det, &row, at.UnixMicro(), []anomaly.Reading{{Value: x}})
			want = append(want, float64(row.Verdict(0).Score))
			lines.WriteString(reading(device, i, x))
		}
		post(t, via, lines.String())
	}
	leader, other := leaderOf(t, c, device)
	scoresAsAFileDoes(t, other)
	batch(0, 300, leader)
	if err := leader.Kill(); err != nil {
		t.Fatal(err)
	}
	batch(300, 600, other)
	if err := leader.Start(); err != nil {
		t.Fatal(err)
	}
	everybodyVotes(t, other)
	if err := leader.WaitReady(t.Context()); err != nil { // it takes telemetry a moment later
		t.Fatal(err)
	}
	second, third := leaderOf(t, c, device)
	if err := second.Kill(); err != nil {
		t.Fatal(err)
	}
	batch(600, messages, third)
	surprising := 0
	var got []float64
	for r, err := range clientOf(t, third).Readings(t.Context(), client.ReadingsQuery{Device: device}) {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, float64(r.Score))
		if r.Score > 0.3 {
			surprising++
		}
	}
	if len(got) != messages || surprising < 3 {
		t.Fatalf("%d readings, %d of them surprising, want %d and the jumps", len(got), surprising, messages)
	}
	for i := range got {
		if got[i] != want[i] {
			t.Fatalf("reading %d scores %v, undisturbed %v", i, got[i], want[i])
		}
	}
}

// Devices of one model break at once, and the sending node dies during an outage of the receivers. People get one message,
// and the configured webhook gets the alert of every device.
func TestChangeOfAFleetIsOneNotification(t *testing.T) {
	testcluster.Simulate(t, testChangeOfAFleetIsOneNotification)
}

func testChangeOfAFleetIsOneNotification(t *testing.T) {
	const devices = 500
	r := newReceiver(t)
	r.setDown(true)
	n := &notifying{T: t, cluster: testcluster.Start(t, withShards(6), withWebhook(r)), slack: newRequestLog(t)}
	nodes := n.cluster.Nodes()
	n.via = nodes[0]
	n.slack.down.Store(true)
	n.run("anomalies range celsius --min=-40 --max=125")
	n.run("anomalies range") // waits for the shards to follow
	n.run("notify set slack ops --kind detector --attribute model=f7 --group-by site --group-wait 0s --to", n.slack.URL)
	for minute, celsius := range []float64{20, 999} {
		var lines strings.Builder
		for i := range devices {
			line := reading(fmt.Sprintf("fridge-%d", i), minute, celsius)
			lines.WriteString(strings.Replace(line, `"sensors"`, `"metadata":{"model":"f7","site":"Oslo"},"sensors"`, 1))
		}
		post(t, nodes[minute], lines.String())
	}
	allWait := func(s *v1.ReceiverStatus) bool { return s.Waiting == devices }
	sender := n.awaitStatus("alerts.webhook", allWait).Node
	fails(t, n.via, "built in", "notify", "delete", "alerts.webhook")
	i := slices.IndexFunc(nodes, func(x *devcluster.Node) bool { return x.ID == sender })
	n.via = nodes[(i+1)%len(nodes)]
	if err := nodes[i].Kill(); err != nil {
		t.Fatal(err)
	}
	r.setDown(false)
	n.awaitStatus("ops", allWait)
	n.slack.down.Store(false)
	testenv.Eventually(t, "one message counts all devices", func() bool { return n.slack.has("[FIRING:500] [site Oslo]", "Oslo: 500 firing") })
	n.awaitStatus("alerts.webhook", func(s *v1.ReceiverStatus) bool { return s.Sent > 0 && s.Waiting == 0 })
	for i := range devices {
		device := fmt.Sprintf("fridge-%d", i)
		testenv.Eventually(t, "the webhook has one opening of "+device, func() bool {
			_, got := r.of(device)
			return len(got) == 1 && got[0].Kind == "opened"
		})
	}
	if _, got := r.of("model:f7"); len(got) > 0 {
		t.Errorf("the model has an alert: %+v", got)
	}
	wants(t, "the test", n.run("notify test alerts.webhook"), "accepted")
}
