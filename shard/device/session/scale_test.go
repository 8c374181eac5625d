package session

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

func TestIndexHandlesManyValuesUnderOneFilter(t *testing.T) {
	const n, distinct = 6 * multisetListMax, 2 * multisetListMax
	for _, filter := range []string{"a/b", "a/+", "a/#"} {
		var x Index[int]
		want := map[int]int{}
		for i := range n {
			x.Add(filter, i%distinct)
			want[i%distinct]++
		}
		for _, i := range rand.New(rand.NewPCG(1, 1)).Perm(n) {
			v := i % distinct
			x.Remove(filter, v)
			if want[v]--; want[v] == 0 {
				delete(want, v)
			}
			got := map[int]int{}
			x.Match("a/b", func(v int) { got[v]++ })
			if !maps.Equal(got, want) || x.Has(filter) != (len(want) > 0) {
				t.Fatalf("%s: got %v (present: %v), want %v", filter, got, x.Has(filter), want)
			}
		}
	}
}

func fleetID(i int) string { return fmt.Sprintf("meter-%04d", i) }

func fleetRig(t *testing.T, n int) *rig {
	r := newRig(t)
	for i := range n {
		r.connect(Connect{Client: fleetID(i), Will: message("status", "offline")})
	}
	return r
}

type countingLock struct{ n int }

func (l *countingLock) Lock()   { l.n++ }
func (l *countingLock) Unlock() {}

func TestListingReadsOnlyItsPageInBoundedSteps(t *testing.T) {
	r := fleetRig(t, 10*clientsAtOnce)
	restored, err := Decode(wire.NewReader(r.st.Append(nil)))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		q               Selection
		first, n, steps int
	}{
		{Selection{}, 0, 10 * clientsAtOnce, 10},
		{Selection{After: fleetID(2000), Limit: 300}, 2001, 300, 2},
		{Selection{Prefix: "meter-12"}, 1200, 100, 1},
		{Selection{Prefix: "meter-12", After: fleetID(1249)}, 1250, 50, 1},
		{Selection{Prefix: "meter-12", After: fleetID(1300)}, 0, 0, 1},
		{Selection{Contains: "2222"}, 2222, 1, 10},
		{Selection{IDs: []string{fleetID(7), "unknown"}}, 7, 1, 1},
	} {
		for _, st := range []*State{r.st, restored} {
			var lock countingLock
			got := (&Component{st}).selected(&lock, &c.q)
			if len(got) != c.n || lock.n != c.steps {
				t.Fatalf("%+v: got %d sessions in %d steps, want %d in %d", c.q, len(got), lock.n, c.n, c.steps)
			}
			for i := range got {
				if want := fleetID(c.first + i); got[i].Client != want {
					t.Fatalf("%+v: got %s, want %s", c.q, got[i].Client, want)
				}
			}
		}
	}
}

func TestWillsOfALostNodeAreOfferedInBoundedBatches(t *testing.T) {
	const batches = 4
	r := fleetRig(t, batches*WillsInFlightMax)
	r.ok(AppendGone(nil, "n0", 1))
	for batch := range batches {
		wills := r.st.NextWills()
		if len(wills) != WillsInFlightMax {
			t.Fatalf("batch %d has %d wills, want %d", batch, len(wills), WillsInFlightMax)
		}
		for i, w := range wills {
			if want, _ := r.st.Owed(fleetID(batch*WillsInFlightMax + i)); w != want {
				t.Fatalf("got %+v, want %+v", w, want)
			}
			r.ok(AppendWillSent(nil, w.ID))
		}
	}
	if left := r.st.wills.len() + len(r.st.wills.byClient) + r.st.ordered.Len(); left != 0 {
		t.Errorf("%d entries remain", left)
	}
}
