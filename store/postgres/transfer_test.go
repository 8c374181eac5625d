package postgres

import (
	"errors"
	"math"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

func transfer(t *testing.T, db *DB, before Transferred, flushes ...store.Flush) Transferred {
	t.Helper()
	after, err := db.Transfer(t.Context(), &Transfer{Flushes: flushes, Before: before, DistinctBefore: math.MaxInt64})
	if err != nil {
		t.Fatal(err)
	}
	return after
}

func TestTransferIsStoredOnceAndEveryChangeFailsItsCheck(t *testing.T) {
	t.Parallel()
	url := server(t).Database(t)
	db := open(t, config(url))
	flush := func(from uint64) store.Flush {
		b := correctable()
		b.From, b.To = from, from+1
		addReading(b, 0, telemetry.Key{Sensor: "température"}, hour0, math.Copysign(0, -1)).Score = 0.1
		return store.Flush{Batch: b}
	}
	first := flush(0)
	first.Rollups = []*store.Rollup{{Device: gone, Bucket: store.Bucket{Start: hour0, Sensor: "old", Count: 9, Max: 3, FirstTime: hour0, LastTime: hour0}}}
	at := transfer(t, db, Transferred{}, first, flush(1))
	if _, err := db.Transfer(t.Context(), &Transfer{Flushes: []store.Flush{first}}); !errors.Is(err, ErrTransferMoved) {
		t.Fatalf("a repeated transaction: %v", err)
	}
	ask[any](t, url, "alter table telemetry add check (sensor <> 'refused')")
	last := flush(2)
	addReading(last.Batch, 0, telemetry.Key{Sensor: "refused"}, hour0, 1)
	at = transfer(t, db, at, last)
	if n := uint64(len(first.Rows)); at.Stored.Readings != n || at.Stored.Rollups != 1 || at.Duplicates != 2*n || at.Refused != 1 {
		t.Fatalf("%d readings three times, a rollup and a refused row give %+v", n, at)
	}
	if w, err := db.Watermarks(t.Context(), 5); err != nil || w.To != [telemetry.Lanes]uint64{3, 3} {
		t.Errorf("watermarks %+v: %v", w, err)
	}
	files, previous, err := db.CheckTransfers(t.Context())
	if err != nil || files != at.Stored || previous != files {
		t.Fatalf("the files have %v, the tables %v: %v", files, previous, err)
	}
	for _, change := range []string{
		"update telemetry set value = 0 where sensor = 'température'",
		"update telemetry set score = 0",
		"update telemetry_marked set text = 'dry'",
		"update telemetry_rollups set count = 8",
		"delete from telemetry where sensor = 'température'",
	} {
		ask[any](t, url, change)
		_, tables, err := db.CheckTransfers(t.Context())
		if err != nil || tables == previous {
			t.Errorf("%s is not noticed: %v", change, err)
		}
		previous = tables
	}
}

func TestTransferOfAnEarlierShardKeepsNewerStates(t *testing.T) {
	t.Parallel()
	url := server(t).Database(t)
	db := open(t, config(url))
	for shard, state := range []struct {
		room         string
		seen, closed int64
	}{{"new", hour0 + 1, hour0 + 1}, {"old", hour0, 0}} {
		transfer(t, db, Transferred{}, store.Flush{Batch: &telemetry.Batch{
			Shard: telemetry.ShardID(shard), To: 1,
			Updates:   []telemetry.DeviceUpdate{{Device: "d", LastSeen: state.seen, Attributes: []telemetry.Attribute{{Key: "room", Value: state.room}}}},
			Anomalies: []telemetry.Anomaly{{ID: "1-1-0", Device: "d", Opened: hour0, Closed: state.closed}},
		}})
	}
	if got := one[string](t, url, "select attributes ->> 'room' || ' ' || (closed is not null) from devices, anomalies"); got != "new true" {
		t.Errorf("room and closed are %q", got)
	}
}

func TestResentReadingsDoNotDoubleRollups(t *testing.T) {
	t.Parallel()
	url := server(t).Database(t)
	db, b := open(t, config(url)), correctable()
	write(t, db, b)
	const count = "select ((select count(*) from telemetry) + (select coalesce(sum(count), 0) from telemetry_rollups))::int"
	before := one[int](t, url, count)
	all := &store.Expiry{Now: hour0 + 900*hour, ReceivedBefore: hour0 + 900*hour, Schedules: []store.Schedule{{Other: store.Keep(time.Hour)}}}
	if rows, err := db.ApplyRules(t.Context(), all); err != nil || int(rows) != before {
		t.Fatalf("%d of %d rows expired: %v", rows, before, err)
	}
	b.From, b.To = 1, 2
	addReading(b, 0, telemetry.Key{Sensor: "humidity"}, hour0+15*minute, 20) // late, and within the rollup's times and values
	for i := range b.Rows {
		b.Rows[i].Again = true
	}
	write(t, db, b)
	if got := one[int](t, url, count); got != before+1 {
		t.Errorf("%d readings and a late one count as %d", before, got)
	}
}
