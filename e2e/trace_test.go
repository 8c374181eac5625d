package e2e

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/paho"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// observers are a collector of spans and a server for errors.
type observers struct {
	url string

	mu     sync.Mutex
	spans  map[string][]*tracepb.Span // by trace
	nodes  map[string]string          // the same: the attributes of the resource
	events []string
}

func newObservers(t *testing.T) *observers {
	o := &observers{spans: map[string][]*tracepb.Span{}, nodes: map[string]string{}}
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return // its node was killed
		}
		o.mu.Lock()
		defer o.mu.Unlock()
		if r.URL.Path == "/api/7/envelope/" {
			o.events = append(o.events, string(body))
			return
		}
		var data tracepb.TracesData
		if err := proto.Unmarshal(body, &data); err != nil || r.URL.Path != "/v1/traces" {
			t.Errorf("%s: %v", r.URL, err)
			return
		}
		for _, s := range data.ResourceSpans[0].ScopeSpans[0].Spans {
			id := hex.EncodeToString(s.TraceId)
			o.spans[id], o.nodes[id] = append(o.spans[id], s), ""
			for _, a := range data.ResourceSpans[0].Resource.Attributes {
				o.nodes[id] += " " + a.Key + "=" + a.Value.GetStringValue()
			}
		}
	}))
	t.Cleanup(server.Close)
	o.url = server.URL
	return o
}

// awaitSpans waits for the spans of a trace with these names, and returns them by name.
func (o *observers) awaitSpans(t *testing.T, id string, names ...string) map[string]*tracepb.Span {
	t.Helper()
	found := map[string]*tracepb.Span{}
	testenv.Eventually(t, fmt.Sprint("spans ", names, " of ", id), func() bool {
		o.mu.Lock()
		defer o.mu.Unlock()
		for _, s := range o.spans[id] {
			found[s.Name] = s
		}
		return !slices.ContainsFunc(names, func(name string) bool { return found[name] == nil })
	})
	return found
}

var allSteps = []string{"publish", "gather", "commit", "score", "flush"}

const callerSpan = "b7ad6b7169203331"

func traceID(n int) string { return fmt.Sprintf("%032x", n) }

func traceParent(n int) string { return "00-" + traceID(n) + "-" + callerSpan + "-01" }

// publishTraced publishes with QoS 1, in trace n unless that is 0, and returns the reason code.
func publishTraced(t *testing.T, c *mqttClient, topic, payload string, n int) byte {
	t.Helper()
	p := &paho.Publish{Topic: topic, QoS: 1, Payload: []byte(payload), Properties: &paho.PublishProperties{}}
	if n > 0 {
		p.Properties.User.Add("traceparent", traceParent(n))
	}
	ack, err := c.Publish(t.Context(), p)
	if ack == nil {
		t.Fatalf("publish on %s: %v", topic, err)
	}
	return ack.ReasonCode
}

// postTraced posts in trace n.
func postTraced(ctx context.Context, node *devcluster.Node, body string, n int) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+node.HTTP+"/api/v1/telemetry", strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("traceparent", traceParent(n))
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	return res.Body.Close()
}

// awaitTrace asks a node until the trace of a device is as wanted.
func awaitTrace(t *testing.T, n *devcluster.Node, device, what string, ok func(*v1.Trace) bool) (got v1.Trace) {
	t.Helper()
	cl := clientOf(t, n)
	defer func() {
		if t.Failed() {
			text, _ := json.Marshal(got)
			t.Logf("the last trace: %s", text)
		}
	}()
	testenv.Eventually(t, device+" at "+n.ID+": "+what, func() error {
		var err error
		got, err = cl.Trace(t.Context(), device, client.TraceQuery{})
		if err != nil {
			return err
		}
		return testenv.Expect(ok(&got))
	})
	return got
}

// outcomes wants these messages, the latest first, as VIA:OUTCOME.
func outcomes(want ...string) func(*v1.Trace) bool {
	return func(got *v1.Trace) bool {
		return slices.EqualFunc(got.Messages, want, func(m v1.TracedMessage, w string) bool { return m.Via+":"+m.Outcome == w })
	}
}

func refusedFor(kind, reason string) func(*v1.Trace) bool {
	return func(got *v1.Trace) bool {
		return slices.ContainsFunc(got.Refusals, func(r v1.TracedRefusal) bool { return r.Kind == kind && strings.Contains(r.Reason+r.Remedy, reason) })
	}
}

