package memory

import (
	"log/slog"
	"testing"
	"time"
)

func TestLevelsAndRoomFollowUseWithHysteresis(t *testing.T) {
	m := New(slog.New(slog.DiscardHandler), nil, 10_000)
	for _, want := range []struct {
		level Level
		used  int64
		room  Room
	}{
		{OK, 1100, Room{750, 1700}},
		{Alarm, 6500, Room{75, 350}},
		{RefuseFleet, 7000, Room{0, 225}},
		{RefuseQueues, 7800, Room{}},
		{RefuseQueues, 7600, Room{}},
		{RefuseFleet, 6800, Room{0, 275}},
		{OK, 6100, Room{125, 450}},
	} {
		got := m.evaluate(want.used, 4)
		m.publish(got)
		if got.level != want.level || got.room != want.room || (m.Alarm() == "") != (want.level == OK) {
			t.Errorf("state %+v with alarm %q, want %+v", *got, m.Alarm(), want)
		}
	}
	for _, limit := range []int64{0, 16 << 30} {
		if got := New(nil, nil, limit).evaluate(1<<30, 24); got.room != Ample {
			t.Errorf("limit %d: room %+v, want ample", limit, got.room)
		}
	}
}

func TestEstimateCountsGrowthAtOnceAndIgnoresPeaks(t *testing.T) {
	var e estimator
	for _, step := range []struct {
		name    string
		sample  sample
		repeats int
		want    int64
	}{
		{"start", sample{1, 100, 0}, 1, 100},
		{"growth between collections", sample{1, 100, 50}, 1, 150},
		{"peak", sample{2, 900, 50}, windowSamples - 1, 150},
		{"lasting use", sample{3, 900, 50}, 1, 900},
		{"closed replica", sample{4, 80, 0}, 1, 80},
	} {
		var got int64
		for range step.repeats {
			got = e.add(step.sample)
		}
		if got != step.want {
			t.Errorf("%s: %d, want %d", step.name, got, step.want)
		}
	}
}

func TestReportOfASilentPeerOutlastsARestart(t *testing.T) {
	var r Reports
	now, small := time.Now(), Room{Queues: 5 << 20}
	r.Record(now, "large", Ample.Encode())
	r.Record(now, "small", small.Encode())
	r.Record(now, "small", 0)
	r.Record(now, "no replica", Room{}.Encode())
	for after, want := range map[time.Duration]Room{time.Minute: small, reportAge: Ample} {
		if got := r.Min(now.Add(after), []string{"large", "small", "unknown"}); got != want {
			t.Errorf("after %v: %+v, want %+v", after, got, want)
		}
	}
}

func TestUsageNamesTheLargestConsumers(t *testing.T) {
	var u Usage
	u.Add("shadows", 1<<20)
	u.Add("commands", 2<<20)
	u.Add("queues", 50<<20)
	u.LargestQueue.Offer("backend", 4096)
	u.LargestQueue.Offer("lamp", 1024)
	want := `largest consumers: queues (50 MiB), buffers, caches and requests (7 MiB), commands (2 MiB); largest queue: client "backend" (4 KiB)`
	if got := u.describe(60 << 20); got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
}
