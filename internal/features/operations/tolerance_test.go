package operations

import (
	"strings"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestToleranceCountsOnlyWorkingReplicas(t *testing.T) {
	// A word is a replica: its zone, and the state of its node or its role.
	for replicas, want := range map[string]v1.Tolerance{
		"a b c":               v1.ToleratesZone,
		"a b c:draining":      v1.ToleratesZone,
		"a b c a:nonvoter":    v1.ToleratesZone,
		"a b c d e:dead":      v1.ToleratesZone,
		"a a b":               v1.ToleratesNode,
		"a a b b c:dead":      v1.ToleratesNode,
		"a":                   v1.ToleratesNothing,
		"a b c:dead":          v1.ToleratesNothing,
		"a b c:suspect":       v1.ToleratesNothing,
		"a b c:nonvoter":      v1.ToleratesNothing,
		"a b:dead c:dead":     v1.WritesStopped,
		"a b:dead c:nonvoter": v1.WritesStopped,
	} {
		var nodes []v1.Node
		var shard v1.Shard
		for i, word := range strings.Fields(replicas) {
			zone, state, _ := strings.Cut(word, ":")
			n := v1.Node{ID: telemetry.NodeID('k' + rune(i)), State: v1.NodeAlive}
			r := v1.Replica{Node: n.ID, Zone: telemetry.Zone(zone), Role: v1.RoleVoter}
			if state == v1.RoleNonvoter {
				r.Role = state
			} else if state != "" {
				n.State = state
			}
			nodes = append(nodes, n)
			shard.Replicas = append(shard.Replicas, r)
		}
		if got := tolerance(nodes, []v1.Shard{shard, {WithoutDevices: true}}); got != want {
			t.Errorf("%s: got %q, want %q", replicas, got, want)
		}
	}
}