// Each shard has two replicas, so that one of the three nodes has to ask the others for everything.
func TestWhereIsMyMessage(t *testing.T) {
	t.Parallel()
	o, dir := newObservers(t), ""
	c := testcluster.Start(t, func(opt *devcluster.Options) {
		opt.Shards, opt.Replicas, opt.FlushInterval, opt.LogLevel, dir = 2, 2, 300*time.Millisecond, "debug", opt.Dir
		opt.Environ = []string{"SLUICE_LOG_FORMAT=json", "SLUICE_TRACE_ENDPOINT=" + o.url, "SLUICE_TRACE_SAMPLE=0",
			"SLUICE_ERRORS_DSN=" + strings.Replace(o.url, "://", "://dsnkey@", 1) + "/7"}
	})
	nodes := c.Nodes()
	t.Run("Steps", func(t *testing.T) { tracedSteps(t, nodes, o) })
	t.Run("Refusals", func(t *testing.T) { tracedRefusals(t, nodes, o) })
	t.Run("Crash", func(t *testing.T) { tracedCrash(t, nodes, o) })
	t.Run("Logs", func(t *testing.T) { logsHaveTheKeys(t, nodes, dir) })
	for _, n := range nodes { // shards of two replicas cannot be drained
		if err := n.Kill(); err != nil {
			t.Error(err)
		}
	}
}

func tracedSteps(t *testing.T, nodes []*devcluster.Node, o *observers) {
	const reading = `{"device_id":"pump","timestamp":"2026-01-23T15:24:4%dZ","sensors":{"t":1,"u":2}}`
	device, gateway := dialMQTT(t, nodes[0], mqttOptions{id: "pump", clean: true, brief: true}), dialMQTT(t, nodes[1], mqttOptions{id: "gw", clean: true, brief: true})
	publishTraced(t, device, "devices/pump/telemetry", fmt.Sprintf(reading, 1), 1)
	publishTraced(t, gateway, "gateways/gw/telemetry", `[{"device_id":"other","sensors":{"t":1}},`+fmt.Sprintf(reading, 2)+`]`, 2)
	if err := postTraced(t.Context(), nodes[2], fmt.Sprintf(reading, 3), 3); err != nil {
		t.Fatal(err)
	}
	publishTraced(t, device, "devices/pump/telemetry", fmt.Sprintf(reading, 1), 0)
	publishTraced(t, device, "devices/pump/telemetry", "{\x1b[2J", 0)
	var got v1.Trace
	for _, n := range nodes {
		got = awaitTrace(t, n, "pump", "all five", outcomes("mqtt:quarantined", "mqtt:duplicate", "http:stored", "gateway:stored", "mqtt:stored"))
	}
	for i, n := range nodes {
		m := got.Messages[4-i]
		if s := m.Steps; string(m.Node) != n.ID || m.Shard != got.Shard || m.Index == 0 || m.Readings != 2 || m.TraceID != traceID(i+1) ||
			s.Gather == nil || s.Commit == nil || *s.Commit <= 0 || s.Score == nil || s.Flush == nil || *m.Committed < m.Received || *m.Flushed < *m.Committed {
			t.Errorf("the message through %s: %+v", n.ID, m)
		}
		spans := o.awaitSpans(t, m.TraceID, allSteps...)
		if parent := hex.EncodeToString(spans["publish"].ParentSpanId); parent != callerSpan || !bytes.Equal(spans["flush"].ParentSpanId, spans["publish"].SpanId) {
			t.Errorf("the trace of the publisher is not continued: %v", spans)
		}
		o.mu.Lock()
		wants(t, "resource", o.nodes[m.TraceID], "service.name=sluice", " node="+n.ID, " zone="+n.Zone)
		o.mu.Unlock()
	}
	text := succeeds(t, nodes[1], "trace", "pump", "--limit", "4")
	if wants(t, "trace", text, "COMMIT", "gateway", "duplicate", "quarantined: ", traceID(3), "earlier messages", "Messages are available from"); strings.Contains(text, "\x1b") {
		t.Errorf("an escape sequence of a device reaches the terminal: %q", text)
	}
	wants(t, "earlier", succeeds(t, nodes[1], "trace", "pump", "--json", "--to", got.Messages[3].Received.String()), traceID(1), `"more": false`)
	wants(t, "nobody", succeeds(t, nodes[1], "trace", "nobody"), "No messages from nobody")

	var history strings.Builder
	for i := range 600 {
		fmt.Fprintf(&history, `{"device_id":"warm","timestamp":%d,"sensors":{"t":%d}}`+"\n", time.Now().Unix()-600+int64(i), 20+i*7%5+i/599*500)
	}
	if err := postTraced(t.Context(), nodes[0], history.String(), 4); err != nil {
		t.Fatal(err)
	}
	last := awaitTrace(t, nodes[2], "warm", "a score", func(got *v1.Trace) bool { return got.More && got.Messages[0].Score != nil }).Messages[0]
	for r, err := range clientOf(t, nodes[2]).Readings(t.Context(), client.ReadingsQuery{Device: "warm", From: last.Time.Time()}) {
		if err != nil || float32(r.Score) != float32(*last.Score) || last.TraceID != traceID(4) {
			t.Errorf("the reading is %+v (%v), its message %+v with score %v", r, err, last, *last.Score)
		}
	}
}

