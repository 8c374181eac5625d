package parquet

import (
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	ruleHour  = store.RollupStep
	ruleStart = t0 / ruleHour * ruleHour
)

var ruleDevices = []string{"a", "b", "exempt"}

// history has flushes of half an hour each, with late readings, sparse sensors and text states. Its sums are exact.
func history(flushes int) *model {
	rng, m := rand.New(rand.NewPCG(3, 4)), &model{}
	for i := range int64(flushes) {
		var list []reading
		for _, device := range ruleDevices {
			for sensor, n := range []int{60, 60, 2, 1, 1} {
				for range n {
					at := ruleStart + i*ruleHour/2 + rng.Int64N(ruleHour/2)
					if rng.IntN(20) == 0 {
						at = ruleStart + rng.Int64N(at-ruleStart+1)
					}
					name := []string{"temp", "temp2", "rare", "temp\x1ebad", "temp\x1fon"}[sensor]
					list = append(list, reading{device, name, at, float64(rng.IntN(400)-200) / 4})
				}
			}
		}
		b := batchOf(1, uint64(i), uint64(i+1), list)
		for _, device := range b.Devices {
			b.Updates = append(b.Updates, telemetry.DeviceUpdate{Device: device, LastSeen: t0})
		}
		m.batches = append(m.batches, b)
	}
	return m
}

// expireHours expires the first hours of history, except those of one sensor and one device.
func expireHours(n int64) *store.Expiry {
	keep, now := store.Keep(24*time.Hour), ruleStart+(24+n)*ruleHour
	return &store.Expiry{Now: now, ReceivedBefore: now, Devices: map[string]int{"exempt": 1}, Schedules: []store.Schedule{
		{Other: keep, Sensors: map[string]store.Keep{"temp2": store.Forever}}, {Other: store.Forever},
	}}
}

