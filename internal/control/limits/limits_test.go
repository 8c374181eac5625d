package limits

import (
	"reflect"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

func TestRetentionShortensOnlyWhenAllMembersAgree(t *testing.T) {
	const unknown, forever = -1, 0
	var d document
	for i, step := range []struct {
		members          string
		node             telemetry.NodeID
		configured, want time.Duration
	}{
		{"abc", "a", 365, unknown},
		{"abc", "b", 365, unknown},
		{"abc", "c", 36, 365}, // a mistake at the start
		{"abc", "b", 36, 365},
		{"abc", "a", 90, 365},
		{"abc", "a", 36, 36},
		{"abc", "b", forever, forever},
		{"abcd", "b", 36, forever}, // d has not declared its value yet
		{"abcd", "d", 3, forever},
		{"abc", "a", 36, 36}, // d was evicted
	} {
		var members []telemetry.NodeID
		for _, id := range step.members {
			members = append(members, telemetry.NodeID(id))
		}
		d = d.declare(step.node, Values{step.configured, step.configured, step.configured}, members)
		if v := d.InForce; (v == nil) != (step.want == unknown) || v != nil && (v.Readings != step.want || v.Aggregates != step.want) {
			t.Fatalf("step %d, %+v: %+v is in force", i, step, v)
		}
		for id, own := range d.Configured {
			if again := d.declare(id, own, members); !reflect.DeepEqual(again, d) {
				t.Fatalf("step %d: node %s changes %+v to %+v", i, id, d, again)
			}
		}
	}
}
