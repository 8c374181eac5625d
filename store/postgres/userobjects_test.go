package postgres

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// wantTexts checks that each text contains the wanted part, and that there are no others.
func wantTexts(t *testing.T, subject string, got []string, want ...string) {
	t.Helper()
	if !slices.EqualFunc(got, want, strings.Contains) {
		t.Errorf("%s: got %q, want %q", subject, got, want)
	}
}

func TestForeignKeysToDevicesRefuseNoNewDevice(t *testing.T) {
	t.Parallel()
	for name, add := range map[string]func(*flushes){
		"live":   func(f *flushes) { f.add(busy(t0)) },
		"window": func(f *flushes) { f.addWindow(busy(t0)) },
		"late": func(f *flushes) {
			b := busy(t0)
			b.Lane, b.To, b.Updates, b.Changes = telemetry.LaneLate, 1, nil, nil
			write(f.t, f.db, b)
		},
	} {
		for _, known := range []bool{false, true} {
			s := server(t)
			url := s.Database(t)
			f := &flushes{t: t, db: withoutKeeper(t, windowed(url))}
			s.Exec(t, url, "alter table telemetry add foreign key (device_id) references devices",
				"alter table telemetry_marked add foreign key (device_id) references devices",
				"alter table device_changes add foreign key (device_id) references devices")
			if known {
				f.db.probe()
			}
			add(f)
			letters, rows := one[int](t, url, "select count(*) from dead_letters"), one[int](t, url, "select count(*) from telemetry")
			if letters != 0 || rows != 1200 {
				t.Errorf("%s, keys known %t: %d dead letters and %d readings, want 0 and 1200", name, known, letters, rows)
			}
			deletion := telemetry.Deletion{Device: "sensor-00001", Index: 9, Received: t0 + hour, At: t0 + hour}
			err := f.db.Delete(t.Context(), 5, []telemetry.Deletion{deletion}, 9)
			for attempt := 0; sqlState(err) == codeSerialization && attempt < 10; attempt++ { // a job has compressed the chunk meanwhile
				err = f.db.Delete(t.Context(), 5, []telemetry.Deletion{deletion}, 9)
			}
			if err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}

func TestBlockedDeletionHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	s := server(t)
	url := s.Database(t)
	db := open(t, config(url))
	write(t, db, fleet(5, 0, 1, 5, 1, t0))
	s.Exec(t, url, "create table assets (device text references devices)", "insert into assets values ('sensor-00001')",
		"create function keep() returns trigger language plpgsql as $$ begin raise 'under legal hold'; end $$",
		"create trigger keep before delete on telemetry for each row when (old.device_id = 'sensor-00003') execute function keep()")
	var list []telemetry.Deletion
	for i, device := range []string{"sensor-00000", "sensor-00001", "sensor-00002"} {
		list = append(list, telemetry.Deletion{Device: device, Index: uint64(10 * (i + 1)), Received: t0 + hour, At: t0 + hour})
	}
	err := db.Delete(t.Context(), 5, list, 30)
	var blocked *blockedError
	if !errors.As(err, &blocked) || !strings.Contains(err.Error(), `"sensor-00001"`) || !strings.Contains(err.Error(), "assets") {
		t.Errorf("devices: got %v, want an error that names the device and the table", err)
	}
	if upTo, err := db.Followed(t.Context(), 5); upTo != 19 || err != nil {
		t.Errorf("followed up to %d, want 19: %v", upTo, err)
	}
	err = db.DeleteRanges(t.Context(), 5, []telemetry.RangeDeletion{
		{Device: "sensor-00003", Sensor: "battery", Index: 40, From: t0, To: t0 + hour, Received: t0 + hour},
		{Device: "sensor-00004", Sensor: "battery", Index: 50, From: t0, To: t0 + hour, Received: t0 + hour},
	})
	if !errors.As(err, &blocked) || blocked.BlockedAt() != 40 {
		t.Errorf("ranges: got %v, want the first one to be blocked", err)
	}
	wantTexts(t, "readings", ask[string](t, url, "select device_id || ' ' || count(*) from telemetry group by device_id order by 1"),
		"sensor-00003 4", "sensor-00004 3")
	wantTexts(t, "devices", ask[string](t, url, "select device_id from devices order by 1"), "sensor-00001", "sensor-00003", "sensor-00004")
}

func TestBlockedPartitionHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	s := plainServer(t)
	url := s.Database(t)
	cfg := config(url)
	cfg.Retention = 30 * day
	db := withoutKeeper(t, cfg)
	write(t, db, fleet(1, 0, 1, 1, 1, t0))
	write(t, db, fleet(1, 1, 2, 1, 1, t0+7*24*hour))
	s.Exec(t, url, "create view that_week as table telemetry_20260119")
	db.maintain(time.UnixMicro(t0).Add(60 * day))
	if n := one[int](t, url, "select count(*) from telemetry"); n != 4 {
		t.Errorf("%d readings are left, want the 4 of the blocked partition", n)
	}
	wantTexts(t, "alarms", db.Alarms(), "view that_week")
}

