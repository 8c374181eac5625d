package flush

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"unsafe"
)

func TestDictionaryKeepsNumbersAndNamesWhileItGrows(t *testing.T) {
	const names = 5000
	name := func(i int) string { return strings.Repeat("x", i%130) + fmt.Sprint(i*7919%names) }
	var d dictionary
	d.reset(0)
	var block []byte // is used again, like that of a block
	for i := range 2 * names {
		block = append(block[:0], name(i%names)...)
		if got := d.number(unsafe.String(&block[0], len(block))); got != uint32(i%names) {
			t.Fatalf("%s has number %d, want %d", block, got, i%names)
		}
	}
	sorted := d.sort()
	if len(sorted) != names || !slices.IsSorted(sorted) {
		t.Fatalf("%d names, sorted: %v", len(sorted), slices.IsSorted(sorted))
	}
	for i := range names {
		if got := sorted[d.rank[i]]; got != name(i) {
			t.Fatalf("number %d ranks as %s, want %s", i, got, name(i))
		}
	}
}

func TestLargeDictionaryNumbersOnlyTheNamesThatAreUsed(t *testing.T) {
	var d dictionary
	d.reset(0)
	want := map[string]uint32{}
	block := make([]string, 50)
	for n := range 400 {
		for i := range block {
			block[i] = fmt.Sprint((n*len(block) + i) * 7919 % (4 * namesCached))
		}
		d.next(block)
		for i, name := range block[:40] {
			if _, ok := want[name]; !ok {
				want[name] = uint32(len(want))
			}
			if got := d.of(uint32(i)); got != want[name] {
				t.Fatalf("block %d: %s has number %d, want %d", n, name, got, want[name])
			}
		}
	}
}
