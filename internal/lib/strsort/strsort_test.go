package strsort

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func sorted(names []string) ([]string, []uint32) {
	return Sorted(len(names), func(i uint32) string { return names[i] })
}

func TestOrderIsThatOfStrings(t *testing.T) {
	pieces := []string{"", "\x00", "\x00\x00\x00\x00\x00\x00\x00\x00\x00", "a", "b", "\xff", "ü", "site-0001/", "site-0002/", "0123456"}
	rng := rand.New(rand.NewPCG(1, 1))
	for round := range 500 {
		some := pieces[:1+round%len(pieces)]
		names := make([]string, rng.IntN(300))
		for i := range names {
			for range rng.IntN(6) {
				names[i] += some[rng.IntN(len(some))]
			}
			names[i] = strings.Repeat("p", round%3*5) + names[i]
		}
		got, order := sorted(names)
		if want := slices.Sorted(slices.Values(names)); !slices.Equal(got, want) {
			t.Fatalf("round %d:\ngot  %q\nwant %q", round, got, want)
		}
		seen := make([]bool, len(names))
		for k, i := range order {
			if seen[i] || names[i] != got[k] {
				t.Fatalf("round %d: place %d has %q and the number %d of %q; a second time: %v", round, k, got[k], i, names[i], seen[i])
			}
			seen[i] = true
		}
	}
}

// BenchmarkSorted sorts the ids of one of 24 shards with a million devices.
func BenchmarkSorted(b *testing.B) {
	names := make([]string, 41_667)
	for i := range names {
		names[i] = fmt.Sprintf("sensor-%08x", uint32(i)*0x9e3779b1)
	}
	b.Run("strsort", func(b *testing.B) {
		for b.Loop() {
			sorted(names)
		}
	})
	b.Run("slices", func(b *testing.B) {
		for b.Loop() {
			slices.Sort(slices.Clone(names))
		}
	})
}
