package postgres

import (
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/store/alertquery"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestFutureReadingsExpireByReceiptOnlyIfChosen(t *testing.T) {
	t.Parallel()
	url := server(t).Database(t)
	cfg := config(url)
	cfg.Retention = 30 * day
	db := open(t, cfg)
	now := time.Now()
	b := &telemetry.Batch{Shard: 1, To: 1, Term: 1, Devices: []string{"d"}, Sensors: []string{"v"}}
	for i, r := range []struct{ ahead, received time.Duration }{
		{ahead: 300 * day, received: 40 * day},  // a plan
		{ahead: 3000 * day, received: 40 * day}, // the only one to expire
		{ahead: 3001 * day, received: 20 * day},
	} {
		b.Rows = append(b.Rows, telemetry.Row{Time: now.Add(r.ahead).UnixMicro(), Received: now.Add(-r.received).UnixMicro(), Value: float64(i)})
	}
	write(t, db, b)
	for _, step := range []struct {
		chosen bool
		want   string
	}{{false, "0 1 2"}, {true, "0 2"}} {
		cfg.ExpireFuture = step.chosen
		db := open(t, cfg)
		read(t, db, 1, all("d"))
		if err := db.expireFuture(t.Context(), now); err != nil {
			t.Fatal(err)
		}
		if got := one[string](t, url, "select string_agg(value::text, ' ' order by value) from telemetry"); got != step.want {
			t.Errorf("expiry %v: values %q, want %q", step.chosen, got, step.want)
		}
	}
}

func TestAlertsOfADayAreFoundWithoutTheOlderOnes(t *testing.T) {
	t.Parallel()
	url := server(t).Database(t)
	write(t, open(t, config(url)), fleet(1, 0, 1, 1, 1, t0))
	admin := session(t, url, `insert into anomalies (cluster, id, device_id, sensor, cause, severity, value, expected, low, high, opened, closed)
		select 'c1', i::text, 'pump', 'v', 'spike', 50, 0, 0, 0, 0, now() - i * interval '1 hour', now() - i * interval '1 hour' + '1 minute'
		from generate_series(1, 50000) i`, "analyze anomalies")
	q := alertquery.All(100)
	q.ClosedFrom = time.Now().Add(-day).UnixMicro()
	where := alertConditions(&q)
	sql := "select * from anomalies a where " + strings.Join(where.terms, " and ") + " order by opened desc, id desc limit 100"
	if blocks := blocksRead(t, admin, sql, where.args...); blocks > 50 {
		t.Errorf("24 of 50,000 alerts take %v blocks", blocks)
	}
}
