package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// expiring has readings every five minutes in the first three hours of 2026.
type expiring struct {
	*testing.T
	via *devcluster.Node
}

var expiringDevices = []string{"r0", "r1", "r2", "r3", "r4", "audited"}

func (r *expiring) publish() {
	var lines []byte
	for d, device := range expiringDevices {
		for i := range 36 {
			at := time.Date(2026, 1, 1, 0, 5*i, 0, 0, time.UTC).Format(time.RFC3339)
			lines = fmt.Appendf(lines, `{"device_id":%q,"timestamp":%q,"backfill":true,"sensors":{"v":%d,"t":%d}}`+"\n", device, at, (i*7+d)%23, i)
		}
	}
	if _, err := clientOf(r.T, r.via).Publish(r.Context(), lines, ""); err != nil {
		r.Fatal(err)
	}
}

// hours returns the hourly buckets of all devices, from the first successful answers.
func (r *expiring) hours() (all string) {
	for _, device := range expiringDevices {
		var response string
		testenv.Eventually(r.T, "buckets of "+device, func() bool {
			response = shadowHTTP(r.T, r.via, "GET", "/api/v1/devices/"+device+"/readings?step=1h&format=csv", "")
			return !strings.Contains(response, "HTTP 503")
		})
		all += device + "\n" + response
	}
	return all
}

func (r *expiring) wantHours(want, when string) {
	r.Helper()
	if got := r.hours(); got != want {
		r.Fatalf("%s:\n%s\nwant\n%s", when, got, want)
	}
}

func (r *expiring) awaitReadings(device, sensor string, want int) {
	cl := clientOf(r.T, r.via)
	testenv.Eventually(r.T, fmt.Sprintf("%s has %d readings of %s", device, want, sensor), func() bool {
		n := 0
		for _, err := range cl.Readings(r.Context(), client.ReadingsQuery{Device: device, Sensor: sensor}) {
			if n++; err != nil {
				return false
			}
		}
		return n == want
	})
}

// promQLFigures returns results that rollups preserve.
func (r *expiring) promQLFigures() (all string) {
	for _, function := range []string{"min", "max", "sum", "count", "avg"} {
		q := client.PromQLQuery{Expr: "sum by (device_id) (round(" + function + "_over_time(v[2d]), 1e-6))", At: time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)}
		all += fmt.Sprintln(evaluatePromQL(r.T, clientOf(r.T, r.via), q))
	}
	return all
}

func (r *expiring) wantRollupsInPlots(figures string) {
	t, n := r.T, r.via
	if got := r.promQLFigures(); got != figures || !strings.Contains(got, "r0") {
		t.Errorf("PromQL after the expiry:\n%swant\n%s", got, figures)
	}
	_, stderr, _ := try(t, "promql", "stddev_over_time(v[2d])", "--at", "2026-01-02", "--api", n.URL())
	wants(t, "warning", stderr, "hourly rollups were used")
	const period = "&from=2026-01-01T00:10:00Z&to=2026-01-01T02:40:00Z"
	wants(t, "PromQL plot", shadowHTTP(t, n, "GET", "/explore/lines?promql=avg(v)"+period, ""), `"rows":[[`, "hourly rollups were used")
	wants(t, "sensor plot", shadowHTTP(t, n, "GET", "/explore/lines?sensor=v&devices=r0"+period, ""), `"rows":[[`, "whole hours are shown")
	wants(t, "device plot", shadowHTTP(t, n, "GET", "/devices/r0/series?sensor=v"+period, ""), `"rows":[[`, `"rollups":true`)
}

