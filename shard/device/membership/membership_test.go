package membership_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/sluice-iot/sluice/shard/device/membership"
	"github.com/sluice-iot/sluice/shard/query/devicescan"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
)

// TestReadingsAreThoseOfTheTimesOfMembership compares random changes of groups with the groups at each time.
func TestReadingsAreThoseOfTheTimesOfMembership(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const end = 40
		ids := []string{"a", "b", "c"}
		s := membership.New(func(string) bool { return true })
		want := map[string][]int64{}
		for _, id := range ids {
			groups := rapid.SampledFrom([]string{"own", "other"}).Draw(t, "first")
			s.Regrouped(id, "", groups, 0)
			member := groups == "own"
			for now := range int64(end) {
				if next := rapid.SampledFrom([]string{groups, groups, groups, "", "own", "other", "other,own"}).Draw(t, "next"); next != groups {
					s.Regrouped(id, groups, next, now)
					groups = next
				}
				if member = member || strings.Contains(groups, "own"); strings.Contains(groups, "own") {
					want[id] = append(want[id], now)
				}
			}
			if !member { // the caller selects only devices that are or were members
				s.Regrouped(id, groups, "own", end)
			}
		}
		all := func(_ context.Context, q store.Query) (points []store.Point, _ error) {
			for at := max(0, q.From); at < min(end, q.To); at++ {
				points = append(points, store.Point{Time: at, Sensor: "v"})
			}
			return points, nil
		}
		source := membership.Source{All: devicescan.Source(all), Of: func(ids []string) map[int]membership.Periods {
			dated := map[int]membership.Periods{}
			for i, id := range ids {
				dated[i] = s.Of(id, []string{"own"})
			}
			return dated
		}}
		from := rapid.Int64Range(0, end-1).Draw(t, "from")
		got := map[string][]int64{}
		err := source.Scan(t.Context(), &scan.Request{Devices: ids, From: from, To: end}, func(slice *scan.Slice) error {
			got[ids[slice.Device]] = append(got[ids[slice.Device]], slice.Series[0].Times...)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		for _, id := range ids {
			times := slices.DeleteFunc(want[id], func(at int64) bool { return at < from })
			points, err := membership.Readings(t.Context(), store.Query{From: from, To: end, Limit: end}, s.Of(id, []string{"own"}), all)
			if err != nil || !slices.Equal(got[id], times) || len(points) != len(times) {
				t.Fatalf("%s: the scan has %v and the query %d readings (%v), want %v", id, got[id], len(points), err, times)
			}
		}
	})
}