func tracedRefusals(t *testing.T, nodes []*devcluster.Node, o *observers) {
	device := dialMQTT(t, nodes[0], mqttOptions{id: "valve", clean: true, brief: true})
	large := `{"device_id":"behind","sensors":{"t":1},"pad":"` + strings.Repeat("x", 513<<10) + `"}`
	publishTraced(t, device, "devices/valve/telemetri", "{}", 0)
	publishTraced(t, device, "gateways/valve/telemetry", "["+large+"]", 5)
	dialMQTT(t, nodes[0], mqttOptions{id: "valve", clean: true, brief: true})
	_ = postTraced(t.Context(), nodes[1], strings.Replace(large, "behind", "poster", 1)+strings.Repeat("x", 1<<20), 6) // refused
	awaitTrace(t, nodes[2], "valve", "a wrong topic", refusedFor("unrouted", "publish telemetry to"))
	awaitTrace(t, nodes[2], "valve", "a second client of its id", refusedFor("connection", "session takeover"))
	awaitTrace(t, nodes[2], "behind", "too large at its gateway", refusedFor("publish", "payload too large"))
	awaitTrace(t, nodes[2], "poster", "too large over HTTP", refusedFor("publish", "split it"))
	if s := o.awaitSpans(t, traceID(5), "publish")["publish"]; !strings.Contains(s.Status.GetMessage(), "payload too large") {
		t.Errorf("the span of a refused publish: %v", s)
	}

	dialMQTT(t, nodes[0], mqttOptions{id: "hall 3/door", clean: true, brief: true})
	dialMQTT(t, nodes[0], mqttOptions{id: "hall 3/door", clean: true, brief: true})
	awaitTrace(t, nodes[2], "hall 3/door", "a client that is no device", refusedFor("connection", "session takeover"))
	shadowHTTP(t, nodes[1], "POST", "/topics/devices%2Fweb%2Ftelemetry?qos=1", large)
	awaitTrace(t, nodes[2], "web", "too large on a topic over HTTP", refusedFor("publish", "split it"))

	shadowHTTP(t, nodes[1], "POST", "/topics/devices%2F.web%2Ftelemetry?qos=1", "{}")
	awaitTrace(t, nodes[2], ".web", "no id of a device, over HTTP", refusedFor("publish", ""))

	post(t, nodes[0], `{"device_id":"behind","sensors":{"t":1}}`)
	awaitTrace(t, nodes[2], "behind", "its message", func(got *v1.Trace) bool { return len(got.Messages) == 1 })
	succeeds(t, nodes[0], "device", "delete", "behind", "--data", "--confirm")
	awaitTrace(t, nodes[2], "behind", "nothing after its deletion", func(got *v1.Trace) bool { return len(got.Messages)+len(got.Refusals) == 0 })

	testenv.Eventually(t, "a device with a token", func() bool { // as soon as the cluster has the feature level
		_, _, code := try(t, "device", "register", "locked", "--token", "--api", "http://"+nodes[0].HTTP)
		return code == 0
	})
	succeeds(t, nodes[0], "device", "logins", "required", "--force")
	testenv.Eventually(t, "a login is refused", func() bool {
		_, err := tryMQTT(t, nodes[1], mqttOptions{id: "locked", clean: true, brief: true})
		return err != nil && strings.Contains(err.Error(), "refused with 0x8") && !strings.Contains(err.Error(), "0x88")
	})
	awaitTrace(t, nodes[2], "locked", "its login", refusedFor("login", ""))
	wants(t, "trace", succeeds(t, nodes[2], "trace", "locked"), "LAST REFUSED", "login", "127.0.0.1")
	t.Log(succeeds(t, nodes[2], "trace", "locked"), succeeds(t, nodes[2], "trace", "valve"), succeeds(t, nodes[2], "trace", "pump"))
}

