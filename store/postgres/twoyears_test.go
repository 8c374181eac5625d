package postgres

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/internal/ageing"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	simulatedWeek = 7 * ageing.Day
	// selectFiles lists the tables and indexes, except for the server's catalog.
	selectFiles = `from pg_class c join pg_namespace n on n.oid = relnamespace
		where relkind in ('r', 'i') and nspname in (current_schema(), '_timescaledb_internal')`
)

// endWeek does what the writer and the policies of TimescaleDB would do by then. The server's clock cannot be set.
func endWeek(ctx context.Context, admin *pgx.Conn, at int64) error {
	now := time.UnixMicro(at)
	expired := now.Add(-ageing.Retention)
	for _, step := range []struct {
		sql  string
		args []any
	}{
		{"select sluice_create_chunk(name, $1, $2) from sluice_layout", []any{at, at + simulatedWeek}},
		{"call refresh_continuous_aggregate('telemetry_1m', $1::timestamptz, $2::timestamptz)", []any{now.Add(-7 * day), now}},
		{"call refresh_continuous_aggregate('telemetry_1h', $1::timestamptz, $2::timestamptz)", []any{now.Add(-7 * day), now}},
		{"select compress_chunk(chunk) from sluice_chunks() where not compressed and upper(period) <= $1", []any{now.Add(-7 * day)}},
		{"select drop_chunks(name, older_than => $1::timestamptz) from unnest('{telemetry,telemetry_1m,telemetry_1h}'::regclass[]) name", []any{expired}},
		{"vacuum telemetry_marked, device_changes, devices, flush_watermarks, sluice_series", nil},
	} {
		if _, err := admin.Exec(ctx, step.sql, append([]any{pgx.QueryExecModeSimpleProtocol}, step.args...)...); err != nil {
			return err
		}
	}
	return nil
}

// blocksRead returns the buffers that the planning and the execution of a statement touch.
func blocksRead(t *testing.T, c *pgx.Conn, sql string, args ...any) float64 {
	t.Helper()
	type blocks struct {
		Hit  float64 `json:"Shared Hit Blocks"`
		Read float64 `json:"Shared Read Blocks"`
	}
	var plans []struct{ Plan, Planning blocks }
	for range 2 { // the first run fills the caches of the session
		if err := c.QueryRow(t.Context(), "explain (analyze, buffers, format json) "+sql, parameters(args).planned()...).Scan(&plans); err != nil {
			t.Fatal(err)
		}
	}
	return plans[0].Plan.Hit + plans[0].Plan.Read + plans[0].Planning.Hit + plans[0].Planning.Read
}

func TestDatabaseLivesForTwoYears(t *testing.T) {
	testenv.Extended(t)
	t.Parallel()
	url := native(t)
	cfg := adaptive(url)
	cfg.Retention, cfg.AggregateRetention, cfg.ExpireFuture = ageing.Retention, ageing.Retention, true
	db := open(t, cfg)
	write(t, db, &telemetry.Batch{Shard: ageing.Shard + 1, To: 1, Term: 1}) // waits for the migration
	ctx, admin := t.Context(), session(t, url)
	// The years lie ahead, so that the maintenance by the real clock expires nothing.
	start := (time.Now().UnixMicro()/simulatedWeek + 1) * simulatedWeek
	if err := endWeek(ctx, admin, start); err != nil {
		t.Fatal(err)
	}
	ageing.NewFleet(start).Live(t, ageing.Store{
		Flush: func(b *telemetry.Batch, _ int64) error { return db.Write(ctx, b) },
		EndDay: func(at int64) error {
			if at%simulatedWeek != 0 {
				return nil
			}
			now := time.UnixMicro(at)
			return errors.Join(db.expireChanges(ctx, now), db.expireMarked(ctx, now), db.expireFuture(ctx, now), db.expireSeries(ctx, now), endWeek(ctx, admin, at))
		},
		Read: func(q store.Query) ([]store.Point, error) {
			points, _, err := db.Read(ctx, ageing.Shard, q)
			return points, err
		},
		Measure: func(q store.Query) map[string]float64 {
			const ofDay = " where device_id = $1 and time >= $2 and time < $3"
			return map[string]float64{
				"chunks": one[float64](t, url, "select count(*)::float8 from timescaledb_information.chunks"),
				"files":  one[float64](t, url, "select count(*)::float8 "+selectFiles),
				"bytes":  one[float64](t, url, "select sum(pg_table_size(c.oid))::float8 "+selectFiles),
				"blocks of a day's query": blocksRead(t, admin, "select time, value, null from telemetry"+ofDay+
					" union all select time, value, text from telemetry_marked"+ofDay, q.Device, clamp(q.From), clamp(q.To)),
			}
		},
	})
}
