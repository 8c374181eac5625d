package catchup

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestAwait(t *testing.T) {
	unavailable := errors.New("unavailable")
	type progress = Progress[int]
	for name, c := range map[string]struct {
		first, later progress
		took         time.Duration
		behind       []int
		err          error
	}{
		"up to date":         {},
		"catches up":         {first: progress{Behind: []int{1}}, took: interval},
		"becomes available":  {first: progress{Err: unavailable}, took: interval},
		"stays behind":       {first: progress{Behind: []int{1, 2}}, later: progress{Behind: []int{2}}, took: time.Second, behind: []int{2}},
		"behind, then gone":  {first: progress{Behind: []int{1}}, later: progress{Err: unavailable}, took: time.Second, behind: []int{1}, err: unavailable},
		"will not catch up":  {first: progress{Behind: []int{1}, Final: true}, behind: []int{1}},
		"always unavailable": {first: progress{Err: unavailable}, later: progress{Err: unavailable}, took: time.Second, err: unavailable},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			behind, err := Await(t.Context(), time.Second, func(context.Context) progress {
				if time.Now().Equal(began) {
					return c.first
				}
				return c.later
			})
			if took := time.Since(began); took != c.took || !slices.Equal(behind, c.behind) || !errors.Is(err, c.err) {
				t.Errorf("%s: %v and %v after %v, want %v and %v after %v", name, behind, err, took, c.behind, c.err, c.took)
			}
		})
	}
}