// fill writes the flushes, and merges them into files that end at the given entries.
func (m *model) fill(t *testing.T, s *Store, ends ...uint64) *Store {
	t.Helper()
	var group []store.Segment
	for _, b := range m.batches {
		seg, err := s.Write(t.Context(), b)
		if group = append(group, seg); err == nil && slices.Contains(ends, b.To) {
			if len(group) > 1 {
				_, err = s.merge(t.Context(), group)
			}
			group = nil
		}
		if err := errors.Join(err, s.reap(t.Context())); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func applyRules(t *testing.T, s *Store, e *store.Expiry) uint64 {
	t.Helper()
	rows, err := s.ApplyRules(t.Context(), 1, e, math.MaxUint64, 0)
	if err != nil {
		t.Fatal(err)
	}
	return rows
}

// wantBuckets compares the pages of several queries with the model, and verifies the files.
func (m *model) wantBuckets(t *testing.T, s *Store, when string) {
	t.Helper()
	last := uint64(len(m.batches))
	for _, device := range ruleDevices {
		wantScanTotal(t, s, device, m)
		for _, q := range []store.Aggregate{
			{From: math.MinInt64, To: math.MaxInt64, StepMicros: ruleHour, Limit: 4},
			{From: ruleStart + ruleHour, To: ruleStart + 4*ruleHour, StepMicros: 2 * ruleHour, Limit: 1, Sensor: "temp"},
			{From: math.MinInt64, To: math.MaxInt64, StepMicros: 24 * ruleHour, Limit: 100},
		} {
			for q.Device = device; ; {
				got, _, err := s.Aggregate(t.Context(), 1, last, q, nil)
				if want := m.buckets(q, last); err != nil || !slices.Equal(got, want) {
					t.Fatalf("%s: %+v: %v\ngot  %+v\nwant %+v", when, q, err, got, want)
				}
				if len(got) < q.Limit {
					break
				}
				q.After = &got[len(got)-1]
			}
		}
	}
	for _, seg := range s.Segments(1) {
		if err := s.Verify(t.Context(), seg); err != nil {
			t.Fatalf("%s: %v", when, err)
		}
	}
}

func TestRollupsAnswerLikeTheReadingsThatTheyReplace(t *testing.T) {
	t.Parallel()
	m, dir := history(12), t.TempDir()
	s := m.fill(t, open(t, dir), 5, 6, 12)
	before := s.Usage()
	for _, hours := range []int64{1, 3, 6} {
		e := expireHours(hours)
		if applyRules(t, s, e) == 0 || applyRules(t, s, e) != 0 {
			t.Fatalf("%d hours: the first pass must expire rows, and the second none", hours)
		}
		m.wantBuckets(t, s, fmt.Sprint(hours, " hours"))
		for _, device := range ruleDevices {
			q := everything(device)
			q.Include, q.Limit = telemetry.QualityMarked, math.MaxInt
			want := slices.DeleteFunc(m.read(q, 12), func(p store.Point) bool {
				return device != "exempt" && p.Sensor != "temp2" && p.Time < ruleStart+hours*ruleHour
			})
			if got, _, err := s.Read(t.Context(), 1, 12, q); err != nil || !samePoints(got, want) {
				t.Fatalf("%d hours: %s has %d readings, want %d: %v", hours, device, len(got), len(want), err)
			}
		}
	}
	all := expireHours(6)
	all.Schedules, all.Devices, all.Version = []store.Schedule{{Other: all.Schedules[0].Other}}, nil, 1
	applyRules(t, s, all)
	compactAll(t, s, 1)
	if after := s.Usage(); after.Bytes > before.Bytes*2/3 { // marked readings leave pieces too
		t.Errorf("%+v became %+v", before, after)
	}
	if seg, err := s.Write(t.Context(), m.batches[2]); err != nil || seg.Erased == 0 { // as after a restart
		t.Errorf("repeated flush: %+v, %v", seg, err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	m.wantBuckets(t, open(t, dir), "reopened")
}

func TestQueriesThatWouldDivideARollupAreRefused(t *testing.T) {
	t.Parallel()
	m := history(4)
	s := m.fill(t, newStore(t), 4)
	applyRules(t, s, expireHours(1))
	for _, c := range []struct {
		sensor         string
		from, to, step int64
		want           error
	}{
		{"", 0, 2 * ruleHour, ruleHour / 2, store.ErrRolledUp},
		{"temp", 0, 2 * ruleHour, ruleHour * 3 / 2, store.ErrRolledUp},
		{"temp", ruleHour - 1, 2 * ruleHour, ruleHour, store.ErrRolledUp},
		{"temp", 0, 1, ruleHour, store.ErrRolledUp},
		{"temp", -1, ruleHour + 1e9, ruleHour, nil},
		{"temp", ruleHour, 2 * ruleHour, 60e6, nil},
		{"temp2", 1, 2 * ruleHour, 60e6, nil},
	} {
		q := store.Aggregate{Device: "a", Sensor: c.sensor, From: ruleStart + c.from, To: ruleStart + c.to, StepMicros: c.step, Limit: 1000}
		got, _, err := s.Aggregate(t.Context(), 1, 4, q, nil)
		if !errors.Is(err, c.want) || err == nil && !slices.Equal(got, m.buckets(q, 4)) {
			t.Errorf("%+v: %d buckets, %v", c, len(got), err)
		}
	}
	// After a restart, the log has unflushed readings that the rollups contain.
	q := store.Aggregate{Device: "a", From: math.MinInt64, To: math.MaxInt64, StepMicros: ruleHour, Limit: 1000}
	if _, _, err := s.Aggregate(t.Context(), 1, 0, q, m.read(everything("a"), 1)); !errors.Is(err, store.ErrUnavailable) {
		t.Errorf("store ahead of the log: %v", err)
	}
}

type keepAll struct{}

func (keepAll) Keep(*store.Segment, time.Time, time.Time) bool { return true }
func (keepAll) Expired([]store.Segment)                        {}

func TestRulesWaitForDelayConsumersDeletionsAndArchive(t *testing.T) {
	t.Parallel()
	s, e := history(2).fill(t, newStore(t), 2), expireHours(1)
	waits := func(why string, e *store.Expiry, stored, deleted uint64) {
		if rows, err := s.ApplyRules(t.Context(), 1, e, stored, deleted); rows != 0 || err != nil {
			t.Errorf("%s: %d rows expired: %v", why, rows, err)
		}
	}
	recent := *e
	recent.ReceivedBefore = ruleStart
	waits("delay", &recent, 2, 0)
	waits("consumer", e, 1, 0)
	waits("deletion", e, 2, 1)
	s.cfg.Keeper = keepAll{}
	waits("archive", e, 2, 0)
	if s.cfg.Keeper = nil; applyRules(t, s, e) == 0 {
		t.Error("nothing expired afterwards")
	}
}

func TestDeletionsCoverRollups(t *testing.T) {
	t.Parallel()
	m := history(8)
	s := m.fill(t, newStore(t), 1, 8)
	ranges := telemetry.RangeDeletions{
		{Device: "a", Sensor: "temp", From: ruleStart + 600e6, To: ruleStart + 1200e6, Index: 8, Received: math.MaxInt64},
		{Device: "a", Sensor: "temp", From: ruleStart + ruleHour, To: ruleStart + 2*ruleHour, Index: 8, Received: math.MaxInt64},
	}
	for i := range ranges { // the first precedes the rollups
		for _, b := range m.batches {
			b.Rows = slices.DeleteFunc(b.Rows, func(r telemetry.Row) bool {
				return b.Devices[r.Device] == "a" && ranges[i].Covers(b.Sensors[r.Sensor], r.Time, r.Received)
			})
		}
		hidden := func() {
			q := store.Aggregate{Device: "a", From: math.MinInt64, To: math.MaxInt64, StepMicros: ruleHour, Limit: 100, Deleted: ranges[:i+1].Ref()}
			if got, _, err := s.Aggregate(t.Context(), 1, 8, q, nil); err != nil || !slices.Equal(got, m.buckets(q, 8)) {
				t.Errorf("deletion %d: %+v, %v", i, got, err)
			}
		}
		hidden()
		if err := s.DeleteRanges(t.Context(), 1, ranges[:i+1]); err != nil {
			t.Fatal(err)
		}
		applyRules(t, s, expireHours(4))
		hidden()
		m.wantBuckets(t, s, fmt.Sprint("deletion ", i))
	}
	if err := s.Delete(t.Context(), 1, []telemetry.Deletion{{Device: "b", Index: 8}}, 8); err != nil {
		t.Fatal(err)
	}
	for _, b := range m.batches {
		b.Rows = slices.DeleteFunc(b.Rows, func(r telemetry.Row) bool { return b.Devices[r.Device] == "b" })
	}
	m.wantBuckets(t, s, "device deleted")
}

// repairFrom fetches missing ranges as package repair does.
func repairFrom(t *testing.T, s, peer *Store, upTo uint64) {
	t.Helper()
	for range 5 {
		for _, r := range s.Missing(1, upTo) {
			if err := peer.Export(t.Context(), 1, r, func(seg store.Segment, r io.Reader) error { return s.Install(t.Context(), seg, r) }); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestReplicasWithDifferentFilesRepairEachOther(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	m := history(8)
	for _, c := range []struct{ own, peer int64 }{{0, 4}, {4, 0}, {2, 4}} { // expired hours
		for lost := range 3 {
			s, peer := m.fill(t, newStore(t), 1, 4, 8), m.fill(t, newStore(t), 3, 5, 8)
			applyRules(t, s, expireHours(c.own))
			applyRules(t, peer, expireHours(c.peer))
			if err := s.SetAside(t.Context(), s.Segments(1)[lost], ErrCorrupt); err != nil {
				t.Fatal(err)
			}
			repairFrom(t, s, peer, 8)
			m.wantBuckets(t, s, fmt.Sprintf("%+v, file %d", c, lost))
		}
	}
}

func TestPowerLossNeitherLosesNorRepeatsARollup(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	m, disk := history(4), vfs.NewMem()
	openOn := func(disk *vfs.Mem) *Store {
		s, err := Open(quiet(), nil, Config{Dir: "store", FS: disk})
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	s, peer := m.fill(t, openOn(disk), 2, 4), m.fill(t, newStore(t), 1, 4)
	defer s.Close()
	applyRules(t, peer, expireHours(2))
	losses := losePower(disk, new(promises), rand.New(rand.NewPCG(1, 2)), func() {
		applyRules(t, s, expireHours(1))
		if err := s.SetAside(t.Context(), s.Segments(1)[1], ErrCorrupt); err != nil {
			t.Fatal(err)
		}
		repairFrom(t, s, peer, 4)
	})
	if len(losses) == 0 {
		t.Fatal("nothing was written")
	}
	for _, loss := range losses {
		again := openOn(loss.disk)
		repairFrom(t, again, peer, 4)
		applyRules(t, again, expireHours(2))
		m.wantBuckets(t, again, fmt.Sprintf("power loss before %+v", loss.at))
		again.Close()
	}
}
