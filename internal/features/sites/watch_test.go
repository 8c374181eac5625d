package sites

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

// watchRig is a watcher with a simulated clock, and the shard of its site.
type watchRig struct {
	Shards
	w          *watcher
	now        time.Time
	stored     record
	findings   map[string]telemetry.Anomaly
	fail       error
	suppressed bool
}

func newWatchRig() *watchRig {
	r := &watchRig{now: time.Now(), findings: map[string]telemetry.Anomaly{}}
	r.failOver()
	return r
}

func (r *watchRig) failOver() {
	s := &Service{records: r, deps: Deps{Shards: r}}
	r.w = &watcher{service: s, id: "p1", site: Site{OfflineAfter: offlineAfterDefault}, contact: r.now, posted: map[string]posting{}}
}

func (r *watchRig) read(context.Context, string, int64) (record, error) {
	rec := r.stored
	rec.Alerts = maps.Clone(rec.Alerts)
	return rec, nil
}

func (r *watchRig) update(ctx context.Context, _ string, _ int64, edit func(*record)) (record, error) {
	edit(&r.stored)
	r.stored.version++
	return r.read(ctx, "", 0)
}

func (r *watchRig) PostFindings(_ context.Context, list []telemetry.Anomaly) ([]anomalies.Outcome, error) {
	if r.fail != nil || r.suppressed {
		return []anomalies.Outcome{anomalies.FindingSuppressed}, r.fail
	}
	r.findings[list[0].ID] = list[0]
	return []anomalies.Outcome{anomalies.FindingOpened}, nil
}

func (r *watchRig) report(st edgeproto.Status) {
	r.stored.report(&st, "192.0.2.1", clock.Micros(r.now))
	r.stored.version++
}

// pass lets time pass with the site on a node, or with no node knowing of it, and then checks the findings.
func (r *watchRig) pass(t *testing.T, d time.Duration, node string, want ...string) {
	t.Helper()
	for end := r.now.Add(d); r.now.Before(end); {
		r.now = r.now.Add(10 * time.Second)
		var p presence
		if node != "" {
			p = presence{Node: node, Heard: clock.Micros(r.now), Version: r.stored.version}
		}
		if err := r.w.step(t.Context(), p, r.now); err != nil && r.fail == nil {
			t.Fatal(err)
		}
	}
	var got []string
	for _, f := range r.findings {
		got = append(got, map[bool]string{true: "closed "}[f.Closed != 0]+f.Cause)
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Fatalf("got the findings %q, want %q", got, want)
	}
}

func TestOutageIsOneAlertAcrossFailOvers(t *testing.T) {
	r := newWatchRig()
	r.pass(t, time.Hour, "") // not yet installed
	r.report(edgeproto.Status{})
	if r.pass(t, time.Hour+time.Minute, "n0"); r.stored.version > 7 {
		t.Errorf("%d writes in an hour, want 7", r.stored.version)
	}
	heard := clock.Micros(r.now)
	if r.pass(t, 5*time.Minute, ""); r.stored.Heard != heard {
		t.Errorf("after the death of the node, the last contact is %d, want %d", r.stored.Heard, heard)
	}
	r.now = r.now.Add(time.Hour) // the whole cluster was down
	r.failOver()
	r.pass(t, 5*time.Minute, "")
	r.fail = errors.New("no leader")
	r.pass(t, time.Hour, "")
	r.fail = nil
	for range 2 {
		r.failOver()
		r.pass(t, time.Hour, "", causeOffline)
	}
	r.failOver()
	r.report(edgeproto.Status{})
	r.pass(t, time.Minute, "n1", "closed "+causeOffline)
	r.suppressed = true
	r.pass(t, time.Hour, "", "closed "+causeOffline)
	r.suppressed = false
	r.pass(t, 2*time.Minute, "", "closed "+causeOffline, causeOffline)
}

func TestGrowingLossIsOneAlert(t *testing.T) {
	r := newWatchRig()
	for n := range uint64(5) {
		r.report(edgeproto.Status{Dropped: n + 1})
		r.pass(t, 10*time.Minute, "n0", causeLoss)
	}
	r.report(edgeproto.Status{Dropped: 5})
	r.pass(t, 10*time.Minute, "n0", "closed "+causeLoss)
	r.report(edgeproto.Status{}) // a replaced gateway
	r.pass(t, time.Minute, "n0", "closed "+causeLoss)
	r.report(edgeproto.Status{Damaged: 1})
	r.pass(t, time.Minute, "n0", "closed "+causeLoss, causeLoss)
}

func TestRebootDoesNotRepeatALoss(t *testing.T) {
	r := newWatchRig()
	for boot := range int64(3) {
		r.report(edgeproto.Status{})
		r.report(edgeproto.Status{Losses: []edgeproto.Loss{{Number: 1, Records: 1, Reason: edgeproto.LossRefused, From: boot}}})
		r.pass(t, time.Hour, "n0", "closed "+causeLoss)
	}
}

func TestOnlyAlternatingInstancesAreClones(t *testing.T) {
	r := newWatchRig()
	for i := range 40 { // restarts and reconnects
		r.report(edgeproto.Status{Instance: fmt.Sprint(i / 2)})
	}
	r.pass(t, time.Minute, "n0")
	r.report(edgeproto.Status{Instance: "18"})
	r.pass(t, time.Minute, "n0", causeClones)
	r.pass(t, alertHold, "n0", "closed "+causeClones)
}

func FuzzStatusFitsItsRecord(f *testing.F) {
	f.Add([]byte(`{"protocol":1,"version":"\u0000","losses":[{"from":-1,"to":9223372036854775807}],"problems":[` + strings.Repeat(`"<",`, 99) + `""]}`))
	f.Fuzz(func(t *testing.T, payload []byte) {
		st, err := parseStatus(payload)
		if err != nil {
			return
		}
		var rec record
		rec.report(&st, "", testNow)
		text, err := json.Marshal(describe("p1", &Site{}, rec, presence{}))
		if err = cmp.Or(err, json.Unmarshal(text, new(v1.Site))); err != nil || len(text) > recordBytesMax/2 {
			t.Errorf("%d bytes, %v", len(text), err)
		}
	})
}
