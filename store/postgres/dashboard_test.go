package postgres

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/internal/testing/dashtest"
	"github.com/sluice-iot/sluice/telemetry"
)

// TestDashboardQueriesRun runs every SQL query of the dashboards for an hour, a
// week and a month over tables that hold rows, with the rights of a reader.
func TestDashboardQueriesRun(t *testing.T) {
	url := server(t).Database(t)
	fillDashboard(t, open(t, config(url)))
	roles(t, url)
	for _, grant := range grants(t) {
		if strings.HasSuffix(grant, "to sluice_reader;\n") {
			server(t).Exec(t, url, grant)
		}
	}
	runDashboard(t, asRole(t, url, "sluice_reader"))
}

// TestDashboardQueriesRunOnTimescale reads a hypertable and its continuous
// aggregates, before a refresh and after it.
func TestDashboardQueriesRunOnTimescale(t *testing.T) {
	t.Parallel()
	url := timescale(t)
	cfg := config(url)
	cfg.Conns = 1
	db := open(t, cfg)
	fillDashboard(t, db)
	if !db.Hypertable() {
		t.Fatal("telemetry is no hypertable")
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	runDashboard(t, url)
	for _, v := range aggregateViews {
		ask[string](t, url, "call refresh_continuous_aggregate('"+v.Name+"', null, '2026-03-01Z')")
	}
	runDashboard(t, url)
}

func fillDashboard(t *testing.T, db *DB) {
	t.Helper()
	b := fleet(5, 0, 40, 20, 30, t0)
	b.Updates = []telemetry.DeviceUpdate{{Device: "sensor-00007", FirstSeen: t0, LastSeen: t0 + 60e6, Attributes: []telemetry.Attribute{{Key: "model", Value: "x1"}}}}
	b.Changes = []telemetry.Change{{Device: "sensor-00007", Attribute: "model", Value: "x1", Time: t0}}
	b.Anomalies = []telemetry.Anomaly{{ID: "5-1-0", Device: "sensor-00007", Sensor: "temperature", Opened: t0 + 5e6, Severity: 70, Cause: "spike"}}
	addReading(b, 7, stateKey("mode", "RUN"), t0, 1)
	write(t, db, b)
	if err := db.Declare(t.Context(), []Declaration{{Sensor: "humidity", Type: "amount"}}, nil); err != nil {
		t.Fatal(err)
	}
}

func runDashboard(t *testing.T, url string) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(context.Background())
	empty := map[string]bool{"fleet: Rejected rows": true, "device: Rejected rows": true}
	for _, span := range []time.Duration{time.Hour, 7 * 24 * time.Hour, 30 * 24 * time.Hour} {
		from := time.UnixMicro(t0).Add(-span / 2)
		values := dashtest.Values{From: from, To: from.Add(span), Device: "sensor-00007", Sensors: []string{"temperature", "humidity"}}
		for _, q := range dashtest.Queries(t, "../../deploy/grafana/dashboards") {
			if !q.SQL {
				continue
			}
			sql := values.Expand(q.Text)
			if i := strings.Index(sql, "$"); i >= 0 {
				t.Errorf("%s: nothing is known to expand %.30q", q.Name, sql[i:])
				continue
			}
			silent := dashtest.Values{From: values.From, To: values.To, Device: "silent"}
			if _, err := conn.Exec(t.Context(), silent.Expand(q.Text)); err != nil {
				t.Errorf("%s for a device without sensors: %v", q.Name, err)
			}
			rows, err := conn.Query(t.Context(), sql)
			if err != nil {
				t.Errorf("%s over %v: %v", q.Name, span, err)
				continue
			}
			n := 0
			for rows.Next() {
				n++
			}
			var columns []string
			for _, f := range rows.FieldDescriptions() {
				columns = append(columns, f.Name)
			}
			rows.Close()
			switch {
			case rows.Err() != nil:
				t.Errorf("%s over %v: %v\n%s", q.Name, span, rows.Err(), sql)
			case n == 0 && !empty[q.Name]:
				t.Errorf("%s over %v finds nothing", q.Name, span)
			case q.Series && fmt.Sprint(columns) != "[time metric value]":
				t.Errorf("%s has the columns %v", q.Name, columns)
			}
		}
	}
}

// Only long periods and expired minutes are read from the hours, and no reading counts twice.
func TestDashboardsChooseTheAggregate(t *testing.T) {
	t.Parallel()
	url := timescale(t)
	cfg := config(url)
	cfg.MinuteRetention = 100 * day
	db, begin := openOne(t, cfg), time.Date(2026, 1, 5, 0, 0, 0, 0, time.UTC)
	fillHistory(t, url, 1, begin, begin.Add(6*day), 20*time.Minute)
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	for _, v := range aggregateViews {
		ask[string](t, url, "call refresh_continuous_aggregate('"+v.Name+"', null, '2026-03-01Z')")
	}
	check := func(span time.Duration, intervals int64) {
		t.Helper()
		values := dashtest.Values{From: begin, To: begin.Add(span), Device: "sensor-00000", Sensors: []string{"humidity"}}
		want := map[string]int64{"device: Readings": 6 * 72 * 4, "fleet: Readings": 6 * 72 * 4, "device: Readings of $device": intervals, "device: Minimum and maximum": 2 * intervals}
		for _, q := range dashtest.Queries(t, "../../deploy/grafana/dashboards") {
			n, ok := want[q.Name]
			if !ok {
				continue
			}
			delete(want, q.Name)
			figure := "readings::bigint"
			if q.Series {
				figure = "count(*)"
			}
			if got := one[int64](t, url, "select "+figure+" from ("+values.Expand(q.Text)+") panel"); got != n {
				t.Errorf("%s over %v: %d, want %d", q.Name, span, got, n)
			}
		}
		if len(want) > 0 {
			t.Errorf("no panels %v", want)
		}
	}
	check(7*day, 6*72)
	check(90*day, 6*24)
	ask[string](t, url, "select drop_chunks('telemetry_1m', timestamptz '2026-01-08Z')::text")
	check(7*day, 3*24+3*72)
}
