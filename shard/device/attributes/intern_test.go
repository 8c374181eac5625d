package attributes

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"unsafe"
)

func TestEqualValuesShareMemoryButNotThatOfTheirBlock(t *testing.T) {
	var table interned
	var block []byte // is used again
	of := func(s string) string {
		block = append(block[:0], s...)
		return table.of(unsafe.String(unsafe.SliceData(block), len(block)))
	}
	if a, b := of("1.2.3"), of("1.2.3"); unsafe.StringData(a) != unsafe.StringData(b) {
		t.Error("two devices have a copy each of the same version")
	}
	value := func(i int) string { return strings.Repeat("x", i%(2*internBytesMax)) + fmt.Sprint(i%1000) }
	var kept []string
	for i := range 5000 { // more than there are places
		kept = append(kept, of(value(i)))
	}
	for i, got := range kept {
		if got != value(i) {
			t.Fatalf("value %d has become %q, want %q", i, got, value(i))
		}
	}
}

func TestFrequentValuesDoNotDisplaceEachOther(t *testing.T) {
	var table interned
	first := map[string]*byte{}
	for range 3 {
		for strength := -120; strength < -30; strength++ {
			value := strconv.Itoa(strength)
			data := unsafe.StringData(table.of(value))
			if earlier, ok := first[value]; ok && earlier != data {
				t.Fatalf("%s was copied again", value)
			}
			first[value] = data
		}
	}
}
