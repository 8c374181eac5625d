package history

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/store/alertquery"
	"github.com/sluice-iot/sluice/store/alertquery/alerttest"
	"github.com/sluice-iot/sluice/telemetry"
)

const testShards = 3

// testCluster has real lists. All files are with shard 3, as after a merge.
type testCluster struct {
	lists    [testShards + 1]*anomalies.State
	mu       sync.Mutex
	stored   []telemetry.Anomaly
	storeErr error
	deleted  string
}

var testAt = device.At{Index: 1, Now: 1, Level: feature.Latest}

func body(request []byte) []byte { return request[len(device.Request(anomalies.Kind, 0)):] }

func newService(t *testing.T) (*Service, *testCluster) {
	flushes := alerttest.Flushes()
	c := &testCluster{stored: alerttest.Closed(flushes)}
	for i := range c.lists {
		devices := device.NewRegistry()
		attrs := attributes.New(devices)
		c.lists[i] = anomalies.New(telemetry.ShardID(i), anomaly.New(anomaly.DefaultParams()), devices, attrs)
		c.lists[i].Raise(testAt)
		for _, u := range flushes[0].Updates {
			put := attributes.Put{Device: u.Device, Received: 1, Attributes: u.Attributes}
			if _, err := attrs.Apply(testAt, body(put.Request())); err != nil {
				t.Fatal(err)
			}
		}
	}
	return &Service{
		Cluster: c,
		Earlier: func(string) []telemetry.ShardID { return []telemetry.ShardID{testShards} },
	}, c
}

func (c *testCluster) WithLayout(_ context.Context, read func(shards, groups uint32) error) error {
	return read(testShards, testShards+1)
}

func (c *testCluster) AskAlerts(ctx context.Context, shard telemetry.ShardID, request []byte, use func([]byte) error) error {
	return Serve(ctx, &Shard{
		Lock: &c.mu, List: c.lists[shard],
		Owns:    func(id string) bool { return telemetry.ShardOf(id, testShards) == shard },
		Deleted: func(a *telemetry.Anomaly) bool { return a.Device == c.deleted },
		Files: func(_ context.Context, q alertquery.Query, current alertquery.Attribute) ([]telemetry.Anomaly, error) {
			page := alertquery.NewPage(q)
			for i := 0; shard == testShards && i < len(c.stored); i++ {
				page.Offer(&c.stored[i], current)
			}
			return page.Alerts(), c.storeErr
		},
	}, request, use)
}

func (c *testCluster) AcknowledgeAll(_ context.Context, list []telemetry.Anomaly, user string) ([]anomalies.Outcome, error) {
	outcomes := make([]anomalies.Outcome, len(list))
	for shard, s := range c.lists {
		response, err := s.Apply(testAt, body(anomalies.AcknowledgeAll(list, user)))
		if err != nil {
			return nil, err
		}
		for i := range list {
			if int(telemetry.ShardOf(list[i].Device, testShards)) == shard {
				outcomes[i] = anomalies.Outcome(response[i])
			}
		}
	}
	return outcomes, nil
}

// fire opens alerts among the stored ones. Only the first is critical.
func (c *testCluster) fire(n int) (listed []telemetry.Anomaly) {
	for i := range n {
		like := c.stored[i*7%len(c.stored)]
		a := telemetry.Anomaly{Device: like.Device, Opened: like.Opened + 1, Severity: max(60, 90-50*float64(i)), Cause: anomalies.RulePrefix + "warm"}
		c.lists[telemetry.ShardOf(a.Device, testShards)].OpenRuleAlert(device.At{Index: 100}, a, true)
	}
	for _, s := range c.lists {
		listed = append(listed, s.All()...)
	}
	return listed
}

func TestPagesMergeListsAndStoreWithoutDeletedDevices(t *testing.T) {
	s, c := newService(t)
	c.deleted = c.stored[0].Device
	want := slices.DeleteFunc(slices.Clone(c.stored), func(a telemetry.Anomaly) bool { return a.Device == c.deleted })
	want = append(want, c.fire(40)...)
	slices.SortFunc(want, anomalies.NewestFirst)
	alerttest.Compare(t, want, func(q alertquery.Query) ([]telemetry.Anomaly, error) {
		result, err := s.List(t.Context(), q)
		return result.Alerts, err
	})
}

func TestIncompleteHistoryHasAWarning(t *testing.T) {
	s, c := newService(t)
	listed := len(c.fire(2005))
	c.storeErr = errors.New("connection refused")
	result, err := s.List(t.Context(), alertquery.All(10_000))
	if err != nil || len(result.Alerts) != listed || !strings.Contains(result.Warning, "connection refused") {
		t.Errorf("%d of %d alerts, warning %q, error %v", len(result.Alerts), listed, result.Warning, err)
	}
	if sum, err := s.Summary(t.Context(), alertquery.All(0)); err != nil || sum.Open != listed {
		t.Errorf("summary %+v, error %v", sum, err)
	}
}

func TestBulkAcknowledgement(t *testing.T) {
	s, c := newService(t)
	total := len(c.fire(ackPage + 10))
	q := alertquery.All(1)
	q.Open, q.Acknowledged, q.BySeverity = new(true), new(false), true
	worst, err := s.List(t.Context(), q)
	if err != nil || worst.Alerts[0].Severity != 90 {
		t.Fatalf("the most severe alert is %+v, %v", worst, err)
	}
	if n, _, err := s.Acknowledge(t.Context(), q, "operator"); err != nil || n != total {
		t.Errorf("acknowledged %d of %d: %v", n, total, err)
	}
	q = alertquery.All(0)
	q.IDs = []string{worst.Alerts[0].ID, "none"}
	if n, unknown, err := s.Acknowledge(t.Context(), q, ""); err != nil || n != 1 || !slices.Equal(unknown, q.IDs[1:]) {
		t.Errorf("withdrew %d, unknown are %q: %v", n, unknown, err)
	}
	sum, err := s.Summary(t.Context(), alertquery.All(0))
	if err != nil || sum.Acknowledged != total-1 || sum.Grades["critical"] != 1 || sum.Rules["warm"] != total || sum.Devices != 12 {
		t.Errorf("summary %+v, %v", sum, err)
	}
}
