package route

import (
	"fmt"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

func listedIDs(t *testing.T, r *Router, q machine.DeviceQuery) (ids []string) {
	t.Helper()
	found, err := r.Devices(t.Context(), q)
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range found {
		ids = append(ids, d.ID)
	}
	return ids
}

func TestShardsReturnTheirShareOfAPage(t *testing.T) {
	const limit = 1000
	for name, c := range map[string]struct{ skewed, listedMax int }{
		"even":                       {0, 3 * limit / 2},
		"first devices in one shard": {1500, 6 * limit},
		"all devices in one shard":   {8000, 2 * limit},
	} {
		var ids []string
		for i := range 8000 {
			if id := fmt.Sprintf("d%04d", i); i >= c.skewed || telemetry.ShardOf(id, 4) == 1 {
				ids = append(ids, id)
			}
		}
		a, b := &node{ids: ids}, &node{first: 1, ids: ids}
		got := listedIDs(t, New("n0.00000001", a, wireTo{to: b}, pair{}), machine.DeviceQuery{Limit: limit})
		if !slices.Equal(got, ids[:limit]) {
			t.Errorf("%s: got %v, want %v", name, got, ids[:limit])
		}
		if listed := a.listed + b.listed; listed > c.listedMax {
			t.Errorf("%s: the shards listed %d devices, want at most %d", name, listed, c.listedMax)
		}
	}
}
