//go:build deploy

package monitoring

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/dashtest"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// One cluster, with the rules as they are.
func TestPanelsHaveDataAndMetricsExist(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	opt := devcluster.Options{Dir: t.TempDir(), Database: server.Database(t)}
	withCertificate(t, &opt, t.TempDir(), 90*day)
	w := watch(t, opt, 1)
	db, err := pgx.Connect(t.Context(), opt.Database)
	must(t, err)
	defer db.Close(context.Background())
	change := func(sql string) {
		testenv.Eventually(t, "the check passes", func() error { _, err := db.Exec(t.Context(), sql); return err })
	}
	change(`alter table telemetry add check (value > -1e6)`)
	change(`insert into devices (device_id, first_seen, last_seen) values ('gone', now() - interval '1 day', now() - interval '1 day')`)
	counter := v1.Setting{SettingID: v1.SettingID{Kind: "sensor", Name: "strokes"}, Spec: []byte(`{"sensor":"strokes","type":"amount"}`)}
	_, err = w.api.Apply(t.Context(), v1.ApplyRequest{Settings: []v1.Setting{counter}})
	must(t, err)
	w.raiseAnomaly(t)
	testenv.Eventually(t, "the check passes", func() error {
		_, err := w.api.Publish(t.Context(), []byte(`{"device_id":"pump-7","sensors":{"level":-1e7,"strokes":3,"running":true,"state":"RUN"},"metadata":{"model":"x2"}}`), "")
		return err
	})
	st, err := w.api.Status(t.Context())
	must(t, err)

	queries := dashtest.Queries(t, dashboards)
	values := dashtest.Values{From: time.Now().Add(-time.Hour), To: time.Now().Add(time.Hour), Cluster: st.ClusterID, Device: "pump-7", Sensors: []string{"pressure", "strokes", "it's"}}
	for _, q := range queries {
		text := values.Expand(q.Text)
		if strings.Contains(text, "$") {
			t.Fatalf("%s: a variable is left in %s", q.Name, text)
		}
		testenv.Eventually(t, "the check passes", func() error {
			if q.SQL {
				tag, err := db.Exec(t.Context(), text)
				if err != nil || tag.RowsAffected() == 0 {
					return errors.Join(fmt.Errorf("%s has no rows: %s", q.Name, text), err)
				}
				return nil
			}
			found, err := w.prom.Query(t.Context(), text)
			if len(found) == 0 && q.Name != "cluster: annotation Alerts" { // the drills read that
				return errors.Join(fmt.Errorf("%s has no data: %s", q.Name, text), err)
			}
			return err
		})
	}
	t.Logf("%d queries", len(queries))
	must(t, w.prom.Await(t.Context(), `count(node:sluice_shards_led:max{node=~"n[012]", zone=~"[abc]"}) == 3 and sum(node:sluice_shards_led:max) == 4`))
	w.checkNames(t, queries)
	_, err = w.prom.Fired(t.Context(), time.Now()) // which tells of rules that have failed
	must(t, err)
}

var metricName = regexp.MustCompile(`\b(\w+:sluice_\w+:\w+|sluice_\w+|process_\w+)`)

// checkNames: what rules, panels and runbooks name is recorded by a rule above, or is a metric of the nodes.
func (w *watched) checkNames(t *testing.T, queries []dashtest.Query) {
	known := map[string]bool{}
	check := func(who, text string) {
		for _, name := range metricName.FindAllString(text, -1) {
			if known[name] {
				continue
			}
			if strings.Contains(name, ":") {
				t.Errorf("%s: no rule before it records %s", who, name)
			} else if found, err := w.prom.Query(t.Context(), "last_over_time("+name+"[1h])"); len(found) == 0 {
				t.Errorf("%s: no node has %s: %v", who, name, err)
			}
			known[name] = true
		}
	}
	must(t, w.prom.Await(t.Context(), `count(last_over_time(sluice_broker_connections[1h])) == 3`)) // the last that a node registers
	must(t, w.nodes[2].Kill())                                                                      // the next metric exists only during an alarm
	must(t, w.prom.Await(t.Context(), `last_over_time(sluice_cluster_alarm[1h])`))
	for _, r := range rules(t) {
		check(r.Record+r.Alert, r.Expr)
		known[r.Record] = true
	}
	for _, q := range queries {
		check(q.Name, q.Text)
	}
	for page := range alerts(t) {
		check(page, read(t, runbooks+page+".md"))
	}
}
