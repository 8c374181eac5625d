package clustercmd

import (
	"fmt"
	"strings"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/clitest"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/telemetry"
)

// statusOf is a cluster with so many nodes and shards, of which some have
// trouble.
func statusOf(nodes, shards int) *fullStatus {
	st := &fullStatus{Status: v1.Status{ClusterID: "YD3EFFHNIRVB7TZA", Node: "n0", Version: "1.0.0", Store: "parquet", ZoneSafe: true}}
	for i := range nodes {
		st.Nodes = append(st.Nodes, v1.Node{
			ID: telemetry.NodeID(fmt.Sprintf("n%d", i)), Zone: telemetry.Zone('a' + rune(i%3)), State: v1.NodeAlive,
			MQTT: fmt.Sprintf("10.0.0.%d:1883", i+1), HTTP: fmt.Sprintf("10.0.0.%d:8080", i+1), Version: "1.0.0", Lag: new(uint64(1000 * i)),
		})
	}
	for i := range shards {
		s := v1.Shard{ID: telemetry.ShardID(i), Committed: uint64(1_000_000 + 37*i), BacklogBytes: int64(i) * 51_000}
		s.Applied, s.Flushed = s.Committed-uint64(i%3), s.Committed-uint64(100+i)
		for r := range 3 {
			n := st.Nodes[(i+r)%nodes]
			role := v1.RoleVoter
			if r == 0 {
				role, s.Leader = v1.RoleLeader, n.ID
			}
			s.Replicas = append(s.Replicas, v1.Replica{Node: n.ID, Zone: n.Zone, Role: role})
		}
		st.Shards = append(st.Shards, s)
	}
	st.Ledger = &v1.Ledger{Totals: v1.LedgerCounts{Received: 1_234_567, Refused: 3, Quarantined: 12, Duplicate: 552, Applied: 1_234_000, Flushed: 1_200_000, Pending: 34_000}}
	return st
}

func TestStatusIsReadable(t *testing.T) {
	laptop := statusOf(3, 24)
	large := statusOf(9, 256)
	sick := statusOf(9, 256)
	sick.ZoneSafe = false
	sick.AlarmDetails = []alarm.Alarm{{Code: "disk", Severity: "warning", Subject: "node/n3", Text: "disk of n3 is 84 % full", Runbook: "runbook"}}
	sick.Nodes[3].State, sick.Nodes[5].State = v1.NodeDead, v1.NodeDraining
	sick.Shards[17].Leader = ""
	for i := range sick.Shards[17].Replicas {
		sick.Shards[17].Replicas[i].Role = v1.RoleVoter
	}
	sick.Shards[40].Replicas[2].Role = v1.RoleNonvoter
	sick.Shards[200].Applied -= 5000
	sick.Ledger, sick.LedgerError = nil, "503 Service Unavailable: shard 17 has no leader"
	fresh := &fullStatus{Status: v1.Status{Node: "n0", Nodes: laptop.Nodes}}
	odd := statusOf(1, 1)
	odd.Shards[0].Replicas = odd.Shards[0].Replicas[:1]
	odd.Ledger.Totals.Received++
	for name, st := range map[string]*fullStatus{"status-24": laptop, "status-256": large, "status-256-sick": sick, "status-fresh": fresh, "status-odd": odd} {
		var b strings.Builder
		if err := printStatus(&b, st); err != nil {
			t.Fatal(err)
		}
		clitest.Golden(t, name, b.String())
		for line := range strings.Lines(b.String()) {
			if len(line) > 121 {
				t.Errorf("%s: a line of %d characters: %s", name, len(line), line)
			}
		}
		if n := strings.Count(b.String(), "\n"); n > 50 {
			t.Errorf("%s: %d lines do not fit on a screen", name, n)
		}
	}
}

func TestAlarmsHaveCodeAndRunbook(t *testing.T) {
	a := alarm.New(alarm.NodeDown, "node/n2", "node n2 is dead")
	var out strings.Builder
	printAlarms(&out, &v1.Status{Alarms: []string{a.Text}, AlarmDetails: []alarm.Alarm{a}})
	if want := "ALARM: node n2 is dead\n       critical, node_down node/n2: " + a.Runbook + "\n"; out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}
