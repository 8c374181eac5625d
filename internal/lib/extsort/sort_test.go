package extsort

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestRecordsComeInTheOrderOfTheirKeys(t *testing.T) {
	for _, limit := range []int{bytesMax, 500, 1} {
		s := New()
		s.limit = limit
		type record struct {
			key  int64
			text string
		}
		var want []record
		r := rand.New(rand.NewPCG(1, 2))
		for i := range 1000 {
			w := record{r.Int64N(100) - 50, fmt.Sprint(i)}
			want = append(want, w)
			if err := s.Add(w.key, []byte(w.text)); err != nil {
				t.Fatal(err)
			}
		}
		slices.SortStableFunc(want, func(a, b record) int { return cmp.Compare(a.key, b.key) })
		n := 0
		if err := s.Each(func(b []byte) error {
			if string(b) != want[n].text {
				return fmt.Errorf("record %d is %s, want %s", n, b, want[n].text)
			}
			n++
			return nil
		}); err != nil || n != len(want) {
			t.Fatalf("limit %d: %d records, %v", limit, n, err)
		}
		s.Close()
	}
}
