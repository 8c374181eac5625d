package notify

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptrace"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/mux"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/secretbox"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// testCluster has real services and alert logs, and replaces Raft and the network. It runs in a synctest bubble.
type testCluster struct {
	*testing.T
	shards []*alertlog.Local
	dir    string
	stops  map[telemetry.NodeID]func()

	mu         sync.Mutex
	state      *meta.State
	leader     telemetry.NodeID
	downShards map[telemetry.ShardID]bool
	alarms     []alarm.Alarm
	suspected  alarm.Code
	respond    func(*posted) int // the status; 0 never responds
	header     http.Header       // of every response
	requests   int
	accepted   []*posted
}

// posted is a request to a webhook or to Slack.
type posted struct {
	message
	path, body string
}

func (p *posted) has(device string) bool {
	return slices.ContainsFunc(p.Alerts, func(a alert) bool { return strings.HasPrefix(a.DeviceID, device) })
}

var testKeys = secretbox.Keyring{"cluster"}

// inCluster runs a test with the nodes n0, which leads, and n1, which stands in. The receivers are r0, r1 and so on.
func inCluster(t *testing.T, test func(*testCluster, *Service), receivers ...string) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		texts := map[string]string{}
		for i, fields := range receivers {
			texts[fmt.Sprint("r", i)], _ = receiverOf(t, `{"url":"http://127.0.0.1/r%d",%s}`, i, fields).seal(testKeys)
		}
		c := &testCluster{T: t, leader: "n0", downShards: map[telemetry.ShardID]bool{}, respond: always(200)}
		c.dir, c.stops = t.TempDir(), map[telemetry.NodeID]func(){}
		c.state = &meta.State{Shards: 3, Feature: feature.Latest, Settings: map[string]meta.Documents{receiversKind: {Version: 1, Texts: texts}}}
		for range c.state.Shards {
			c.shards = append(c.shards, alertlog.NewLocal(time.Now))
		}
		first := c.start("n0")
		c.start("n1")
		time.Sleep(2*time.Second + time.Millisecond)
		test(c, first)
	})
}

func always(status int) func(*posted) int { return func(*posted) int { return status } }

func (c *testCluster) start(id telemetry.NodeID) *Service {
	logger, node := slog.New(slog.DiscardHandler), testNode{c, id}
	s := New(logger, prometheus.NewRegistry(), Deps{
		Node: id, Nodes: noderpc.New(logger, noNetwork{}), Meta: node, Shards: c, Keys: testKeys, Now: time.Now,
		Settings: settings.New(logger, node, c.propose, AlarmsKind(), BudgetsKind(), SilencesKind()),
		Alarms:   func(context.Context) ([]alarm.Alarm, error) { return read(c, &c.alarms), nil },
		StandsIn: func() bool { return id == "n1" },

		Suspected:   func(_ context.Context, code alarm.Code) bool { return read(c, &c.suspected) == code },
		UnsavedFile: filepath.Join(c.dir, string(id)),
	})
	for _, r := range s.config().receivers {
		r.client.Transport = c
	}
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(c.Context())
	running.Go(func() { s.Run(ctx) })
	c.stops[id] = func() {
		cancel()
		running.Wait()
	}
	c.Cleanup(c.stops[id])
	return s
}

func read[T any](c *testCluster, field *T) T {
	c.mu.Lock()
	defer c.mu.Unlock()
	return *field
}

func write[T any](c *testCluster, field *T, value T) {
	c.mu.Lock()
	defer c.mu.Unlock()
	*field = value
}

type noNetwork struct{ noderpc.Transport }

func (noNetwork) Handle(mux.Kind, mux.Handler) {}

type testNode struct {
	c  *testCluster
	id telemetry.NodeID
}

func (n testNode) State() *meta.State         { return read(n.c, &n.c.state) }
func (n testNode) Watch() <-chan struct{}     { return nil }
func (n testNode) Sync(context.Context) error { return nil }
func (n testNode) Leader() string             { return string(read(n.c, &n.c.leader)) }
func (n testNode) IsLeader() bool             { return n.Leader() == string(n.id) }

