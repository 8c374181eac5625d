package postgres

import (
	"testing"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// look makes the database compare telemetry with its canary, as the keeper does.
func look(t *testing.T, db *DB, now time.Time) {
	t.Helper()
	var c *conn
	eventually(t, "there is a connection", func() (ok bool) {
		var err error
		c, err = db.acquire(t.Context(), db.reads)
		return err == nil
	})
	_, err := db.compare(t.Context(), c, db.layout, now)
	db.release(c, db.reads, err)
	if err != nil {
		t.Fatal(err)
	}
}

// openUnwatched opens a DB whose canary is checked only by look, and never by the real clock.
func openUnwatched(t *testing.T, cfg Config) *DB {
	t.Helper()
	db := open(t, cfg)
	db.canaryOff.Store(true)
	return db
}

// TestWatermarksGoBackWithTheReadings, and with nothing else: not when a device is removed, a
// retention has done its work, or there never were any readings.
func TestWatermarksGoBackWithTheReadings(t *testing.T) {
	t.Parallel()
	s := server(t)
	for _, tt := range []struct {
		name      string
		retention time.Duration
		readings  int // per sensor
		age       time.Duration
		then      string
		after     time.Duration // until the next look
		back      bool
	}{
		{name: "emptied", readings: 3, age: 400 * day, then: "truncate telemetry", back: true},
		{name: "emptied, with new ones since", readings: 3, age: 2 * day, back: true,
			then: "truncate telemetry; insert into telemetry values (now() - interval '300 days', 'x', 's', 1, 0, now() + interval '1 second', 0)"},
		{name: "emptied, with a retention", retention: 30 * day, readings: 3, age: 2 * day, then: "truncate telemetry", after: 10 * day, back: true},
		{name: "dropped by the retention", retention: 30 * day, readings: 3, age: 2 * day, then: "truncate telemetry", after: 31 * day},
		{name: "old when they came, and dropped", retention: 30 * day, readings: 3, age: 40 * day, then: "truncate telemetry"},
		{name: "one device removed", readings: 3, age: 2 * day, then: "delete from telemetry where device_id <> 'sensor-00001'"},
		{name: "never any", then: "truncate telemetry"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			url := s.Database(t)
			cfg := config(url)
			cfg.Retention = tt.retention
			db := openUnwatched(t, cfg)
			now := time.Now()
			for shard := range telemetry.ShardID(2) {
				write(t, db, fleet(shard, 0, 10, 3, tt.readings, now.Add(-tt.age).UnixMicro()))
			}
			look(t, db, now)
			s.Exec(t, url, tt.then)
			look(t, db, now.Add(tt.after))
			want := uint64(10)
			if tt.back {
				want = 0
			}
			for shard := range telemetry.ShardID(2) {
				if at, err := live(t.Context(), db, shard); err != nil || at != want {
					t.Errorf("shard %d is at %d, %v; want %d", shard, at, err, want)
				}
			}
			if !tt.back {
				return
			}
			look(t, db, now.Add(tt.after))
			b := fleet(1, 0, 10, 3, tt.readings, now.Add(-tt.age).UnixMicro())
			b.Refill = true
			write(t, db, b)
			look(t, db, now.Add(tt.after))
			if at, err := live(t.Context(), db, 1); err != nil || at != 10 {
				t.Errorf("after the refill shard 1 is at %d, %v", at, err)
			}
		})
	}
}

func TestSlowSearchesForReadingsTakeLittleOfTheServersTime(t *testing.T) {
	if got := canaryPause(false, time.Millisecond); got != 0 {
		t.Errorf("an empty table is searched again after %v, want at once", got)
	}
	for _, took := range []time.Duration{time.Second, 5 * time.Second, 15 * time.Second} {
		if got := min(canaryPause(false, took), canaryPause(true, took)); got < 50*took {
			t.Errorf("a search of %v is repeated after %v", took, got)
		}
	}
}

func TestQuickSearchesPauseOnlyWithABatchWindow(t *testing.T) {
	for _, c := range []struct{ took, window, want time.Duration }{
		{100 * time.Millisecond, 0, 0},
		{100 * time.Millisecond, time.Second, time.Second},
		{100 * time.Millisecond, time.Hour, 10 * time.Second},
		{time.Second, time.Hour, canaryEvery},
	} {
		if got := windowPause(c.took, c.window); got != c.want {
			t.Errorf("%+v: pause of %v", c, got)
		}
	}
}
