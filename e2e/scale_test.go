package e2e

import (
	"testing"
	"time"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/bench/scenarios"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// merging makes leaders merge blocks even under a light load.
func merging(o *devcluster.Options) { o.Environ = append(o.Environ, "SLUICE_WAL_LATENCY_BUDGET=50ms") }

func TestMergedEntriesAndEarlySnapshotsSurviveTheKillOfAllNodes(t *testing.T) {
	t.Parallel()
	c := testcluster.Start(t, withShards(1), func(o *devcluster.Options) {
		o.Environ = append(o.Environ, "SLUICE_WAL_LATENCY_BUDGET=200ms", "SLUICE_WAL_REPLAY_TIME=10ms")
	})
	total := func(name string) (sum float64) {
		for _, n := range c.Nodes() {
			sum += metric(t, n, name)
		}
		return sum
	}
	// A client that fills its window bypasses the rounds, and its blocks merge only by chance. This pace leaves room for a slow machine.
	fleet, stop := publishPaced(t, c, func(s *bench.Survivor) { s.Interval = 25 * time.Millisecond })
	for _, n := range c.Nodes() {
		testenv.Eventually(t, n.ID+" has a snapshot", func() bool { return len(snapshotsOf(t, n)) > 0 })
	}
	testenv.Eventually(t, "there are fewer entries than blocks", func() bool {
		return total("sluice_ingest_blocks_total") > total("sluice_shard_proposed_entries_total")+20
	})
	killAll(t, c)
	for _, n := range c.Nodes() {
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range c.Nodes() {
		threeVote(t, n)
	}
	goesOn(t, fleet)
	stop()
	judge(t, c, fleet)
	ledgerAddsUp(t, c, fleet)
}

func TestBenchScaleSeparatesCrossZoneTraffic(t *testing.T) {
	t.Parallel()
	res, err := scenarios.RunScale(t.Context(), scenarios.ScaleConfig{
		Nodes:       []int{4},
		Connections: 12,
		Rate:        50,
		Duration:    time.Second,
		Rounds:      1,
		Setup:       bench.Setup{Binary: binary, Shards: 1, Seed: 1, Progress: t.Output()},
	})
	if err != nil || len(res.Sizes) != 1 {
		t.Fatalf("%v: %+v", err, res)
	}
	if err := res.Report().Checks.Err(); err != nil {
		t.Error(err)
	}
	// Two of the four nodes share a zone.
	if s := res.Sizes[0]; s.CPU <= 0 || s.EntryMessages <= 0 || s.CrossZoneBytes <= 0 || s.CrossZoneBytes >= s.NodeBytes {
		t.Errorf("%+v", s)
	}
}
