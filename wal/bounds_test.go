package wal

import "testing"

func FuzzBounds(f *testing.F) {
	f.Add([]byte{0, 5, 3, 1, 0x80, 1, 0, 0, 2, 9})
	f.Add([]byte{0, 0xff})
	f.Fuzz(func(t *testing.T, body []byte) {
		p := &replay{groups: map[uint32]*Group{}}
		_ = p.bounds(body[:min(len(body), 24)])
		for _, g := range p.groups {
			if first, last := g.Bounds(); first == 0 || first > last+1 {
				t.Fatalf("range %d..%d", first, last)
			}
		}
	})
}
