package readings

import "testing"

func TestLeastRecentlyActiveOriginIsForgotten(t *testing.T) {
	o := origins{}
	name := func(i int) string { return string([]byte{'n', byte(i), byte(i >> 8)}) }
	for i := range originsMax {
		o.record(name(i), 1, 1, answer{Result: Result{Status: StatusApplied, Index: uint64(i + 1)}})
	}
	o.record(name(0), 1, 2, answer{Result: Result{Status: StatusApplied, Index: originsMax + 1}})
	o.record("new", 1, 1, answer{Result: Result{Status: StatusApplied, Index: originsMax + 2}})
	if len(o) != originsMax || o[name(1)] != nil || o[name(0)] == nil {
		t.Fatalf("%d origins, second-oldest kept %v, recently used kept %v", len(o), o[name(1)] != nil, o[name(0)] != nil)
	}
}
