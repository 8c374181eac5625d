package fencing

import (
	"math"
	"reflect"
	"strconv"
	"strings"
	"testing"
)

func TestHistoryContainsOnlyMarksThatItHasReached(t *testing.T) {
	h := history{starts: []mark{{5, 50, 100}, {6, 60, 200}, {7, 70, 300}}}
	for m, want := range map[mark]bool{
		{4, 40, 90}:  true,  // older than all recorded starts
		{5, 50, 200}: true,  // the next start found the log there
		{5, 50, 201}: false, // a snapshot of the running node
		{6, 61, 150}: false, // a start of another copy
		{7, 70, 999}: true,  // this process
		{8, 80, 300}: false, // a snapshot of the stopped node
	} {
		if got := h.contains(m); got != want {
			t.Errorf("contains(%v) = %v, want %v", m, got, want)
		}
	}
}

func TestFullRecordsFitAStableValue(t *testing.T) {
	const stableBytesMax = 4<<10 - len(keyHistory)
	large := mark{1 << 20, math.MaxUint64, 1 << 48}
	h, ms := history{addr: strings.Repeat("a", 260)}, marks{}
	for range startsMax {
		h.starts = append(h.starts, large)
	}
	for i := range 2 * marksMax {
		ms.put(strconv.Itoa(i), large)
	}
	if a, b := len(h.encode()), len(ms.encode()); a > stableBytesMax || b > stableBytesMax {
		t.Errorf("history of %d bytes and marks of %d, want at most %d", a, b, stableBytesMax)
	}
	if ms.find(strconv.Itoa(marksMax-1)) != nil || ms.find(strconv.Itoa(marksMax)) == nil {
		t.Error("the marks are not those of the latest peers")
	}
}

func FuzzRecords(f *testing.F) {
	f.Add((&history{starts: []mark{{1, 2, 3}}, addr: "10.0.0.1:7400", stale: true}).encode())
	f.Add((&marks{{7, mark{1, 2, 3}}}).encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		var h, h2 history
		if decodeRecord(b, h.decode) == nil && (decodeRecord(h.encode(), h2.decode) != nil || !reflect.DeepEqual(h, h2)) {
			t.Errorf("history %+v is decoded as %+v", h, h2)
		}
		var ms, ms2 marks
		if decodeRecord(b, ms.decode) == nil && (decodeRecord(ms.encode(), ms2.decode) != nil || !reflect.DeepEqual(ms, ms2)) {
			t.Errorf("marks %+v are decoded as %+v", ms, ms2)
		}
	})
}
