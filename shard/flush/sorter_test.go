package flush

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/telemetry"
)

func TestSorterEqualsAStableSortWhetherOrNotReportsAreUniform(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	layouts := [][]uint32{{0, 1, 2}, {2, 0, 1}, {0, 1}, {1, 0, 1}}
	deviceRank, sensorRank := []uint32{2, 0, 3, 1}, []uint32{0, 1, 2}
	var s sorter
	for range 500 {
		s.reset(0, 0)
		rnd.Shuffle(len(sensorRank), func(i, k int) { sensorRank[i], sensorRank[k] = sensorRank[k], sensorRank[i] })
		var want []telemetry.Row
		usual := rnd.IntN(len(layouts))
		for range 12 {
			r := report{time: rnd.Int64N(4), device: rnd.Uint32N(4), from: uint32(len(s.cells))}
			for _, sensor := range layouts[(usual+rnd.IntN(6)/5)%len(layouts)] {
				value := rnd.Float64()
				s.cells = append(s.cells, cell{value: value, sensor: sensor})
				want = append(want, telemetry.Row{Time: r.time, Value: value, Device: deviceRank[r.device], Sensor: sensorRank[sensor]})
			}
			r.to = uint32(len(s.cells))
			s.reports = append(s.reports, r)
		}
		slices.SortStableFunc(want, func(a, b telemetry.Row) int {
			return cmp.Or(cmp.Compare(a.Device, b.Device), cmp.Compare(a.Sensor, b.Sensor), cmp.Compare(a.Time, b.Time))
		})
		if got := s.sorted(nil, deviceRank, sensorRank); !slices.Equal(got, want) {
			t.Fatalf("the rows are %v, want %v", got, want)
		}
	}
}
