package analytics

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/features/components"
	"github.com/sluice-iot/sluice/internal/features/models"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/shard/device/health"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

const now = 1_800_000_000_000_000

// cluster has one shard, in which the time stands still.
type cluster struct {
	*Service
	t       *testing.T
	shard   *machine.Machine
	index   uint64
	queries int
}

func newCluster(t *testing.T, documents map[string]map[string]string) *cluster {
	c := &cluster{t: t, shard: machine.New(machine.Config{Detector: anomaly.New(anomaly.DefaultParams()), Features: components.New})}
	c.must(c.apply(machine.FeatureEntry(machine.FeatureLevel)))
	c.Service = New(slog.New(slog.DiscardHandler), Deps{
		Shards: c, Models: &models.Exporter{}, Sync: context.Context.Err, Owns: func(site, _ string) bool { return site != "deleted" },
		Documents: func(kind string) (map[string]string, uint64) { return documents[kind], 1 },
	})
	return c
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) apply(data []byte) error {
	c.index++
	answers := make([]any, 1)
	c.shard.Apply([]machine.Entry{{Index: c.index, Term: 1, Data: data}}, answers)
	err, _ := answers[0].(error)
	return err
}

func (c *cluster) CallDevice(_ context.Context, _ string, request []byte) error {
	return c.apply(device.Stamp(request, now))
}

func (c *cluster) QueryAll(_ context.Context, kind device.Kind, request []byte, _ ...telemetry.ShardID) (map[telemetry.ShardID][]byte, error) {
	c.queries++
	response, err := c.shard.Query(kind, request)
	return map[telemetry.ShardID][]byte{0: response}, err
}

func TestAnalyticsFollowChangesAndAreCached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, map[string]map[string]string{
			health.Settings: {"low": `{"where":"battery < 5"}`, "hot": `{"condition":"t > 1","devices":"attributes.room = 1","severity":1}`},
			models.Kind: {"m": `{"versions":[{"version":1,"size":2000000},{"version":2,"size":2000000},{"version":3,"size":2000000}],
				"assignments":[{"version":1},{"version":2,"group":"g"},{"version":2,"device_id":"s-new"},{"version":3,"device_id":"other"}]}`},
		})
		for _, id := range []string{"s-1", "other"} {
			put := attributes.Put{Device: id, Attributes: []telemetry.Attribute{{Key: telemetry.FleetGroup, Value: "g"}, {Key: "room", Value: "1"}, {Key: "owner", Value: "x"}}}
			c.must(c.CallDevice(t.Context(), id, put.Request()))
		}
		poll := func(queries int, want string) {
			t.Helper()
			time.Sleep(revisionInterval)
			c.queries = 0
			for range 10 {
				a, err := c.Analytics(t.Context(), "s", edgeproto.Devices{"s-*"})
				if got, _ := json.Marshal(a); err != nil || c.queries != queries || len(a.Rules) != 1 || !strings.Contains(string(got), want) {
					t.Fatalf("got %s, %v after %d queries, want %s after %d", got, err, c.queries, want, queries)
				}
			}
		}
		poll(2, `[{"name":"m","version":1,"default":true},{"name":"m","version":2,"devices":["s-1","s-new"]}]`)
		poll(1, `"devices":{"s-1":{"attributes":{"room":"1"}}}`)
		c.must(c.CallDevice(t.Context(), "s-1", anomalies.Maintain("s-1", 7)))
		poll(2, `"maintenance_until":7`)
	})
}

func alertOf(id string) *edgeproto.Alert {
	a := telemetry.Anomaly{Device: id, Cause: "spike", Opened: now - 1}
	a.ID = anomalies.EdgeID(&a)
	return &edgeproto.Alert{Anomaly: a}
}

func TestAlertsWithoutAnAgentClose(t *testing.T) {
	c := newCluster(t, nil)
	report := func(past bool) {
		for id, site := range map[string]string{"known": "s", "forgotten": "s", "orphan": "deleted", "foreign": "other"} {
			a := alertOf(id)
			a.Past = past
			c.must(c.Alert(t.Context(), site, a))
		}
	}
	report(true)
	c.must(c.Alert(t.Context(), "s", &edgeproto.Alert{Inventory: true, Anomaly: telemetry.Anomaly{Opened: now - 1}})) // a repeat
	c.must(c.Alert(t.Context(), "s", &edgeproto.Alert{Inventory: true, Anomaly: telemetry.Anomaly{Opened: now + 1}, Open: []string{alertOf("known").Anomaly.ID}}))
	c.must(c.sweep(t.Context()))
	report(false)
	open := map[string][]bool{}
	c.shard.Anomalies(func(s *anomalies.State) {
		for _, a := range s.Changes() {
			open[a.Device] = append(open[a.Device], a.Closed == 0 && a.Past())
		}
	})
	if want := "map[foreign:[true] forgotten:[false] known:[true] orphan:[false]]"; fmt.Sprint(open) != want {
		t.Errorf("got %v, want %s", open, want)
	}
}

func TestInvalidAlertsAreRefused(t *testing.T) {
	c := newCluster(t, nil)
	for field, change := range map[string]func(*telemetry.Anomaly){
		"ID":       func(a *telemetry.Anomaly) { a.Device = "other" },
		"cause":    func(a *telemetry.Anomaly) { a.Cause = "health: r" },
		"time":     func(a *telemetry.Anomaly) { a.Closed = 1 << 62 },
		"severity": func(a *telemetry.Anomaly) { a.Severity = 101 },
		"detail":   func(a *telemetry.Anomaly) { a.Shares = "\x00" },
	} {
		a := alertOf("d")
		change(&a.Anomaly)
		if err := c.Alert(t.Context(), "s", a); !errors.Is(err, device.ErrInvalid) || !strings.HasSuffix(err.Error(), field) {
			t.Errorf("got %v, want an invalid %s", err, field)
		}
	}
}