func tracedCrash(t *testing.T, nodes []*devcluster.Node, o *observers) {
	before := awaitTrace(t, nodes[0], "pump", "all nodes", func(got *v1.Trace) bool { return len(got.Warnings) == 0 })
	at := slices.IndexFunc(before.Nodes, func(n v1.TracedNode) bool { return n.Replica })
	dead, asked := nodes[at], nodes[at+1+slices.IndexFunc(before.Nodes[at+1:], func(n v1.TracedNode) bool { return n.Replica })]
	if err := postTraced(t.Context(), asked, `{"device_id":"pump","sensors":{"t":2}}`, 8); err != nil {
		t.Fatal(err)
	}
	o.awaitSpans(t, traceID(8), "flush")                 // so the replica that stays lags behind nothing
	if err := dead.Signal(syscall.SIGABRT); err != nil { // the runtime ends the process as it does for a panic
		t.Fatal(err)
	}
	testenv.Eventually(t, "the node ends", func() bool { return !dead.Running() })
	ctx, cancel := context.WithCancel(t.Context())
	var posting sync.WaitGroup
	posting.Go(func() { _ = postTraced(ctx, asked, `{"device_id":"pump","sensors":{"t":3}}`, 7) }) // one of two replicas commits nothing
	got := awaitTrace(t, asked, "pump", "one without a quorum", func(got *v1.Trace) bool {
		return len(got.Messages) == 7 && (got.Messages[0].Outcome == v1.TraceWaiting || got.Messages[0].Outcome == v1.TraceUnknown)
	})
	cancel()
	posting.Wait()
	if m := got.Messages[6-at]; got.Nodes[at].Error == "" || m.Outcome != v1.TraceStored || m.Index != before.Messages[4-at].Index || m.Steps.Gather != nil {
		t.Errorf("the message that %s had received: %+v; nodes %+v", dead.ID, m, got.Nodes)
	}
	wants(t, "trace", succeeds(t, asked, "trace", "pump"), "Incomplete: "+dead.ID)
	if err := dead.Start(); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the report of the crash", func() bool {
		o.mu.Lock()
		defer o.mu.Unlock()
		return slices.ContainsFunc(o.events, func(e string) bool {
			return strings.Contains(e, `"level":"fatal"`) && strings.Contains(e, "SIGABRT") && strings.Contains(e, `"node":"`+dead.ID+`"`)
		})
	})
	awaitTrace(t, dead, "pump", "all nodes again", func(got *v1.Trace) bool {
		return len(got.Warnings) == 0 && got.Messages[len(got.Messages)-1].Outcome == v1.TraceStored
	})
}

// logsHaveTheKeys wants lines of JSON, each with the node and zone that its spans have, and no key twice.
func logsHaveTheKeys(t *testing.T, nodes []*devcluster.Node, dir string) {
	for i, n := range nodes {
		text, err := os.ReadFile(filepath.Join(dir, n.ID+".log"))
		if err != nil {
			t.Fatal(err)
		}
		text, _, _ = bytes.Cut(text[:bytes.LastIndexByte(text, '\n')+1], []byte("SIGABRT")) // from there on the runtime speaks
		traced := false
		for line := range strings.Lines(string(text)) {
			keys, err := objectOf(line)
			if err != nil || keys["node"] != n.ID || keys["zone"] != n.Zone || strings.Contains(line, "dsnkey") {
				t.Fatalf("%s (%v): %s", n.ID, err, line)
			}
			traced = traced || keys["trace_id"] == traceID(i+1)
		}
		if !traced {
			t.Errorf("no line of %s has the trace %s", n.ID, traceID(i+1))
		}
	}
}

func objectOf(line string) (map[string]any, error) {
	d, out := json.NewDecoder(strings.NewReader(line)), map[string]any{}
	_, err := d.Token()
	for err == nil && d.More() {
		var key, value any
		if key, err = d.Token(); err == nil {
			err = d.Decode(&value)
		}
		if _, twice := out[fmt.Sprint(key)]; twice {
			return nil, fmt.Errorf("%v is there twice", key)
		}
		out[fmt.Sprint(key)] = value
	}
	return out, err
}
