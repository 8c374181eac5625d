package e2e

import (
	"strings"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// TestSettingsReachShardsThatWereAway: shards with a single replica have no leader while its node is down. A change
// is taken all the same, and the answer names them until they follow.
func TestSettingsReachShardsThatWereAway(t *testing.T) {
	testcluster.Simulate(t, testSettingsReachShardsThatWereAway)
}

func testSettingsReachShardsThatWereAway(t *testing.T) {
	c := testcluster.Start(t, func(o *devcluster.Options) { o.Shards, o.Replicas = 6, 1 })
	nodes := c.Nodes()
	succeeds(t, nodes[0], "anomalies", "range", "celsius", "--min=-40", "--max=125")
	settings := func(n *devcluster.Node) v1.WatchSettings {
		t.Helper()
		s, err := clientOf(t, n).WatchSettings(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	if err := nodes[2].Kill(); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the other nodes have noticed", func() bool { return len(settings(nodes[0]).Behind) == 2 })
	out, told, code := try(t, "anomalies", "target", "0.5", "--api", "http://"+nodes[0].HTTP)
	if code != 0 || out != "0.5 false alarms per device in 30 days\n" || !strings.Contains(told, "not yet applied on 2 shards") {
		t.Errorf("set with exit code %d: %s%s", code, out, told)
	}
	for _, n := range nodes[:2] {
		s := settings(n)
		if s.AlarmsPerDeviceMonth != 0.5 || len(s.Ranges) != 1 || len(s.Behind) != 2 {
			t.Errorf("got %+v, want the new target, and two shards that do not follow", s)
		}
		for _, b := range s.Behind {
			if !strings.Contains(b.Reason, "start it") {
				t.Errorf("shard %d does not follow because %q", b.ID, b.Reason)
			}
		}
	}
	if err := nodes[2].Start(); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "all shards follow", func() bool {
		s := settings(nodes[1])
		return s.AlarmsPerDeviceMonth == 0.5 && len(s.Behind) == 0
	})
}
