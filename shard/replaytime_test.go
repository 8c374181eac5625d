package shard

import (
	"slices"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/background"
)

func TestReplayTimeAndSnapshotOverheadAreBoundedAtAnyUptime(t *testing.T) {
	const shards, cores, target, growth, seconds = 24, 2, 2 * time.Second, 6 * time.Millisecond, 3600
	for _, snapshot := range []time.Duration{5 * time.Millisecond, 300 * time.Millisecond} {
		debts, spent := slices.Repeat([]replayDebt{{snapshot: snapshot}}, shards), time.Duration(0)
		for second := range seconds {
			for i := range debts {
				debts[i].replay += growth
			}
			for {
				i := nextSnapshot(debts, cores, target, background.Calm)
				if i < 0 {
					break
				}
				debts[i].replay, spent = 0, spent+snapshot
			}
			if got, want := replayTime(debts, cores), max(target, replayRatio*snapshot*shards/cores); got > want {
				t.Fatalf("snapshots of %v: %v to replay after %d s, want at most %v", snapshot, got, second, want)
			}
		}
		if most := seconds * shards * growth / replayRatio; spent > most {
			t.Errorf("snapshots of %v: %v in total, want at most %v", snapshot, spent, most)
		}
	}
}

func TestNextSnapshot(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		debts []replayDebt
		load  background.Load
		want  int
	}{
		"no replicas":           {nil, background.Calm, -1},
		"one busy shard":        {[]replayDebt{{}, {3 * s, 0}}, background.Calm, 1},
		"deferred by overload":  {[]replayDebt{{3 * s, 0}}, background.Behind, -1},
		"overdue":               {[]replayDebt{{5 * s, 0}}, background.Behind, 0},
		"during a replay":       {[]replayDebt{{50 * s, 0}}, background.Replaying, -1},
		"small beside a costly": {[]replayDebt{{9 * s, 9 * s}, {s / 10, 0}}, background.Calm, -1},
	} {
		if got := nextSnapshot(c.debts, 16, 2*s, c.load); got != c.want {
			t.Errorf("%s: replica %d, want %d", name, got, c.want)
		}
	}
}

func TestDatabaseIsRefilledFromBeforeTheSnapshotAfterARestart(t *testing.T) {
	t.Parallel()
	c, server, url := newLineageCluster(t)
	n, p := c.nodes[0], c.publisher(0)
	p.publish(3)
	c.flushed(0)
	if err := server.Save(); err != nil {
		t.Fatal(err)
	}
	for range 2 { // the second snapshot has blocks that came from the first
		p.publish(20)
		c.flushed(0)
		s, _ := n.host.Shard(0)
		if err := s.snapshot(s.raft); err != nil {
			t.Fatal(err)
		}
		n.kill()
		n.start()
	}
	if err := server.FailOver(); err != nil {
		t.Fatal(err)
	}
	p.publish(1)
	eventually(t, "the rows are back", func() bool {
		return sqlColumn[int64](t, url, "select count(*) from telemetry where device_id = $1", p.device)[0] == int64(3*p.acked)
	})
	p.once(url)
}

func TestSnapshotsOfEqualReplicasAreEvenlySpaced(t *testing.T) {
	const replicas, periods, steps = 24, 20, 200
	const period = replayRatio * time.Second
	debts := make([]replayDebt, replicas)
	taken, longest := 0, time.Duration(0)
	for range periods * steps {
		for i := range debts {
			debts[i] = replayDebt{debts[i].replay + period/steps, time.Second}
		}
		longest = max(longest, replayTime(debts, 1))
		if i := nextSnapshot(debts, 1, time.Second, background.Calm); i >= 0 {
			debts[i].replay = 0
			taken++
		}
	}
	if most := replicas * period * 55 / 100; longest > most {
		t.Errorf("longest replay %v, want at most %v", longest, most)
	}
	if most := replicas * periods * 105 / 100; taken > most {
		t.Errorf("%d snapshots, want at most %d", taken, most)
	}
}
