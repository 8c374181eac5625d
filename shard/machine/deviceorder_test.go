package machine

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
)

func TestSortedPagesListEveryDeviceInOrder(t *testing.T) {
	const n, pageSize = 3 * devicesAtOnce, 45
	r := newFleetRig(t)
	name := func(i int) string { return fmt.Sprintf("d%04d", i) }
	r.block(reading("a-without-signal", epoch2026, "temperature", 1))
	for _, i := range rand.New(rand.NewPCG(1, 2)).Perm(n) {
		r.block(reading(name(i), epoch2026, "signal", float64(100-i/2))) // pairs of devices are tied
	}
	orders := map[string][]string{}
	for i := 0; i < n; i += 2 {
		orders["-signal"] = append(orders["-signal"], name(i), name(i+1))
		orders["signal"] = append(orders["signal"], name(n-i-2), name(n-i-1))
	}
	for sort, want := range orders {
		var got []string
		q := DeviceQuery{Sort: sort, Limit: pageSize, Now: epoch2026}
		for range n/pageSize + 2 {
			page, err := devices{r.state}.sorted(&sync.Mutex{}, &q, &selection{})
			if err != nil || len(page) > pageSize {
				t.Fatalf("%+v: got %d devices, %v", q, len(page), err)
			}
			for _, d := range page {
				got = append(got, d.ID)
				q.AfterPosition = d.Position
			}
		}
		if want = append(want, "a-without-signal"); !slices.Equal(got, want) {
			t.Errorf("sorted by %s: got %v, want %v", sort, got, want)
		}
	}
}
