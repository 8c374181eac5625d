package feed

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/shard/device/feed"
	"github.com/sluice-iot/sluice/shard/tail"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

type routerFunc func(telemetry.ShardID, tail.Request) (tail.Response, error)

func (f routerFunc) Feed(_ context.Context, id telemetry.ShardID, q tail.Request) (tail.Response, error) {
	return f(id, q)
}

func TestAlarmPrecedesTheLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const retention = 10 * time.Minute
		received := time.Now()
		s := New(slog.New(slog.DiscardHandler), prometheus.NewRegistry(), Config{
			Cluster:   func() Cluster { return Cluster{Shards: 3, Groups: 3} },
			Leads:     func(id telemetry.ShardID) bool { return id < 2 },
			Retention: func() time.Duration { return retention },
		}, routerFunc(func(telemetry.ShardID, tail.Request) (tail.Response, error) {
			age := time.Since(received)
			if age > 4*time.Minute && age < 7*time.Minute {
				return tail.Response{}, store.ErrUnavailable
			}
			return tail.Response{Lags: []tail.Lag{{Consumer: "idle"}, {Consumer: "slow", Records: 5, Oldest: received.UnixMicro(), Dropped: age > retention}}}, nil
		}))
		go s.Run(t.Context())
		for _, step := range []struct {
			age   time.Duration
			alarm string
		}{{3 * time.Minute, ""}, {6 * time.Minute, "consumer slow lags"}, {11 * time.Minute, "sluice feed accept-loss slow"}} {
			time.Sleep(time.Until(received.Add(step.age + time.Second)))
			if got := alarm.Texts(s.Alarms()); len(got) != min(1, len(step.alarm)) || !strings.Contains(strings.Join(got, ""), step.alarm) {
				t.Errorf("after %v: alarms %q, want %q", step.age, got, step.alarm)
			}
			records, seconds := testutil.ToFloat64(s.metrics.lagRecords.WithLabelValues("slow")), testutil.ToFloat64(s.metrics.lagSeconds.WithLabelValues("slow"))
			if records != 10 || seconds < (step.age-measureInterval).Seconds() {
				t.Errorf("after %v: lag of %v records and %v s", step.age, records, seconds)
			}
		}
	})
}

func TestUnavailableShardDelaysOnlyItsOwnRecords(t *testing.T) {
	s := New(slog.New(slog.DiscardHandler), prometheus.NewRegistry(), Config{
		Cluster: func() Cluster { return Cluster{Shards: 2, Groups: 2} },
	}, routerFunc(func(id telemetry.ShardID, q tail.Request) (tail.Response, error) {
		switch {
		case id == 0:
			return tail.Response{}, store.ErrUnavailable
		case q.Position.Index > 0:
			return tail.Response{Position: q.Position}, nil
		}
		return tail.Response{Position: feed.Position{Index: 9, Epoch: 1}, Moved: true, Records: []store.Record{{Device: "d"}}}, nil
	}))
	page, err := s.Read(t.Context(), Query{Consumer: "c"})
	if err != nil || len(page.Records) != 1 || !page.More {
		t.Fatalf("got %+v, %v", page, err)
	}
	if _, err := s.Read(t.Context(), Query{Consumer: "c", Cursor: page.Cursor}); !errors.Is(err, store.ErrUnavailable) {
		t.Errorf("a read that finds nothing else: %v", err)
	}
}

func TestMovedDeviceKeepsItsOrder(t *testing.T) {
	// Shard 1 has the device's first three readings. A merge at entry 3 has moved it to shard 0, which has the next three.
	s := New(slog.New(slog.DiscardHandler), prometheus.NewRegistry(), Config{
		Cluster: func() Cluster { return Cluster{Shards: 1, Groups: 2} },
	}, routerFunc(func(id telemetry.ShardID, q tail.Request) (tail.Response, error) {
		first, last := []uint64{3, 0}[id], []uint64{6, 3}[id]
		a := tail.Response{Position: feed.Position{Index: max(q.Position.Index, first), Epoch: 1}}
		at := &a.Position.Index
		if a.AtSwitch = *at == 3 && last > 3 && !q.Cross; q.Op == tail.OpRead && !a.AtSwitch && *at < last {
			*at++
			a.Records, a.Moved, a.More = []store.Record{{Device: "d", Point: store.Point{Time: int64(*at)}}}, true, *at < last
		}
		if *at < 3 {
			a.Switches = 1
		}
		return a, nil
	}))
	if page, err := s.Read(t.Context(), Query{Consumer: "c", Shards: []telemetry.ShardID{0}}); err != nil || len(page.Records) > 0 || !page.More {
		t.Fatalf("the new shard alone: %+v, %v", page, err)
	}
	var times []int64
	for page := (Page{More: true}); page.More; {
		var err error
		if page, err = s.Read(t.Context(), Query{Consumer: "c", Cursor: page.Cursor}); err != nil {
			t.Fatal(err)
		}
		for _, r := range page.Records {
			times = append(times, r.Time)
		}
	}
	if !slices.Equal(times, []int64{1, 2, 3, 4, 5, 6}) {
		t.Errorf("got the readings %v", times)
	}
}

func FuzzCursor(f *testing.F) {
	f.Add("sensor", uint64(7), int64(-3), 5)
	f.Fuzz(func(t *testing.T, sensor string, index uint64, time int64, damage int) {
		c := Cursor{first: 2, positions: map[telemetry.ShardID]feed.Position{
			0: {Index: index >> 2, Epoch: 1, Timeline: 99}, 2: {Epoch: index, After: feed.Key{Device: "d", Sensor: sensor, Time: time, Bits: index}},
		}}
		text := c.String()
		if got, err := ParseCursor(text); err != nil || got.first != c.first || !maps.Equal(got.positions, c.positions) {
			t.Errorf("%+v became %+v, %v", c, got, err)
		}
		if _, err := ParseCursor(text[:1+uint(damage)%uint(len(text)-1)]); err == nil {
			t.Errorf("a truncated cursor is accepted")
		}
	})
}
