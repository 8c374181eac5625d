package migration

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/features/components"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/shard"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/lineage"
	"github.com/sluice-iot/sluice/store/parquet"
	"github.com/sluice-iot/sluice/store/postgres"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	flushes   = 8 // enough for a compaction
	flushRows = 5
)

var quiet = slog.New(slog.DiscardHandler)

// replicaFiles returns the files of one hour of a sensor: one per flush, or a single one with a rollup.
func replicaFiles(t *testing.T, rolled bool) *parquet.Store {
	t.Helper()
	files, err := parquet.Open(quiet, nil, parquet.Config{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { files.Close() })
	hour := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).UnixMicro()
	for i := range uint64(flushes) {
		b := &telemetry.Batch{From: i, To: i + 1, Devices: []string{"d"}, Sensors: []string{"v"}}
		for n := i * flushRows; n < (i+1)*flushRows; n++ {
			b.Rows = append(b.Rows, telemetry.Row{Time: hour + int64(n)*1e6, Received: hour, Value: float64(n + 1)}) // a zero would be a piece of its own
		}
		if _, err := files.Write(t.Context(), b); err != nil {
			t.Fatal(err)
		}
	}
	if rolled {
		now := time.Now().UnixMicro()
		_, compactErr := files.Compact(t.Context(), 0)
		_, err := files.ApplyRules(t.Context(), 0, &store.Expiry{Now: now, ReceivedBefore: now, Schedules: make([]store.Schedule, 1)}, flushes, 0)
		if list := files.Segments(0); len(list) != 1 || !list[0].Rolled {
			t.Fatalf("files %+v: %v", list, errors.Join(compactErr, err))
		}
	}
	return files
}

// replicaAt returns a replica whose log has flushed the entries up to an index.
func replicaAt(t *testing.T, index uint64, leads bool) shard.Source {
	m := machine.New(machine.Config{Detector: anomaly.New(anomaly.DefaultParams()), Features: components.New, Dir: t.TempDir()})
	t.Cleanup(m.Close)
	m.Apply([]machine.Entry{{Data: machine.FeatureEntry(machine.FeatureLevel)}}, make([]any, 1))
	decision := machine.FlushEntry{To: index}
	m.Apply([]machine.Entry{{Index: index + 1, Term: 1, Data: decision.Encode()}}, make([]any, 1))
	m.Stored(index)
	return shard.Source{Machine: m, Leads: leads}
}

func TestOnlyTheReplicaThatBeganContinuesWhereFilesDifferByRollups(t *testing.T) {
	server := pgtest.Start(t, pgtest.Options{FromTemplate: true})
	for _, rolled := range []bool{false, true} {
		t.Run(fmt.Sprint("the first has rollups: ", rolled), func(t *testing.T) {
			db, err := postgres.Open(quiet, nil, postgres.Config{URL: server.Database(t), Cluster: func() string { return "c" }})
			if err != nil {
				t.Fatal(err)
			}
			defer db.Close()
			first := newCopier(Config{Self: "a"}, replicaFiles(t, rolled), db, record{})
			second := newCopier(Config{Self: "b"}, replicaFiles(t, !rolled), db, record{})
			if !first.round(t.Context(), []shard.Source{replicaAt(t, 1, true)}) {
				t.Fatal(first.state(0).problem)
			}
			second.round(t.Context(), []shard.Source{replicaAt(t, flushes, true)})
			if err := second.state(0).problem; !errors.Is(err, errOtherReplica) {
				t.Fatalf("the new leader: %v", err)
			}
			first.shards[0] = shardState{index: 1, advanced: time.Now().Add(-takeOverAfter)}
			for first.round(t.Context(), []shard.Source{replicaAt(t, flushes, false)}) {
			}
			progress, err := db.Transfers(t.Context())
			want := postgres.Contents{Readings: flushes * flushRows}
			if rolled {
				want = postgres.Contents{Rollups: 1}
			}
			if got := progress[0]; err != nil || got.Index != flushes || got.Stored.Readings != want.Readings || got.Stored.Rollups != want.Rollups {
				t.Errorf("up to entry %d: %v, want %v: %v", got.Index, got.Stored, want, err)
			}
		})
	}
}

func TestCopyOfARolledBackLogIsNotContinued(t *testing.T) {
	f := &machine.Feed{History: lineage.History{{ID: 7, First: 1, Last: 20}, {ID: 9, First: 22, Last: 60}}}
	f.Watermarks.To[telemetry.LaneLive] = 50
	for position, valid := range map[lineage.Position]bool{
		{}: true, {Timeline: 7, Index: 20}: true, {Timeline: 9, Index: 50}: true,
		{Timeline: 7, Index: 30}: false, {Timeline: 8, Index: 30}: false, {Index: 51}: false,
	} {
		if err := checkHistory(f, position.Index, &source{Timeline: position.Timeline}); (err == nil) != valid {
			t.Errorf("%+v: %v", position, err)
		}
	}
}
