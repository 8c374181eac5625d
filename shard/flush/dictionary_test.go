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
	d := newDictionary(0)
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