// expire sets the rules, and returns the buckets that remain after a range and a device are deleted.
func (r *expiring) expire(before string) string {
	t, n := r.T, r.via
	figures := r.promQLFigures()
	succeeds(t, n, "group", "add", "audit", "audited")
	succeeds(t, n, "device", "retire", "audited")
	succeeds(t, n, "retention", "set", "--group", "audit", "--keep", "forever")
	stdout, stderr, code := try(t, "retention", "set", "--sensor", "v", "--keep", "30d", "--api", "http://"+n.HTTP)
	wants(t, "preview", fmt.Sprint(stdout, stderr, code), "for 5 devices", "replace now: 180", "add --confirm", "\n1")
	wants(t, "unconfirmed", shadowHTTP(t, n, "PUT", "/api/v1/retention?keep=30d", ""), "409")
	fails(t, n, "invalid retention", "retention", "set", "--keep", "6m", "--confirm")
	succeeds(t, n, "retention", "set", "--sensor", "v", "--keep", "30d", "--confirm")
	wants(t, "unconfirmed", shadowHTTP(t, n, "DELETE", "/api/v1/retention?group=audit", ""), "409")
	for _, device := range expiringDevices[:5] {
		r.awaitReadings(device, "v", 0)
	}
	r.awaitReadings("r0", "t", 36)
	r.awaitReadings("audited", "v", 36)
	r.wantHours(before, "after the expiry")
	wants(t, "minutes", shadowHTTP(t, n, "GET", "/api/v1/devices/r0/readings?step=1m", ""), "400", "only hourly rollups remain")
	r.wantRollupsInPlots(figures)

	deletion := []string{"device", "delete-readings", "r0", "--sensor", "v", "--confirm", "--from", "2026-01-01T01:00:00Z", "--to"}
	fails(t, n, "can only be deleted whole", append(deletion, "2026-01-01T01:30:00Z")...)
	wants(t, "deletion", succeeds(t, n, append(deletion, "2026-01-01T02:00:00Z")...), "deleted hourly rollups")
	succeeds(t, n, "device", "delete", "r1", "--data", "--confirm")
	after := r.hours()
	if got, want := strings.Count(after, ",v,"), 6*3-1-3; got != want {
		t.Fatalf("%d buckets after the deletions, want %d:\n%s", got, want, after)
	}
	awaitErased(t, n, "r1")
	r.wantHours(after, "after the purge")
	return after
}

func quickRetention(o *devcluster.Options) {
	o.Shards, o.FlushInterval, o.Environ = 2, 500*time.Millisecond, []string{"SLUICE_STORE_RETENTION_DELAY=1s"}
}

func TestRollupsSurviveResizeRepairAndRestore(t *testing.T) {
	testcluster.Simulate(t, testRollupsSurviveResizeRepairAndRestore)
}

func testRollupsSurviveResizeRepairAndRestore(t *testing.T) {
	c := testcluster.Start(t, quickRetention)
	nodes := c.Nodes()
	r := &expiring{t, nodes[1]}
	r.publish()
	before := r.hours()
	succeeds(t, r.via, "shards", "resize", "3") // the rules must find the groups of devices that have left their files
	repository := newRepository(t)
	repository.run(t, r.via, "create")
	want := r.expire(before)

	if err := nodes[0].Kill(); err != nil {
		t.Fatal(err)
	}
	r.wantHours(want, "after a failover")
	if err := os.RemoveAll(filepath.Join(nodes[0].Data, "store")); err != nil {
		t.Fatal(err)
	}
	if err := nodes[0].Start(); err != nil {
		t.Fatal(err)
	}
	everybodyVotes(t, nodes[0])
	repository.run(t, r.via, "create")
	if err := nodes[1].Kill(); err != nil {
		t.Fatal(err)
	}
	r.via = nodes[0]
	r.wantHours(want, "after a repair")
	r.awaitReadings("r2", "v", 0)

	r.via = standby(t, func(o *devcluster.Options) {
		o.Nodes, o.Environ = 1, []string{"SLUICE_WAL_SEGMENT_MIB=4", "SLUICE_STORE_RETENTION=90d", "SLUICE_STORE_RETENTION_DELAY=1s"}
	}).Nodes()[0]
	repository.run(t, r.via, "restore")
	alarmed(t, r.via, "retention rules are paused", true)
	eventuallyPrints(t, r.via, "retention list", "sluice retention resume")
	stdout, stderr, code := try(t, "retention", "resume", "--api", r.via.URL())
	wants(t, "preview", fmt.Sprint(stdout, stderr, code), "rollups would replace", "add --confirm", "\n1")
	succeeds(t, r.via, "retention", "resume", "--confirm")
	alarmed(t, r.via, "retention rules are paused", false)
	r.awaitReadings("r2", "v", 0)
	r.wantHours(want, "after a restore")
	eventuallyPrints(t, r.via, "retention list", "audit", "forever", "30d")
	fails(t, r.via, "raise or remove store.retention", "retention", "set", "--sensor", "t", "--keep", "91d")
}

func TestRetentionRulesInADatabase(t *testing.T) {
	t.Parallel()
	url := pgtest.Start(t, pgtest.Options{FromTemplate: true}).Database(t)
	c := testcluster.Start(t, quickRetention, func(o *devcluster.Options) { o.Nodes, o.Database = 1, url })
	r := &expiring{t, c.Nodes()[0]}
	r.publish()
	r.expire(r.hours())
}