func TestEffectsNameViewsAndKeys(t *testing.T) {
	t.Parallel()
	s := server(t)
	url := s.Database(t)
	db := withoutKeeper(t, config(url))
	effects, err := db.ExpiryEffects(t.Context(), day)
	wantTexts(t, "without objects of users", effects)
	s.Exec(t, url, "create schema bi", `create view bi."Hot" as select * from telemetry_valid where value > 90`,
		`create materialized view bi.copy as table bi."Hot"`, "create view unrelated as table anomalies",
		"create table assets (device text references devices)", "create table notes (device text references devices on delete cascade)",
		"alter table telemetry add foreign key (device_id) references devices")
	effects, err2 := db.ExpiryEffects(t.Context(), day)
	wantTexts(t, "expiry", effects, `the view bi."Hot" no longer`, "materialized view bi.copy loses")
	effects, err3 := db.DeletionEffects(t.Context())
	wantTexts(t, "deletion", effects, "bi.copy keeps", "assets_device_fkey blocks", "deletes the rows of notes")
	if err := errors.Join(err, err2, err3); err != nil {
		t.Error(err)
	}
}

func TestEffectsNameTheAggregatesThatARefreshEmpties(t *testing.T) {
	t.Parallel()
	url := timescale(t)
	if err := Migrate(t.Context(), quiet(), Config{URL: url}); err != nil {
		t.Fatal(err)
	}
	for name, offset := range map[string]string{"long": "interval '30 days'", "manual": "", "short": "interval '3 days'", "whole": "null"} {
		ask[int](t, url, "create materialized view "+name+` with (timescaledb.continuous, timescaledb.materialized_only = false) as
			select time_bucket('1 day', time), count(*) from telemetry group by 1 with no data`)
		if offset != "" {
			ask[int](t, url, "select add_continuous_aggregate_policy('"+name+"', "+offset+", interval '1 hour', interval '1 day')")
		}
	}
	cfg := config(url)
	cfg.LocalRetention = 40 * day
	review, err := ReviewMigration(t.Context(), quiet(), cfg)
	wantTexts(t, "tier", review.Effects, "manual refresh", "store.local_retention, the policy of the continuous aggregate whole")
	cfg.ShortestRule = func() time.Duration { return 7 * day }
	db := withoutKeeper(t, cfg)
	effects, err2 := db.ExpiryEffects(t.Context(), 7*day)
	wantTexts(t, "rule", effects, "long empties its buckets that are older than 7d", "manual refresh", "whole empties")
	notices := slices.DeleteFunc(db.Notices(), func(text string) bool { return !strings.Contains(text, "aggregate") })
	wantTexts(t, "notices", notices, "a retention rule, the policy of the continuous aggregate long", "aggregate whole")
	if err := errors.Join(err, err2); err != nil {
		t.Error(err)
	}
}

func TestMigrationReplacesNoViewOfAUser(t *testing.T) {
	t.Parallel()
	url := plainServer(t).Database(t)
	migrateAs(t, url, plainTables, 0, 30)
	ask[int](t, url, "create view telemetry_valid as select time, device_id from telemetry where value > 0")
	review, err := ReviewMigration(t.Context(), quiet(), Config{URL: url})
	if err != nil || len(review.Pending) != schemaVersion-30 {
		t.Errorf("pending migrations %q: %v", review.Pending, err)
	}
	wantTexts(t, "obstacles", review.Obstacles, "031_declarations.sql: the schema already has an object telemetry_valid")
	if err := Migrate(t.Context(), quiet(), Config{URL: url}); err == nil || !strings.Contains(err.Error(), "telemetry_valid that is not") {
		t.Errorf("migrate: got %v, want an error that names the view", err)
	}
}