func (c *testCluster) propose(_ context.Context, command meta.Command) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.leader == "" {
		return errors.New("no quorum")
	}
	set, next, texts := command.(meta.SetDocument), *c.state, map[string]string{}
	maps.Copy(texts, next.Settings[set.Kind].Texts)
	if texts[set.Name] = set.Text; set.Text == "" {
		delete(texts, set.Name)
	}
	next.Settings = maps.Clone(next.Settings)
	next.Settings[set.Kind] = meta.Documents{Version: set.Expect + 1, Texts: texts}
	c.state = &next
	return nil
}

func (c *testCluster) Peek(ctx context.Context, id telemetry.ShardID, _ device.Kind, request []byte) ([]byte, error) {
	if read(c, &c.downShards)[id] {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return c.shards[id].Query(request)
}

func (c *testCluster) Call(_ context.Context, id telemetry.ShardID, request []byte) ([]byte, error) {
	return nil, c.shards[id].Call(request)
}

func (c *testCluster) RoundTrip(req *http.Request) (*http.Response, error) {
	httptrace.ContextClientTrace(req.Context()).GotConn(httptrace.GotConnInfo{})
	body, _ := io.ReadAll(req.Body)
	p := &posted{path: req.URL.Path, body: string(body)}
	if err := json.Unmarshal(body, &p.message); err != nil {
		c.Error(err)
	}
	time.Sleep(10 * time.Millisecond)
	c.mu.Lock()
	c.requests++
	status := c.respond(p)
	if status == 200 {
		c.accepted = append(c.accepted, p)
	}
	c.mu.Unlock()
	if status == 0 {
		<-req.Context().Done()
		return nil, req.Context().Err()
	}
	return &http.Response{StatusCode: status, Status: strconv.Itoa(status), Header: read(c, &c.header), Body: http.NoBody}, nil
}

// raise opens an alert of a rule for each of n devices. The last device is furthest from the threshold.
func (c *testCluster) raise(prefix string, n int, rule, site string, severity float64) (list []*telemetry.Anomaly) {
	for i := range n {
		a := &telemetry.Anomaly{
			Device: fmt.Sprint(prefix, "-", i), Kind: telemetry.AlertRule, Rule: rule, Cause: "health: " + rule, Sensor: "t",
			Opened: time.Now().UnixMicro(), Severity: severity, Value: float64(i), Detail: "t is 7 (> 0)",
			Attributes: telemetry.NewAlertAttributes([]telemetry.Attribute{{Key: "site", Value: site}}),
		}
		a.ID = fmt.Sprint(a.Device, "-", a.Opened)
		c.shards[telemetry.ShardOf(a.Device, 3)].Put(a)
		list = append(list, a)
	}
	return list
}

func (c *testCluster) resolve(list []*telemetry.Anomaly) {
	for _, a := range list {
		a.Closed = time.Now().UnixMicro()
		c.shards[telemetry.ShardOf(a.Device, 3)].Put(a)
	}
}

// after returns the requests that were accepted between the last call and some time from now.
func (c *testCluster) after(d time.Duration) []*posted {
	time.Sleep(d)
	c.mu.Lock()
	defer c.mu.Unlock()
	list := c.accepted
	c.accepted = nil
	return list
}

// expect checks that exactly n alerts arrive within some time, each once.
func (c *testCluster) expect(n int, within time.Duration) []*posted {
	c.Helper()
	list, ids, total := c.after(within), map[string]bool{}, 0
	for _, p := range list {
		for _, a := range p.Alerts {
			ids[a.ID] = true
			total++
		}
	}
	if total != n || len(ids) != n {
		c.Fatalf("%d alerts, %d of them different, arrived within %v; want %d", total, len(ids), within, n)
	}
	return list
}
