package collector

import "testing"

func TestHeadroomFollowsTheHeapAndItsLoad(t *testing.T) {
	for name, c := range map[string]struct {
		live, scan, busy uint64 // MiB
		want             int
	}{
		"before the first run": {0, 0, 0, 100},
		"small and idle":       {16, 8, 1, 100},
		"small and busy":       {16, 8, 500, 400},
		"large":                {2560, 100, 500, 10},
		"large with pointers":  {2560, 512, 500, 20},
	} {
		if got := percentFor(c.live<<20, c.scan<<20, 256<<20, c.busy<<20); got != c.want {
			t.Errorf("%s: %d%%, want %d%%", name, got, c.want)
		}
	}
}
