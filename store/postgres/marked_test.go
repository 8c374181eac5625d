package postgres

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

func stateKey(sensor, text string) telemetry.Key {
	return telemetry.Key{Sensor: sensor, IsText: true, Text: text}
}

func addReading(b *telemetry.Batch, device uint32, k telemetry.Key, at int64, value float64) *telemetry.Row {
	if !slices.Contains(b.Sensors, k.String()) {
		b.Sensors = append(b.Sensors, k.String())
	}
	sensor := uint32(slices.Index(b.Sensors, k.String()))
	b.Rows = append(b.Rows, telemetry.Row{Device: device, Sensor: sensor, Time: at, Received: at + 2500, Value: value, Quality: k.Quality()})
	return &b.Rows[len(b.Rows)-1]
}

// mixed is a batch of two devices with 24 plain and 48 marked readings at three times, in no order.
func mixed(from, to uint64, begin int64) *telemetry.Batch {
	b := fleet(5, from, to, 2, 3, begin)
	for i := range 6 {
		device, at := uint32(i%2), begin+int64(i/2)*1e6
		for _, k := range []telemetry.Key{
			stateKey("humidity", ""), stateKey("humidity", "Ä 'x' \\ %s \x1f"), stateKey("humidity 2", "RUN"), stateKey("humidity", "run"),
			{Sensor: "humidity", Status: telemetry.StatusUncertain, IsText: true, Text: "run"},
			{Sensor: "humidity", Status: telemetry.StatusStale}, {Sensor: "humidity", Status: telemetry.StatusBad},
		} {
			addReading(b, device, k, at, 1)
		}
		addReading(b, device, telemetry.Key{Sensor: "humidity", Status: telemetry.StatusBad}, at, -999)
	}
	rand.New(rand.NewPCG(1, 2)).Shuffle(len(b.Rows), func(i, j int) { b.Rows[i], b.Rows[j] = b.Rows[j], b.Rows[i] })
	return b
}

func withMarked(device string) store.Query {
	q := all(device)
	q.Include = telemetry.QualityMarked
	return q
}

// checkPages compares each page of a query with the batches.
func checkPages(t *testing.T, db *DB, q store.Query, batches ...*telemetry.Batch) {
	t.Helper()
	for {
		want := slices.DeleteFunc(points(q.Device, batches...), func(p store.Point) bool { return !q.Matches(&p) })
		if q.Desc {
			slices.Reverse(want)
		}
		got, _ := read(t, db, 5, q)
		if want = want[:min(len(want), q.Limit)]; !samePoints(got, want) {
			t.Fatalf("%+v\ngot  %+v\nwant %+v", q, got, want)
		}
		if len(got) < q.Limit {
			return
		}
		q.After = &got[len(got)-1]
	}
}

func checkRows(t *testing.T, url string, plain, marked int) {
	t.Helper()
	if p, m := one[int](t, url, "select count(*) from telemetry"), one[int](t, url, "select count(*) from telemetry_marked"); p != plain || m != marked {
		t.Fatalf("%d plain and %d marked rows, want %d and %d", p, m, plain, marked)
	}
}

func TestMarkedReadingsAreReturnedOnRequest(t *testing.T) {
	t.Parallel()
	url := server(t).Database(t)
	db, b := open(t, config(url)), mixed(0, 1, t0)
	write(t, db, b)
	checkRows(t, url, 24, 48)
	for _, include := range []telemetry.Quality{0, telemetry.QualityText, telemetry.QualityBad, telemetry.QualityMarked} {
		for _, sensor := range []string{"", "humidity"} {
			for _, desc := range []bool{false, true} {
				for _, limit := range []int{1, 5} {
					checkPages(t, db, store.Query{Device: gone, From: t0, To: t0 + minute, Include: include, Sensor: sensor, Desc: desc, Limit: limit}, b)
				}
			}
		}
	}
}

func TestMarkedReadingsAreStoredOnce(t *testing.T) {
	t.Parallel()
	url := server(t).Database(t)
	db := openOne(t, config(url))
	var group []*request
	for shard := range 50 { // more than one buffer of COPY
		b := mixed(0, 1, t0+int64(shard)*minute)
		b.Shard = telemetry.ShardID(shard)
		group = append(group, &request{ctx: t.Context(), batch: b, done: make(chan error, 1)})
	}
	db.writeGroup(t.Context(), group)
	checkRows(t, url, 50*24, 50*48)

	again := mixed(1, 2, t0)
	addReading(again, 1, stateKey("humidity", "new"), t0, 1)
	for i := range again.Rows {
		again.Rows[i].Again = true
	}
	write(t, db, again)
	checkRows(t, url, 50*24, 50*48+1)

	ask[int](t, url, "delete from telemetry_marked where status = 'stale' and time = $1", clamp(t0))
	refill := mixed(2, 3, t0)
	refill.Refill = true
	write(t, db, refill)
	checkRows(t, url, 50*24, 50*48+1)
}

func TestMarkedDeadLettersAreReplayed(t *testing.T) {
	t.Parallel()
	url := server(t).Database(t)
	db, b := openOne(t, config(url)), mixed(0, 1, t0)
	ask[int](t, url, "alter table telemetry_marked add constraint known check (text <> '' and value > 0 and status <> 'uncertain')")
	write(t, db, b)
	refill := mixed(1, 2, t0) // a second letter for each
	refill.Refill = true
	write(t, db, refill)
	checkRows(t, url, 24, 30)
	if got := ask[string](t, url, "select distinct content ->> 'sensor' from dead_letters"); !slices.Equal(got, []string{"humidity"}) {
		t.Errorf("letters of the sensors %q", got)
	}
	ask[int](t, url, "alter table telemetry_marked drop constraint known")
	for _, id := range ask[int64](t, url, "select id from dead_letters") {
		if err := db.ReplayDeadLetter(t.Context(), id); err != nil {
			t.Fatal(err)
		}
	}
	checkRows(t, url, 24, 48)
	checkPages(t, db, withMarked(gone), b)
}

