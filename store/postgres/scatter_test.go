package postgres

import (
	"context"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/telemetry"
)

// weekly has one reading of a device in each of the past weeks, in random order.
func weekly(shard telemetry.ShardID, device string, weeks int, now time.Time) *telemetry.Batch {
	b := &telemetry.Batch{Shard: shard, To: 1, Term: 1, Devices: []string{device}, Sensors: []string{"s"}}
	for _, i := range rand.New(rand.NewPCG(uint64(shard), 1)).Perm(weeks) {
		b.Rows = append(b.Rows, telemetry.Row{Time: now.Add(-time.Duration(i) * 7 * day).UnixMicro(), Received: now.UnixMicro()})
	}
	return b
}

func TestScatteredTimesShareWidePartitions(t *testing.T) {
	t.Parallel()
	url, now := plainServer(t).Database(t), time.Now()
	nodes := []*DB{open(t, config(url)), open(t, config(url))}
	var wg sync.WaitGroup
	for i, db := range nodes {
		wg.Go(func() {
			if err := db.Write(t.Context(), weekly(telemetry.ShardID(i), "ab"[i:i+1], 800, now)); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if n := one[int64](t, url, "select count(distinct tableoid) from telemetry"); n > 80 {
		t.Errorf("800 weeks take %d partitions, want at most 80", n)
	}
	if got, _ := read(t, nodes[0], 0, all("a")); len(got) != 800 {
		t.Errorf("read %d readings, want 800", len(got))
	}
}

func TestDenseHistoryGetsNarrowPartitionsAndWideOnesExpireOnTime(t *testing.T) {
	t.Parallel()
	url, now := plainServer(t).Database(t), time.Now()
	db := open(t, config(url))
	write(t, db, weekly(0, "a", 200, now))
	write(t, db, fleet(1, 0, 1, 100, denseRows/400, time.Date(2001, 1, 2, 0, 0, 0, 0, time.UTC).UnixMicro()))
	if bound := one[string](t, url, "select pg_get_expr(relpartbound, oid) from pg_class where relname = 'telemetry_20010101'"); !strings.Contains(bound, "TO ('2001-01-0") {
		t.Errorf("the partition of a dense week is %s", bound)
	}
	if n := one[int64](t, url, "select count(*) from telemetry_default"); n != 0 {
		t.Errorf("%d rows have no partition", n)
	}
	cfg := config(url)
	cfg.Retention = 100 * 7 * day
	open(t, cfg)
	eventually(t, "only the last 101 weeks", func() bool { return one[int64](t, url, "select count(*) from telemetry") == 101 })
}

func TestScatteredChunksRaiseAnAlarmThatNamesTheDevice(t *testing.T) {
	t.Parallel()
	cfg := config(timescale(t))
	db := openOne(t, cfg)
	write(t, db, weekly(0, "drifter", scatterChunks, time.Now()))
	err := db.withConn(t.Context(), db.reads, func(ctx context.Context, c *conn, _ string) error {
		for _, want := range []bool{true, false} {
			alarms, err := db.findAlarms(ctx, c, &monitor{}, time.Now())
			if err != nil || strings.Contains(strings.Join(alarm.Texts(alarms), "\n"), "readings of drifter") != want {
				t.Errorf("got the alarms %v, %v; want one for the device: %v", alarms, err, want)
			}
			if _, err := c.Exec(ctx, "update telemetry set received = received - interval '2 days'"); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