func TestDeadMessageKeepsMarksAndTime(t *testing.T) {
	t.Parallel()
	for want, m := range map[string]telemetry.Message{
		`"timestamp":"1970-01-01T00:00:05Z","backfill":"notify",`: {Time: 5e6},
		`"timestamp":"1970-01-01T00:00:05Z","backfill":true,`:     {Time: 5e6, Backfill: telemetry.BackfillQuiet},
		`"timestamp":"` + timeText(t0-1) + `",`:                   {Time: t0 - 1, NoTime: true, ClockUnset: true},
		``:                                                        {Time: t0, NoTime: true},
	} {
		m.Device, m.Received = "d", t0
		m.Readings = []telemetry.Reading{
			{Sensor: stateKey("mode", "RUN").String(), Value: telemetry.FloatValue(1)},
			{Sensor: telemetry.Key{Sensor: "flow", Status: telemetry.StatusStale}.String(), Value: telemetry.FloatValue(2.5)},
		}
		want = `{"device_id":"d",` + want + `"sensors":{"flow":2.5,"mode":"RUN"},"quality":{"flow":"stale"}}`
		if got, err := json.Marshal(newPayload(&m)); string(got) != want {
			t.Errorf("got %s, %v; want %s", got, err, want)
		}
	}
}

func TestMarkedReadingsLeaveWithTheirDevice(t *testing.T) {
	t.Parallel()
	url := server(t).Database(t)
	db, b := open(t, config(url)), mixed(0, 1, t0)
	again := addReading(b, 1, stateKey("mode", "RUN"), t0+hour, 1).Received // registered again, with texts only
	b.Updates[1].LastSeen = t0 + 2*hour
	b.Changes = []telemetry.Change{{Device: gone, Attribute: "mode", Value: "RUN", Time: t0 + hour, Position: 10 << 16}}
	write(t, db, b)
	if err := db.Delete(t.Context(), 5, []telemetry.Deletion{{Device: gone, Index: 9, Received: again - 1}}, 9); err != nil {
		t.Fatal(err)
	}
	checkRows(t, url, 12, 25)
	if n := one[int](t, url, "select count(*) from devices join device_changes using (device_id) where first_seen = $1", clamp(again)); n != 1 {
		t.Error("the new device has lost its first_seen or its attribute change")
	}
}

// upgradeFrom12 migrates a database in which the roles have only their privileges of schema version 12.
func upgradeFrom12(t *testing.T, cfg Config) {
	t.Helper()
	for _, sql := range []string{"drop table telemetry_marked cascade", "drop table telemetry_rollups, telemetry_marked_rollups cascade", "drop function marked_expire", "update sluice_schema_version set version = 12"} {
		ask[int](t, cfg.URL, sql)
	}
	if err := Migrate(t.Context(), quiet(), cfg); err != nil {
		t.Fatal(err)
	}
}

func TestUpgradeNeedsNoGrants(t *testing.T) {
	s := plainServer(t)
	url := s.Database(t)
	roles(t, url)
	s.Exec(t, url, "grant create on schema public to sluice_owner")
	owner, writer := config(asRole(t, url, "sluice_owner")), config(asRole(t, url, "sluice_writer"))
	if err := Migrate(t.Context(), quiet(), owner); err != nil {
		t.Fatal(err)
	}
	s.Exec(t, owner.URL, grants(t)...)
	upgradeFrom12(t, owner)

	writer.ManualMigrations, writer.Retention = true, 30*day
	db, now := open(t, writer), time.Now().UnixMicro()
	b := fleet(5, 0, 1, 2, 1, now)
	addReading(b, 1, stateKey("mode", "expired"), now-31*24*hour, 1)
	addReading(b, 1, stateKey("mode", "heat"), now, 1)
	addReading(b, 1, telemetry.Key{Sensor: "mode"}, now+1, 0).Quality = telemetry.QualityBool
	addReading(b, 1, stateKey("mode", "cool"), now+2, 1)
	addReading(b, 1, stateKey("mode", "deleted"), now+3, 1)
	write(t, db, b)
	deleteRanges(t, db, telemetry.RangeDeletion{Device: gone, Sensor: "mode", From: now + 3, To: math.MaxInt64, Received: math.MaxInt64})
	if err := db.expireMarked(t.Context(), time.Now()); err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(ask[string](t, asRole(t, url, "sluice_reader"), "select state from telemetry_states order by time")); got != "[heat false cool]" {
		t.Errorf("states %s, want heat, false and cool", got)
	}

	privileges := func() string {
		return strings.Join(ask[string](t, url, `select table_name || ' ' || privilege_type from information_schema.table_privileges
			where grantee = 'sluice_reader' and table_name in ('telemetry_marked', 'telemetry_states') order by 1`), ", ")
	}
	if got := privileges(); got != "telemetry_marked SELECT, telemetry_states SELECT" {
		t.Errorf("the reader has %s", got)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	s.Exec(t, url, "alter table telemetry enable row level security")
	upgradeFrom12(t, owner)
	if got := privileges(); got != "" {
		t.Errorf("despite row security, the reader has %s", got)
	}
}
